/**
 * The statuses of every fault of the server, in all protocols. Clients and proxies repeat a request
 * after some of them, so these must mean that nothing was executed.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_ATOMIC_PAIRS } from '../../src/cache/options.ts'
import { PART_KEYS } from '../../src/commands/execute/long-command.ts'
import { SystemClock } from '../../src/lib/clock.ts'
import { CacheError, ERRORS, type ErrorCode, publicCode } from '../../src/model/errors.ts'
import { accessWith } from '../support/access.ts'
import { call } from '../support/http-client.ts'
import { localCache } from '../support/local-cache.ts'
import { type Request, startAllServers } from './all-servers.ts'
import { withCluster, withMethod } from './resp/harness.ts'

const test = suite('statuses in doubt')

const FAULTS = (Object.keys(ERRORS) as ErrorCode[]).filter((code) => ERRORS[code].fault === 'server')
const INVITES_RETRY = /^503 |"code":14,|^-TRYAGAIN/m
const [good, bad] = [Buffer.from('good'), Buffer.from('bad')]

/** Skips the delay of the response to an overload, which is at most a second. */
class HurriedClock extends SystemClock {
  override after(ms: number, callback: () => void) {
    return super.after(ms > 500 && ms <= 1000 ? 0 : ms, callback)
  }
}

/** Calls `check` for each fault. The key `bad` and calls to other members fail with it. */
async function forEachFault(
  check: (code: ErrorCode, ask: (request: Request) => Promise<string>, httpPort: number) => Promise<void>,
) {
  let error = new CacheError('INTERNAL', '')
  const { cache } = localCache()
  const execute = cache.execute.bind(cache)
  cache.execute = (operation, done) =>
    operation.key.subarray(operation.keyStart, operation.keyEnd).equals(bad)
      ? done(error, null)
      : execute(operation, done)
  const inCluster = withCluster(cache, { alone: false, ask: (_members, _call, _question, done) => done(error, null) })
  const access = accessWith('user default on nopass ~* +@all\nuser app on >pw ~* &* +@all')
  const servers = await startAllServers(
    withMethod(inCluster, 'execute', cache.execute),
    access,
    undefined,
    undefined,
    new HurriedClock(),
  )
  try {
    for (const code of FAULTS) {
      error = new CacheError(code, 'Failed')
      await check(
        code,
        async (request) => {
          await servers.ask(['resp', 'SET good 1'], 'app')
          return servers.ask(request, 'app')
        },
        servers.ports.http,
      )
    }
  } finally {
    await servers.close()
  }
}

test('only an error after which nothing was executed invites a retry', () =>
  forEachFault(async (code, ask) => {
    const { http, resp, grpc, touched } = ERRORS[code]
    const named = `"${publicCode(code)}"`
    const requests: [Request, string][] = [
      [['http', 'POST /incr/bad'], `^${http} .*${named}`],
      [['http', 'POST /set', '{"bad":1}'], `^${http} .*${named}`],
      [['http', 'POST /delete', '["missing","bad"]'], `^${http} .*${named}`],
      [['http', 'POST /', '["INCR","bad"]'], `^${resp === 'ERR' ? 400 : http} .*"${resp} `],
      [['grpc', 'Increment', { key: bad }], `"code":${grpc},.*${named}`],
      [['resp', 'DEL missing bad'], `^-${resp} `],
      [['resp', 'CLIENT LIST'], `^-${resp} `],
      [['text', 'SET bad 1'], '^ERROR: Failed'],
    ]
    for (const [request, expected] of requests) {
      const response = await ask(request)
      assert.match(response, new RegExp(expected, 'm'), `${code}, ${request[1]}: ${response}`)
      if (touched !== 'no') assert.not.match(response, INVITES_RETRY, `${code}, ${request[1]}: ${response}`)
    }
  }))

test('only the errors of an overload have Retry-After', () =>
  forEachFault(async (code, _ask, port) => {
    const responses = await Promise.all(
      ['/incr/bad', '/set'].map((path) => call(port, path, { body: path === '/set' ? '{"bad":1}' : '' })),
    )
    const expected = code === 'BUSY' || code === 'TOO_MUCH_INPUT' ? '1' : undefined
    for (const { status, headers } of responses)
      assert.equal([status, headers['retry-after']], [ERRORS[code].http, expected], code)
  }))

test('a request of which a part was executed never invites a retry', () =>
  forEachFault(async (code, ask) => {
    const imported = ['bad', ...Array.from({ length: MAX_ATOMIC_PAIRS }, (_, i) => `good${i}`)]
    const requests: Request[] = [
      ['http', 'POST /set', JSON.stringify(Object.fromEntries(imported.map((key) => [key, 1])))],
      ['http', 'POST /delete', '["bad","good"]'],
      ['http', 'POST /', '["DEL","bad","good"]'],
      ['http', 'POST /', JSON.stringify(['DEL', ...new Array(PART_KEYS).fill('good'), 'bad'])],
      ['grpc', 'SetMany', { pairs: imported.map((key) => ({ key: Buffer.from(key) })) }],
      ['grpc', 'DeleteMany', { keys: [bad, good] }],
      ['resp', 'DEL bad good'],
      ['resp', 'CLIENT UNPAUSE'],
    ]
    for (const request of requests) {
      const response = await ask(request)
      assert.not.match(response, INVITES_RETRY, `${code}, ${request[1]}: ${response}`)
      if (ERRORS[code].http === 503) assert.match(response, /outcome_?unknown/i, `${code}, ${request[1]}: ${response}`)
    }
  }))

test.run()
