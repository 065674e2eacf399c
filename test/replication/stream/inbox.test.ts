import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { STREAM_SHARE, STREAM_TURN_MS } from '../../../src/replication/options.ts'
import { StreamInbox } from '../../../src/replication/stream/inbox.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('stream inbox')

/** Each message takes 1 ms. */
class Scene extends FakeClock {
  readonly inbox = new StreamInbox(this)
  readonly applied: string[] = []
  #spentMs = 0
  #soon: (() => void)[] = []

  override now(): number {
    return this.#spentMs
  }

  override soon(fn: () => void): void {
    this.#soon.push(fn)
  }

  /** Receives the messages `name0`, `name1` and so on, and then the end of their link. */
  receive(name: string, count: number): string[] {
    const apply = (message: Buffer): void => {
      this.applied.push(String(message))
      this.#spentMs++
    }
    const link = this.inbox.before({ message: apply, closed: () => {} })
    const messages = Array.from({ length: count }, (_, i) => name + i)
    for (const message of messages) link.message(Buffer.from(message))
    link.closed('crashed')
    return messages
  }

  /** Ends a turn whose other work has taken `otherMs`. Returns the number of applied messages. */
  endTurn(otherMs: number = 0): number {
    const { length } = this.applied
    this.#spentMs += otherMs
    for (const fn of this.#soon.splice(0)) fn()
    return this.applied.length - length
  }
}

test('a backlog is applied over many turns and in order, also after its link has closed', () => {
  const scene = new Scene()
  const messages = scene.receive('a', 20 * STREAM_TURN_MS)
  assert.is(scene.applied.length, STREAM_TURN_MS)
  assert.is(scene.endTurn(), 0)
  for (let turn = 1; turn < 20; turn++) assert.is(scene.endTurn(), STREAM_TURN_MS)
  assert.equal(scene.applied, messages)
  assert.equal(scene.receive('b', 1), scene.applied.slice(-1))
})

test('the backlog of one stream does not delay another one', () => {
  const scene = new Scene()
  scene.receive('a', 100)
  scene.receive('b', 2)
  scene.endTurn()
  scene.endTurn()
  assert.ok(scene.applied.includes('b1'))
})

test('a member that is always busy gives the streams a multiple of that time, but not after one long turn', () => {
  const scene = new Scene()
  scene.receive('a', 1000)
  scene.endTurn()
  const applied = [0, 40, 0, 20, 20].map((otherMs) => scene.endTurn(otherMs))
  assert.equal(applied, [...new Array(4).fill(STREAM_TURN_MS), 20 * STREAM_SHARE])
})

test('nothing is applied after the member has stopped', () => {
  const scene = new Scene()
  scene.receive('a', 100)
  scene.endTurn()
  scene.inbox.close()
  assert.is(scene.endTurn(), 0)
})

test.run()
