import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { Timing } from '../../src/model/timing.ts'
import { RequestLog } from '../../src/observability/request-log.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('request log')

function scene(slowRequestMs: number) {
  const clock = new FakeClock()
  const info: { skipped?: number; traceId?: string }[] = []
  const debug: object[] = []
  const log = new RequestLog(
    clock,
    { ...SILENT, info: (fields) => info.push(fields), debug: (fields) => debug.push(fields) },
    slowRequestMs,
  )
  const request = (ms: number): void => {
    const timing = new Timing(clock).start()
    timing.forward('b')
    clock.advance(ms)
    if (timing.update().durationMs < log.thresholdMs) return
    log.add({
      protocol: 'resp',
      command: 'set',
      key: Buffer.from('kéy'),
      args: ['SET', 'kéy', 'value'],
      clientAddress: 'c:1',
      timing,
    })
  }
  return { log, info, debug, request }
}

test('a line has the phases and the id in the slow log, the key at level debug only, and no value', () => {
  const { log, info, debug, request } = scene(100)
  for (const ms of [9, 99, 100]) request(ms)
  const phases = { queueMs: 0, waitedFor: '', forwardMs: 100, executeMs: 0, replicateMs: 0 }
  assert.equal(info, [
    {
      slowLogId: 1,
      traceId: undefined,
      protocol: 'resp',
      command: 'set',
      client: 'c:1',
      forwardedTo: 'b',
      durationMs: 100,
      ...phases,
      skipped: 0,
    },
  ])
  assert.equal(debug, [{ slowLogId: 1, key: 'kéy' }])
  assert.equal(
    log.slowLog.newest(9).map(({ id, durationMs }) => `${id}: ${durationMs}`),
    ['1: 100', '0: 99'],
  )
})

test('there is one line a second, which counts the skipped requests', () => {
  const { info, request } = scene(100)
  for (let i = 0; i < 21; i++) request(100)
  assert.equal(
    info.map(({ skipped }) => skipped),
    [0, 9, 9],
  )
})

test('the lines and the slow log are turned off independently', () => {
  const silent = scene(0)
  silent.request(5000)
  assert.equal([silent.info.length, silent.log.slowLog.length], [0, 1])
  const { log, info, request } = scene(2)
  request(2)
  log.slowerThanUs = -1
  request(5000)
  assert.equal([info.length, log.slowLog.length], [2, 1])
})

test('tracing takes ten samples a second, and each request with a log line', () => {
  const { log, info, request } = scene(5)
  let traces = 0
  log.traceTo({ record: () => `trace ${++traces}` })
  for (let i = 0; i < 950; i++) request(1)
  assert.is(traces, 10)
  request(5)
  assert.is(info[0]?.traceId, 'trace 11')
})

test.run()
