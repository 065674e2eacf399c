/** What the order tells the cache about the earlier requests on a slot. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../../src/cache/cache.ts'
import { Op, type Operation, type Outcome, Result } from '../../../src/cache/operation.ts'
import { type OrderedCommand, RequestOrder } from '../../../src/commands/execute/request-order.ts'
import type { Done } from '../../../src/model/errors.ts'
import { Timing } from '../../../src/model/timing.ts'
import { BusyClock } from '../../support/busy-clock.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { operationOf } from '../../support/operations.ts'

const test = suite('request order')

/** The cache forwards all requests in batches of `size`, and never answers. */
function scene(size: number) {
  const sent: Operation[] = []
  const openBatch = (): number => 1 + Math.floor(sent.length / size)
  const cache = {
    database: 0,
    keepsOrder: ({ batch }: Operation) => batch === openBatch(),
    execute: (operation: Operation) => {
      operation.batch = openBatch()
      sent.push(operation)
    },
  } as unknown as Cache
  const order = new RequestOrder({ cache, clock: new FakeClock(), server: { pause: null }, hasGivenUp: () => false })
  const command = (...operations: Operation[]): void => {
    order.begin(
      {
        room: {},
        timing: new Timing(new FakeClock()),
        lane: null,
        moreLanes: null,
        isFinished: false,
      } as OrderedCommand,
      true,
    )
    order.expect(operations.length)
    for (const operation of operations) order.execute(operation, () => {})
  }
  return { sent, command }
}

test('a request joins the batch of an earlier command only if that batch has all of its requests', () => {
  const sentWith = (size: number): number => {
    const { sent, command } = scene(size)
    command(...['{k}1', '{k}2', '{k}3'].map((key) => operationOf(Op.Delete, key)))
    command(operationOf(Op.Get, '{k}1'))
    return sent.length
  }
  assert.equal([sentWith(10), sentWith(2)], [4, 3])
})

test('a read accepts no replica if it follows an unanswered write', () => {
  const { sent, command } = scene(10)
  const read = () => operationOf(Op.Get, 'k', '', { maxStaleMs: 1000 })
  for (const operation of [read(), read(), operationOf(Op.Delete, 'k'), read()]) command(operation)
  assert.equal([sent[1]?.maxStaleMs, sent[3]?.maxStaleMs], [1000, 0])
})

test('waiting requests continue in the request queue once their time slice is over', () => {
  const clock = Object.assign(new BusyClock(), { lookMs: 5 })
  const inQueue: boolean[] = []
  let answerFirst: (() => void) | null = null
  const cache = {
    database: 0,
    keepsOrder: () => false,
    execute: (_: Operation, done: Done<Outcome>) => {
      const answer = (): void => done(null, new Result())
      if (answerFirst === null) answerFirst = answer
      else {
        inQueue.push(Number.isFinite(clock.queue.stepEndMs))
        answer()
      }
    },
  } as unknown as Cache
  const order = new RequestOrder({ cache, clock, server: { pause: null }, hasGivenUp: () => false })
  for (const count of [1, 3]) {
    const command = {
      room: {},
      timing: new Timing(new FakeClock()),
      lane: null,
      moreLanes: null,
      isFinished: false,
    } as OrderedCommand
    order.begin(command, true)
    order.expect(count)
    for (let i = 0; i < count; i++)
      order.execute(operationOf(Op.Delete, 'k'), () => count === 1 && order.finished(command))
  }
  ;(answerFirst as unknown as () => void)()
  clock.advance(100)
  assert.equal(inQueue, [false, true, true])
})

test.run()
