/**
 * Compares the OpenAPI document with the server, and checks that its page loads nothing from other
 * hosts.
 */
import { Ajv2020 } from 'ajv/dist/2020.js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ERRORS } from '../../../../src/model/errors.ts'
import type { HttpServer } from '../../../../src/protocols/http/index.ts'
import { FakeCache } from '../../../support/fake-cache.ts'
import { FakeTopology } from '../../../support/fake-topology.ts'
import { type Call, call } from '../../../support/http-client.ts'
import { localCache } from '../../../support/local-cache.ts'
import { httpServer } from '../harness.ts'

interface Operation {
  readonly operationId: string
  readonly summary: string
  readonly tags: readonly string[]
  readonly parameters?: readonly {
    name: string
    in: string
    required: boolean
    schema: Record<string, unknown>
    description: string
  }[]
  readonly requestBody?: { content: Record<string, { schema: Record<string, unknown>; example: unknown }> }
  readonly responses: Record<
    string,
    { description: string; content?: Record<string, { schema: unknown; example?: unknown; examples?: unknown }> }
  >
}

interface Document {
  readonly openapi: string
  readonly info: { title: string; version: string }
  readonly servers: readonly { url: string }[]
  readonly tags: readonly { name: string }[]
  readonly paths: Record<string, Record<string, Operation>>
  readonly components: { schemas: Record<string, unknown> }
}

interface Context {
  cache: FakeCache
  server: HttpServer
  port: number
  document: Document
}

const test = suite<Context>('openapi')

test.before.each(async (context) => {
  context.cache = new FakeCache()
  context.server = httpServer({ cache: context.cache })
  context.port = await context.server.listen('127.0.0.1', 0)
  context.document = JSON.parse((await call(context.port, '/openapi.json')).text)
})

test.after.each(async ({ server }) => {
  await server.close(0)
})

function operations({ paths }: Document): [path: string, method: string, operation: Operation][] {
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]): [string, string, Operation] => [path, method, operation]),
  )
}

/** The public routes. */
const PROMISED = [
  'get,head /get/{key}',
  'post /get',
  'post /set',
  'post /delete',
  'post /incr/{key}',
  'get,head /search',
  'get,head,post /',
  'post /pipeline',
  'post /multi-exec',
  'get,head,put,post,patch,delete /v1/{key}',
  'delete,post /flush',
  'post /invalidate',
  'get,head /watch',
  'post /keys',
  'get,head,delete /keys/{key}',
  'post,get,head,delete /v1/keys/{key}',
  'get,head /v1/ping',
  'get,head /v1/readiness',
  'get,head /ready',
  'get,head /live',
  'get,head /cluster',
  'post /register',
  'delete /register/{address}',
  'get,head /openapi.json',
  'get,head /console',
  'get,head /console/overview',
  'get,head /console/keys',
  'get,head /explain/{key}',
  'get,head /top',
  'get,head /docs',
]

test('the document is OpenAPI 3.1 and has exactly the public routes', ({ document }) => {
  assert.is(document.openapi, '3.1.0')
  assert.is(document.info.version, '1.2.3')
  assert.equal(document.servers, [{ url: './' }])
  const found = Object.entries(document.paths).map(([path, methods]) => `${Object.keys(methods).join()} ${path}`)
  const sorted = (routes: readonly string[]): string[] =>
    routes.map((route) => `${route.split(' ')[0]?.split(',').sort().join()} ${route.split(' ')[1]}`).sort()
  assert.equal(sorted(found), sorted(PROMISED))
})

test('the methods of each path match the server', async ({ port, document }) => {
  for (const [path, methods] of Object.entries(document.paths)) {
    const url = path.replace('{key}', 'k').replace('{address}', '10.0.0.8:7946')
    const options = await call(port, url, { method: 'OPTIONS' })
    assert.is(options.status, 204)
    const allowed = String(options.headers.allow).toLowerCase().split(', ')
    assert.equal(allowed.filter((method) => method !== 'options').sort(), Object.keys(methods).sort(), path)
    for (const method of ['get', 'head', 'put', 'post', 'delete', 'patch', 'trace']) {
      // This response never ends.
      if (`${method} ${path}` === 'get /watch') continue
      const { status } = await call(port, url, { method: method.toUpperCase() })
      assert.is(status === 405, !(method in methods), `${method} ${path}: ${status}`)
    }
  }
  const server = await call(port, '*', { method: 'OPTIONS' })
  assert.is(`${server.status} ${server.headers.allow}`, '204 GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS')
})

test('every operation has a unique id, a summary, a tag, errors and examples', ({ document }) => {
  const ids = new Set<string>()
  const tags = document.tags.map(({ name }) => name)
  for (const [path, method, operation] of operations(document)) {
    const where = `${method} ${path}`
    assert.not(ids.has(operation.operationId), where)
    ids.add(operation.operationId)
    assert.ok(operation.summary.length > 5, where)
    assert.ok(
      operation.tags.every((tag) => tags.includes(tag)),
      where,
    )
    assert.ok(
      Object.keys(operation.responses).some((status) => Number(status) >= 400),
      where,
    )
    assert.is(
      path.includes('{'),
      operation.parameters?.some((parameter) => parameter.in === 'path' && parameter.required) ?? false,
      where,
    )
    for (const parameter of operation.parameters ?? []) {
      assert.ok(parameter.description.length > 5 && typeof parameter.schema === 'object', `${where} ${parameter.name}`)
      assert.not(['accept', 'content-type', 'authorization'].includes(parameter.name.toLowerCase()))
    }
    for (const [status, { description, content = {} }] of Object.entries(operation.responses)) {
      assert.match(status, /^[2345]\d\d$/)
      assert.ok(description.length > 0, where)
      assert.is(method === 'head' && Object.keys(content).length > 0, false)
      for (const [type, shown] of Object.entries(content)) {
        assert.ok(
          type === 'application/octet-stream' || 'example' in shown || 'examples' in shown,
          `${where} ${status} ${type}`,
        )
      }
    }
    for (const [type, { example }] of Object.entries(operation.requestBody?.content ?? {}))
      assert.ok(type === 'application/octet-stream' || example !== undefined, where)
  }
})

test('references are valid, and errors are from the error table', ({ document }) => {
  const text = JSON.stringify(document)
  const names = [...text.matchAll(/"\$ref":"#\/components\/schemas\/([^"]+)"/g)].map((match) => match[1] as string)
  assert.ok(names.length > 10)
  for (const name of names) assert.ok(name in document.components.schemas, name)
  const known = new Set(Object.values(ERRORS).map(({ http }) => String(http)))
  for (const [path, method, { responses }] of operations(document)) {
    for (const status of Object.keys(responses))
      assert.ok(Number(status) < 400 || known.has(status), `${method} ${path} ${status}`)
  }
})

test('every example is accepted by the server', async ({ port, document }) => {
  for (const [path, method, { requestBody }] of operations(document)) {
    for (const [type, { example = 'bytes' }] of Object.entries(requestBody?.content ?? {})) {
      const body = typeof example === 'string' ? example : JSON.stringify(example)
      const answer = await call(port, path.replace('{key}', 'k'), {
        method: method.toUpperCase(),
        body,
        headers: { 'content-type': type },
      })
      assert.ok(answer.status >= 200 && answer.status < 300, `${method} ${path} ${type}: ${answer.text}`)
    }
  }
})

/** A request for each operation that returns JSON, in this order. */
const REQUESTS: Readonly<Record<string, readonly [path: string, options?: Call]>> = {
  setPairs: ['/set?ttl=1h', { body: '{"a":1,"b":{"c":[]}}' }],
  getValue: ['/get/b'],
  getPairs: ['/get', { body: '["a","b","none"]' }],
  increment: ['/incr/n?by=-5', { method: 'POST' }],
  search: ['/search?limit=1'],
  consoleKeys: ['/console/keys?prefix=a'],
  top: ['/top'],
  explain: ['/explain/a'],
  getAll: ['/'],
  putValue: ['/v1/j', { method: 'PUT', body: '{"price":6}', headers: { 'content-type': 'application/json' } }],
  getBytes: ['/v1/j'],
  createKey: ['/keys', { body: '{"key":"k","value":null}' }],
  getKey: ['/keys/k'],
  setBase64: ['/v1/keys/x', { body: '{"value":"/wA="}' }],
  getBase64: ['/v1/keys/x'],
  deleteBase64: ['/v1/keys/x', { method: 'DELETE' }],
  deleteKeys: ['/delete', { body: '["a","none"]' }],
  runCommand: ['/', { body: '["MGET","a","none"]' }],
  runPipeline: ['/pipeline', { body: '[["INCR","n"],["NOSUCH"]]' }],
  runTransaction: ['/multi-exec', { body: '[["INCR","n"],["LPOP","n"]]' }],
  cluster: ['/cluster?ranges=true'],
  register: ['/register', { body: '{"address":"127.0.0.1:7946"}' }],
  unregister: ['/register/127.0.0.1:7946', { method: 'DELETE' }],
  flush: ['/flush', { method: 'DELETE' }],
  postFlush: ['/flush', { method: 'POST' }],
  invalidate: ['/invalidate?prefix=user:&dryrun=true', { method: 'POST' }],
  consoleOverview: ['/console/overview'],
  openApi: ['/openapi.json'],
}

test('responses have the documented status, type and schema', async ({ document }) => {
  const cache = Object.defineProperty(localCache().cache, 'topology', { value: new FakeTopology() })
  const server = httpServer({ cache })
  const port = await server.listen('127.0.0.1', 0)
  const ajv = new Ajv2020({ strict: false, validateFormats: false })
  ajv.addSchema({ $id: 'document', ...closed(document) })
  const pointerTo = (...names: string[]): string =>
    `document#/${names.map((name) => encodeURIComponent(name.replaceAll('~', '~0').replaceAll('/', '~1'))).join('/')}`
  for (const [path, method, { operationId, responses }] of operations(document)) {
    const hasJson = Object.entries(responses).some(
      ([status, { content = {} }]) => status < '300' && 'application/json' in content,
    )
    if (hasJson) assert.ok(operationId in REQUESTS, `no request for ${method} ${path}`)
  }
  for (const [operationId, [url, options]] of Object.entries(REQUESTS)) {
    const [path = '', method = ''] =
      operations(document).find(([, , operation]) => operation.operationId === operationId) ?? []
    const { status, text, headers } = await call(port, url, options)
    assert.ok(status < 300, `${operationId}: ${text}`)
    const documented = document.paths[path]?.[method]?.responses[status]
    assert.ok(documented, `${operationId}: ${status}`)
    const type = String(headers['content-type'] ?? '').split(';')[0] as string
    assert.equal(type === '', documented?.content === undefined, `${operationId}: ${type}`)
    if (type === '') continue
    assert.ok(documented?.content?.[type], `${operationId}: ${type}`)
    const schema = { $ref: pointerTo('paths', path, method, 'responses', String(status), 'content', type, 'schema') }
    const value = type === 'application/json' ? JSON.parse(text) : text
    assert.ok(ajv.validate(schema, value), `${operationId}: ${ajv.errorsText()} in ${text.slice(0, 500)}`)
  }
  await server.close(0)
})

/** The document without the freedom to add properties, so that undocumented ones are found. */
function closed(document: Document): Document {
  return JSON.parse(JSON.stringify(document), (_name, value) =>
    value?.type === 'object' && value.properties !== undefined ? { ...value, additionalProperties: false } : value,
  )
}

test('the documented limits are enforced', async ({ port, document }) => {
  const search = document.paths['/search']?.['get']?.parameters ?? []
  for (const { name, schema } of search) {
    const { minimum, maximum, type } = schema as { minimum?: number; maximum?: number; type: string }
    const wrong: (string | number)[] =
      type === 'integer' ? [Number(minimum) - 1, Number(maximum) + 1, 'x', 1.5] : type === 'boolean' ? ['yes', 1] : []
    for (const value of wrong) assert.is((await call(port, `/search?${name}=${value}`)).status, 400, `${name}=${value}`)
    const text = name === 'max-stale' ? '1s' : 'YQ'
    for (const value of type === 'integer' ? [minimum, maximum] : type === 'boolean' ? [true, false] : [text]) {
      assert.is((await call(port, `/search?${name}=${value}`)).status, 200, `${name}=${value}`)
    }
  }
  assert.equal(search.map(({ name }) => name).sort(), [
    'cursor',
    'database',
    'limit',
    'max-stale',
    'prefix',
    'suffix',
    'values',
  ])
  for (const path of ['/get/{key}', '/v1/{key}', '/keys/{key}', '/v1/keys/{key}']) {
    const key = document.paths[path]?.['get']?.parameters?.find(({ name }) => name === 'key')
    const length = Number(key?.schema['maxLength'])
    assert.is((await call(port, path.replace('{key}', 'x'.repeat(length)))).status, 404)
    assert.is((await call(port, path.replace('{key}', 'x'.repeat(length + 1)))).status, 400)
  }
})

test('the page loads only its own files, and its policy allows nothing else', async ({ port }) => {
  const page = await call(port, '/docs', { headers: { accept: 'text/html' } })
  assert.is(page.headers['content-type'], 'text/html; charset=utf-8')
  const policy = String(page.headers['content-security-policy'])
  assert.match(policy, "default-src 'none'")
  assert.not.match(policy, /https?:|\*|unsafe-eval|script-src[^;]*unsafe/)
  const loaded = [...page.text.matchAll(/(?:src|href)="([^"]+)"/g)].map((match) => match[1] as string)
  assert.ok(loaded.length >= 4)
  for (const path of loaded) {
    assert.match(path, /^[\w.][^:]*$/)
    const file = await call(port, new URL(path, 'http://host/docs').pathname)
    assert.is(file.status, 200, path)
    assert.ok(file.body.length > 100)
    if (path.endsWith('.css')) assert.not.match(file.text, /url\(["']?https?:|@import/)
  }
  const start = (await call(port, '/docs/start.js')).text
  assert.match(start, "fetch('openapi.json')")
  assert.match(start, 'validatorUrl: null')
  for (const path of ['/docs/none.js', '/docs/..%2Fpackage.json', '/docs/../package.json', '/docs/swagger-ui.css/x']) {
    assert.is((await call(port, path)).status, 404, path)
  }
})

test('the schemas allow no TTL of zero, and only plain values as arguments', ({ document }) => {
  const ajv = new Ajv2020({ strict: false })
  const ttl = document.paths['/set']?.['post']?.parameters?.find(({ name }) => name === 'ttl')?.schema
  for (const [schema, valid, invalid] of [
    [ttl, ['10', '0.05', '1.0h', '500ms'], ['0', '0s', '0.00']],
    [document.components.schemas['Command'], [['SET', 1.5, true]], [['GET', {}], ['GET', []], [null]]],
  ] as const) {
    assert.equal(
      [...valid, ...invalid].filter((value) => ajv.validate(schema as object, value)),
      valid,
    )
  }
})

test.run()
