import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../src/lib/clock.ts'

const test = suite('lib/clock')

test.after.each(() => mock.restoreAll())

test('the CPU time is sampled once a millisecond, and leaves out a stall', () => {
  let [nowMs, user] = [0, 7000]
  mock.method(performance, 'now', () => nowMs)
  mock.method(process, 'threadCpuUsage', () => ({ user, system: 0 }))
  const clock = new SystemClock()
  assert.is(clock.cpuMs(), 7)
  nowMs = 0.5
  assert.is(clock.cpuMs(), 7.5)
  nowMs = 600
  user = 8000
  assert.is(clock.cpuMs(), 8)
})

test.run()
