/**
 * Errors in all protocols while a slot has no certain primary: no member could execute the request
 * in time, a write may have been executed, or a minority partition rejects writes. Each response
 * has the matching error code.
 */
import { status } from '@grpc/grpc-js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CacheError, type ErrorCode, publicCode } from '../../src/model/errors.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { call } from '../support/http-client.ts'
import type { Failure } from './grpc/grpc-client.ts'
import { withServer as withGrpc } from './grpc/running.ts'
import { httpServer } from './http/harness.ts'
import { startServer } from './resp/harness.ts'
import { withServer as withText } from './text/running.ts'

const test = suite('doubtful primary')

const DOUBTS: readonly {
  readonly code: ErrorCode
  readonly message: string
  readonly http: number
  readonly resp: string
  readonly grpc: status
}[] = [
  {
    code: 'TRY_AGAIN',
    message: 'no member could answer for the key within 5000 ms',
    http: 503,
    resp: 'TRYAGAIN',
    grpc: status.UNAVAILABLE,
  },
  {
    code: 'OUTCOME_UNKNOWN',
    message: 'the link to b broke before it answered: the write may have been executed',
    http: 503,
    resp: 'OUTCOMEUNKNOWN',
    grpc: status.UNKNOWN,
  },
  {
    code: 'PARTITIONED',
    message: 'this member sees less than half of the cluster: writes are refused',
    http: 503,
    resp: 'CLUSTERDOWN',
    grpc: status.UNAVAILABLE,
  },
]

for (const { code, message, http, resp, grpc } of DOUBTS) {
  const failing = (): FakeCache => {
    const cache = new FakeCache()
    cache.failure = new CacheError(code, message)
    return cache
  }

  test(`${code} over HTTP is ${http} with the stable code`, async () => {
    const server = httpServer({ cache: failing() })
    try {
      const port = await server.listen('127.0.0.1', 0)
      for (const [path, options] of [
        ['/v1/k', { method: 'PUT', body: 'v' }],
        ['/v1/keys/k', { method: 'DELETE' }],
        ['/v1/k', { method: 'DELETE' }],
      ] as const) {
        const answer = await call(port, path, options)
        const { error } = JSON.parse(answer.text)
        assert.equal(
          [answer.status, error.code ?? error, answer.text.includes(message)],
          [http, publicCode(code), true],
          path,
        )
      }
    } finally {
      await server.close(100)
    }
  })

  test(`${code} over RESP is an error with the prefix ${resp}`, async () => {
    const running = await startServer({ cache: failing() })
    try {
      const client = await running.client()
      for (const command of ['SET k v', 'INCR k', 'APPEND k v', 'GETDEL k'])
        await client.ask(command, `-${resp} ${message}\r\n`)
    } finally {
      await running.close()
    }
  })

  test(`${code} in the text protocol is an error message`, () =>
    withText(async ({ client, cache }) => {
      cache.failure = new CacheError(code, message)
      const sentence = message.charAt(0).toUpperCase() + message.slice(1)
      assert.equal(await client.send('SET k v\nDELETE k\n').lines(2), [`ERROR: ${sentence}`, `ERROR: ${sentence}`])
    }))

  test(`${code} over gRPC is ${status[grpc]} with the stable code`, () =>
    withGrpc({}, async ({ client, cache }) => {
      cache.failure = new CacheError(code, message)
      const failure = await client.call<Failure>('Set', { key: Buffer.from('k'), value: Buffer.from('v') })
      assert.equal([failure.code, failure.name], [grpc, publicCode(code)])
    }))
}

test.run()
