/** Writes that wait on one member while their clients write again through another one. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Condition, ExpiryMode, Op, type Operation } from '../../../src/cache/operation.ts'
import { CallKind } from '../../../src/model/call-kind.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { type Asked, ask, askTransaction, deleteOf, getOf, operationOf, setOf } from '../../support/operations.ts'
import { CacheCluster, NAMES } from '../cache-cluster.ts'

const test = suite('late writes')

const SLOT = slotOf(Buffer.from('k'))
/** Clients wait at least this long. */
const GIVEN_UP_MS = 300

/** `b` is the primary. `a` learns this when `found` is called. */
class Scene {
  readonly cluster = new CacheCluster()

  constructor() {
    for (const name of NAMES) {
      const { hybrid } = this.cluster.member(name)
      hybrid.skewMs = 0
      hybrid.settled = true
    }
    this.cluster.owners[SLOT] = 'b'
    this.cluster.settle()
    this.lose('a')
    // An operation that was received at 0 counts as not delayed.
    this.wait(1)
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

  wait(ms: number): void {
    this.cluster.clock.advance(ms)
  }

  get value(): string | undefined {
    return this.ask('b', getOf('k')).told?.entry?.value
  }
}

test('a delayed SET does not replace a newer value, and succeeds as if it had run first', () => {
  const scene = new Scene()
  scene.ask('b', setOf('k', 'before'))
  const first = scene.ask('a', setOf('k', 'first'))
  scene.wait(GIVEN_UP_MS)
  const second = scene.ask('b', setOf('k', 'second'))
  assert.equal([first.state, second.state], ['pending', 'done'])
  scene.find('a')
  assert.is(first.state, 'done')
  assert.is.not(first.told?.version, second.told?.version, 'a client must not take the newer value for its own')
  assert.is(scene.value, 'second')
})

test('a delayed SET is executed if nobody else has written the key', () => {
  const scene = new Scene()
  scene.ask('b', setOf('k', 'before'))
  const first = scene.ask('a', setOf('k', 'first'))
  scene.wait(GIVEN_UP_MS)
  scene.find('a')
  assert.is(first.state, 'done')
  assert.is(scene.value, 'first')
})

test('of two delayed writes, the one that was received later wins, regardless of the order of execution', () => {
  for (const order of [
    ['a', 'c'],
    ['c', 'a'],
  ] as const) {
    const scene = new Scene()
    scene.lose('c')
    scene.ask('b', setOf('k', 'before'))
    const first = scene.ask('a', setOf('k', 'first'))
    scene.wait(GIVEN_UP_MS)
    const second = scene.ask('c', setOf('k', 'second'))
    scene.wait(GIVEN_UP_MS)
    for (const name of order) scene.find(name)
    assert.equal([first.state, second.state], ['done', 'done'])
    assert.is(scene.value, 'second', `first ${order[0]}`)
  }
})

test('a delayed write does not restore a deleted or flushed key', () => {
  for (const remove of [
    (scene: Scene) => scene.ask('b', deleteOf('k')),
    (scene: Scene) => scene.cluster.wait((done) => scene.cluster.cache('b').flush(done)),
  ]) {
    const scene = new Scene()
    scene.ask('b', setOf('k', '1'))
    const first = scene.ask('a', setOf('k', 'first'))
    const increment = scene.ask('a', operationOf(Op.Increment, 'k', '1'))
    scene.wait(GIVEN_UP_MS)
    remove(scene)
    scene.find('a')
    assert.equal([first.state, increment.state], ['done', 'TRY_AGAIN'])
    assert.is(scene.value, undefined)
  }
})

test('a delayed DELETE removes a value that was written before it, with a version above a recent flush', () => {
  for (const flushes of [1, 2]) {
    const scene = new Scene()
    for (let i = 0; i < flushes; i++) {
      scene.wait(10)
      scene.cluster.wait((done) => scene.cluster.cache('b').flush(done))
    }
    scene.ask('b', setOf('k', 'before'))
    const deletion = scene.ask('a', deleteOf('k'))
    scene.wait(1000)
    scene.find('a')
    assert.is(deletion.state, 'done')
    assert.is(scene.value, undefined, `after ${flushes} flushes`)
  }
})

test('deleting a missing key leaves a tombstone only while another member may have a delayed write', () => {
  for (const settled of [true, false]) {
    const scene = new Scene()
    scene.cluster.member('b').writesMayWait = !settled
    const { store } = scene.cluster.member('b')
    const first = scene.ask('a', setOf('k', 'first'))
    scene.wait(GIVEN_UP_MS)
    const second = scene.ask('b', deleteOf('k'))
    assert.is(second.told?.existed, false)
    assert.is(store.stats().tombstones, settled ? 0 : 1)
    scene.find('a')
    assert.is(first.state, 'done')
    assert.is(scene.value, settled ? 'first' : undefined)
  }
})

test('a delayed increment or append uses the newer value', () => {
  for (const [code, expected] of [
    [Op.Increment, '6'],
    [Op.Append, '51'],
  ] as const) {
    const scene = new Scene()
    scene.ask('b', setOf('k', '1'))
    const added = scene.ask('a', operationOf(code, 'k', '1'))
    scene.wait(GIVEN_UP_MS)
    scene.ask('b', setOf('k', '5'))
    scene.find('a')
    assert.is(added.state, 'done')
    assert.is(scene.value, expected)
  }
})

test('other delayed writes and transactions are rejected if the key was written meanwhile', () => {
  const scene = new Scene()
  scene.ask('b', setOf('k', 'before'))
  const asked = [
    operationOf(Op.Set, 'k', 'first', { condition: Condition.IfPresent }),
    operationOf(Op.Delete, 'k', '', { condition: Condition.IfPresent }),
    operationOf(Op.Expire, 'k', '', { expiry: ExpiryMode.In, expiryMs: 1 }),
  ].map((operation) => scene.ask('a', operation))
  const transaction = askTransaction(scene.cluster.cache('a'), [setOf('k', 'first'), operationOf(Op.Append, 'k', '!')])
  scene.wait(GIVEN_UP_MS)
  scene.ask('b', setOf('k', 'second'))
  scene.find('a')
  assert.equal(
    [...asked, transaction].map(({ state }) => state),
    ['TRY_AGAIN', 'TRY_AGAIN', 'TRY_AGAIN', 'TRY_AGAIN'],
  )
  assert.is(scene.value, 'second')
})

test('a write with a short delay, as in a planned transfer, is executed normally', () => {
  const scene = new Scene()
  const first = scene.ask('a', operationOf(Op.Set, 'k', 'first', { condition: Condition.IfPresent }))
  scene.wait(50)
  scene.ask('b', setOf('k', 'second'))
  scene.find('a')
  assert.is(first.state, 'done')
  assert.is(scene.value, 'first')
})

test('a write is not executed after its client has disconnected', () => {
  const scene = new Scene()
  const operation = setOf('k', 'first')
  const requester = { gone: false }
  operation.requester = requester
  const first = scene.ask('a', operation)
  requester.gone = true
  scene.wait(GIVEN_UP_MS)
  scene.find('a')
  assert.is(first.state, 'TRY_AGAIN')
  assert.is(scene.value, undefined)
})

test('a batch that was delayed on the network replaces nothing newer', () => {
  const scene = new Scene()
  scene.find('a')
  const { handlers } = scene.cluster.member('b')
  const serve = handlers.get(CallKind.Batch)
  handlers.set(CallKind.Batch, (from, body, respond) => {
    const copy = Buffer.from(body)
    scene.cluster.clock.after(2000, () => serve?.(from, copy, respond))
  })
  const [first, other] = [
    ask(scene.cluster.cache('a'), setOf('k', 'first')),
    ask(scene.cluster.cache('a'), setOf('{k}2', 'other')),
  ]
  scene.wait(GIVEN_UP_MS)
  scene.ask('b', setOf('k', 'second'))
  scene.wait(2000)
  assert.equal([first.state, other.state], ['done', 'done'])
  assert.is(scene.value, 'second')
  assert.is(scene.ask('b', getOf('{k}2')).told?.entry?.value, 'other')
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

test('different clocks do not make a write older than what its client has read', () => {
  for (const aheadMs of [-450, 450]) {
    const scene = new Scene()
    const { clock } = scene.cluster
    scene.cluster.member('a').hybrid.follow(clock.wallMs() - clock.now() + aheadMs)
    scene.cluster.member('b').hybrid.skewMs = 450
    scene.ask('b', setOf('k', 'before'))
    const waited = scene.ask('a', setOf('k', 'waited'))
    scene.wait(GIVEN_UP_MS)
    scene.find('a')
    assert.is(waited.state, 'done')
    assert.is(scene.value, 'waited')
    const removed = scene.ask('a', deleteOf('k'))
    assert.equal([removed.told?.existed, scene.value], [true, undefined])
  }
})

test.run()
