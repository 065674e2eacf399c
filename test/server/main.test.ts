/** The time limit of a stop in `main.ts`, with a server whose stop never ends. */
import { mock } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Server } from '../../src/server/server.ts'

const test = suite('main')

test('a stop exits with 1 after stopTimeoutMs, which counts from the opening of the stop gate', async () => {
  const gate = Promise.withResolvers<void>()
  mock.method(Server, 'start', async () => ({ awaitStopGate: () => gate.promise, stop: () => new Promise(() => {}) }))
  process.argv.splice(2, Number.POSITIVE_INFINITY, '--host=127.0.0.1', '--log-level=silent', '--stop-timeout-ms=30000')
  await import('../../src/main.ts')
  const exit = mock.method(process, 'exit', () => {})
  const exitsAfter = async (ms: number): Promise<unknown[]> => {
    await nextTurn()
    mock.timers.tick(ms)
    return exit.mock.calls.flatMap((call) => call.arguments)
  }
  mock.timers.enable({ apis: ['setTimeout'] })
  try {
    process.emit('SIGTERM')
    assert.equal(await exitsAfter(120_000), [])
    gate.resolve()
    assert.equal([await exitsAfter(29_999), await exitsAfter(1)], [[], [1]])
  } finally {
    mock.reset()
  }
})

test.run()
