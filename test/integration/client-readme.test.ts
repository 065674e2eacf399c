/**
 * Checks packages/client/README.md: with the packed package, its examples and
 * examples/node.mjs print what their comments say. `npm run test:libraries` repeats this with the
 * oldest supported Node.js. Also checks the `@example` of each method in
 * packages/client/src/client.ts.
 */
import { execFile } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { format, promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { PATIENCE_MS, PATIENT_CLIENT } from '../support/until.ts'

interface Context {
  project: string
}

const test = suite<Context>('client: readme')

const run = promisify(execFile)
const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const NODE = process.env['README_NODE'] || process.execPath
const readme = await readFile(join(ROOT, 'packages/client/README.md'), 'utf8')
/** Short examples continue with the client of the first one. */
const examples = [...readme.matchAll(/^```js\n(.*?)^```$/gms)].map(([, code = '']) => {
  if (code.includes('new JackdawClient')) return code
  return `import { JackdawClient } from 'jackdaw-client'
    const cache = new JackdawClient({ addresses: ['jackdaw:6379'] })
    ${code}
    await cache.close()`
})
examples.push(await readFile(join(ROOT, 'examples/node.mjs'), 'utf8'))

const source = await readFile(join(ROOT, 'packages/client/src/client.ts'), 'utf8')
/** An example is the last part of a doc comment. The name of the method follows the comment. */
const methodExamples = [...source.matchAll(/@example\n((?: +\* .*\n)+) +\*\/\n +(?:async )?\*?([^(<]+)/g)].map(
  ([, code = '', method]) => ({ method, code: code.replace(/^ +\* /gm, '') }),
)
const AsyncFunction = (async () => {}).constructor as FunctionConstructor

function withPort(example: string, port: number): string {
  return example
    .replace(/(?:jackdaw|localhost):6379/g, `127.0.0.1:${port}`)
    .replaceAll('addresses:', `...${JSON.stringify(PATIENT_CLIENT)}, addresses:`)
}

function documentedOutput(example: string): string {
  return [...example.matchAll(/console\.log\(.*\) \/\/ (.*)$/gm)].map(([, line]) => `${line}\n`).join('')
}

test.before(async (context) => {
  context.project = await mkdtemp(join(tmpdir(), 'jackdaw-client-'))
  const env = { ...process.env, npm_config_offline: 'true', npm_config_audit: 'false' }
  const install = `npm install "$(npm pack --silent '${ROOT}packages/client')"`
  await run('sh', ['-c', install], { cwd: context.project, env })
})

test.after(({ project }) => rm(project, { recursive: true }))

test('the examples print the documented output, and end', async ({ project }) => {
  assert.ok(examples.length > 0)
  const server = respClient({ cache: localCache().cache })
  const port = await server.listen('127.0.0.1', 0)
  try {
    for (const example of examples) {
      await writeFile(join(project, 'example.mjs'), withPort(example, port))
      const { stdout } = await run(NODE, ['example.mjs'], { cwd: project, timeout: PATIENCE_MS })
      assert.is(stdout, documentedOutput(example))
    }
  } finally {
    await server.close(0)
  }
})

test('each public method has an example', () => {
  const missing = Reflect.ownKeys(JackdawClient.prototype)
    .map((key) => (typeof key === 'symbol' ? `[${key.description}]` : key))
    .filter((name) => !methodExamples.some(({ method }) => method === name))
  assert.equal(missing, [])
  assert.is(methodExamples.length, source.match(/@example/g)?.length, 'an example was not extracted')
})

for (const { method, code } of methodExamples) {
  test(`the example of ${method} prints the documented output`, async () => {
    const server = respClient({ cache: localCache().cache })
    const port = await server.listen('127.0.0.1', 0)
    const cache = new JackdawClient({ ...PATIENT_CLIENT, addresses: [`127.0.0.1:${port}`] })
    let output = ''
    const log = (...values: unknown[]): void => {
      output += `${format(...values)}\n`
    }
    try {
      // The block lets an example declare its own `cache`.
      const example = AsyncFunction('JackdawClient', 'cache', 'console', `{\n${withPort(code, port)}}`)
      await example(JackdawClient, cache, { log })
      assert.is(output, documentedOutput(code))
    } finally {
      cache.destroy()
      await server.close(0)
    }
  })
}

test('CommonJS can require the package, and both kinds of modules find its types', async ({ project }) => {
  await writeFile(join(project, 'main.cjs'), "console.log(typeof require('jackdaw-client').JackdawClient)")
  assert.is((await run(NODE, ['main.cjs'], { cwd: project })).stdout, 'function\n')
  const typed = `import { JackdawClient } from 'jackdaw-client'
    export const text: Promise<string | null> = new JackdawClient().getText('k')
    // @ts-expect-error
    new JackdawClient().set('k', 'v', { ttl: 5 })`
  for (const name of ['types.mts', 'types.cts']) await writeFile(join(project, name), typed)
  const options = [
    '--noEmit',
    '--strict',
    '--module',
    'nodenext',
    '--types',
    'node',
    '--typeRoots',
    join(ROOT, 'node_modules/@types'),
  ]
  await run(join(ROOT, 'node_modules/.bin/tsc'), [...options, 'types.mts', 'types.cts'], { cwd: project })
})

test.run()
