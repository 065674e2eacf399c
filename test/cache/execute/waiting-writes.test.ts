/** Writes that wait for a primary, and writes that are repeated after their response was lost. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op, type Operation } from '../../../src/cache/operation.ts'
import { HALF_CLOSE_MS } from '../../../src/cache/options.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { type Asked, ask, askTransaction, deleteOf, getOf, operationOf, setOf } from '../../support/operations.ts'
import { FakeRequester } from '../../support/requester.ts'
import { CacheCluster, NAMES } from '../cache-cluster.ts'

const test = suite('waiting and repeated writes')

const SLOT = slotOf(Buffer.from('k'))

/** `b` is the primary. `a` learns this when `found` is called. */
class Scene {
  readonly cluster = new CacheCluster()

  constructor() {
    for (const name of NAMES) this.cluster.member(name).hybrid.settled = true
    this.cluster.owners[SLOT] = 'b'
    this.cluster.settle()
    this.cluster.member('b').replicas.set(SLOT, 1)
    this.cluster.member('b').waitForAck = (_slot, _all, _timeoutMs, done) => done(true)
    this.lose('a')
  }

  lose(name: string): void {
    this.cluster.member(name).routes.set(SLOT, null)
  }

  find(name: string): void {
    this.cluster.member(name).routes.set(SLOT, 'b')
    this.cluster.caches.get(name)?.routesChanged()
    this.wait(10)
  }

  ask(name: string, operation: Operation): Asked {
    const asked = ask(this.cluster.cache(name), operation)
    this.wait(10)
    return asked
  }

  /** `a` sends a write. `b` executes it or not, `meanwhile` runs, and the call fails. */
  repeat(operation: Operation, isExecuted: boolean, meanwhile: () => void = () => {}): Asked {
    this.find('a')
    const member = this.cluster.member('a')
    const { call } = member
    member.call = (name, kind, body, timeoutMs, done) => {
      member.call = call
      if (isExecuted) member.call(name, kind, body, timeoutMs, () => {})
      this.cluster.clock.after(500, () => done('lost', null))
    }
    const asked = this.ask('a', operation)
    meanwhile()
    this.wait(1000)
    return asked
  }

  wait(ms: number): void {
    this.cluster.clock.advance(ms)
  }

  get value(): string | undefined {
    return this.ask('b', getOf('k')).told?.entry?.value
  }
}

test('a write that has waited takes effect when it is executed, whatever was written meanwhile', () => {
  const scene = new Scene()
  scene.ask('b', setOf('k', '1000'))
  const reset = scene.ask('a', setOf('k', '0'))
  scene.wait(1400)
  scene.ask('b', operationOf(Op.Increment, 'k', '1'))
  scene.find('a')
  assert.equal([reset.state, scene.value], ['done', '0'])
})

test('a write is not executed after its client has disconnected', () => {
  const scene = new Scene()
  const operation = setOf('k', 'first')
  const requester = new FakeRequester()
  operation.requester = requester
  const first = scene.ask('a', operation)
  requester.gone = true
  scene.wait(HALF_CLOSE_MS)
  scene.find('a')
  assert.is(first.state, 'TRY_AGAIN')
  assert.is(scene.value, undefined)
})

test('just after a pause of the process, the writes of its clients are refused, because they may be old', () => {
  const scene = new Scene()
  scene.find('a')
  scene.ask('b', setOf('k', 'before'))
  scene.cluster.member('a').wasPaused = true
  assert.is(scene.ask('a', setOf('k', 'old')).state, 'TRY_AGAIN')
  assert.is(scene.ask('a', getOf('k')).told?.entry?.value, 'before')
  scene.cluster.member('a').wasPaused = false
  assert.is(scene.ask('a', setOf('k', 'new')).state, 'done')
  assert.is(scene.value, 'new')
})

test('a member that was paused does not execute a request of another member, which sends it again', () => {
  const scene = new Scene()
  scene.find('a')
  scene.cluster.member('b').wasPaused = true
  const first = askTransaction(scene.cluster.cache('a'), [setOf('k', 'first')])
  scene.wait(100)
  assert.is(first.state, 'pending')
  scene.cluster.member('b').wasPaused = false
  scene.wait(100)
  assert.is(first.state, 'done')
})

// Writes with `ack=local` travel in a batch, the others alone.
for (const ack of [AckMode.Local, AckMode.Replica]) {
  test(`a SET whose response was lost is repeated if nobody else has written the key (ack ${ack})`, () => {
    for (const isExecuted of [false, true]) {
      const scene = new Scene()
      scene.ask('b', setOf('k', 'before'))
      assert.is(scene.repeat(setOf('k', '5', { ack }), isExecuted).state, 'done')
      assert.is(scene.value, '5')
    }
  })

  test(`a repeated write undoes no later one, even if the clock of its sender is ahead (ack ${ack})`, () => {
    const cases: [first: Operation, second: Operation, left: string | undefined][] = [
      [setOf('k', '5', { ack }), operationOf(Op.Increment, 'k', '1'), '6'],
      [setOf('k', '5', { ack }), setOf('k', 'other'), 'other'],
      [setOf('k', '5', { ack }), deleteOf('k'), undefined],
      [deleteOf('k', { ack }), setOf('k', 'other'), 'other'],
    ]
    for (const [first, second, left] of cases) {
      const scene = new Scene()
      const { clock } = scene.cluster
      scene.cluster.member('a').hybrid.follow(clock.wallMs() - clock.now() + 400)
      scene.ask('b', setOf('k', 'before'))
      const asked = scene.repeat(first, true, () => scene.ask('b', second))
      assert.equal([asked.state, scene.value], ['OUTCOME_UNKNOWN', left])
    }
  })
}

test('a repeated transaction that was not executed may write one key twice', () => {
  const scene = new Scene()
  const list = [setOf('k', 'first'), setOf('k', 'second')]
  for (const operation of list) operation.lostSince(scene.cluster.member('b').hybrid.sentMs() - 1)
  const asked = askTransaction(scene.cluster.cache('b'), list)
  assert.equal([asked.state, scene.value], ['done', 'second'])
})

test.run()
