import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ReplyWriter } from '../../../src/commands/reply-writer.ts'
import { KeyTracking } from '../../../src/commands/session/key-tracking.ts'
import type { TrackedSession, TrackingOptions } from '../../../src/commands/session/tracked-client.ts'
import { EventCode, keyEvent } from '../../../src/model/key-event.ts'
import { userWith } from '../../support/access.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('key tracking')

const DEFAULT: TrackingOptions = { redirect: 0, broadcast: false, optIn: false, optOut: false, noLoop: false }

/** The elements of a message after its name. */
function messageOf(write: (reply: ReplyWriter) => void): string {
  let text = ''
  const take = (buffer: Buffer, end: number): boolean => {
    text += buffer.toString('latin1', 0, end)
    return true
  }
  const reply = new ReplyWriter({ take }, 1024)
  reply.protocol = 3
  write(reply)
  reply.flush()
  return text
    .split('\r\n')
    .slice(3)
    .filter((line) => !line.startsWith('$'))
    .join(' ')
    .trim()
}

class Scene {
  readonly clock = new FakeClock()
  observers = 0
  ready: () => void = () => {}
  readonly tracking = new KeyTracking(
    {
      observe: (_listener, ready) => {
        this.observers++
        this.ready = ready
        return () => this.observers--
      },
    },
    this.clock,
  )
  readonly told: string[] = []
  readonly #sessions = new Map<number, TrackedSession>()

  session(id: number): TrackedSession {
    const session: TrackedSession = {
      id,
      user: userWith('on nopass ~* &* +@all'),
      protocol: 3,
      subscriptions: 0,
      cache: { topology: { self: 'a' } },
      control: { ended: false, end: () => {}, send: (write) => this.told.push(`${id}: ${messageOf(write)}`) },
      server: { sessions: this.#sessions },
      tracking: null,
    }
    this.#sessions.set(id, session)
    return session
  }

  change(...keys: string[]): void {
    for (const key of keys) this.tracking.changed(key, 0, keyEvent(EventCode.Set), '')
  }

  turn(): string[] {
    this.clock.advance(1)
    return this.told.splice(0)
  }
}

test('the cache is observed while a client tracks', () => {
  const scene = new Scene()
  const [first, second] = [scene.session(1), scene.session(2)]
  const ready: number[] = []
  scene.tracking.turnOn(first, DEFAULT, [], () => ready.push(1))
  scene.tracking.turnOn(second, DEFAULT, [], () => ready.push(2))
  assert.equal([scene.observers, ready], [1, []])
  scene.ready()
  assert.equal(ready, [1, 2])
  scene.tracking.turnOff(first)
  assert.is(scene.observers, 1)
  scene.tracking.turnOff(second)
  assert.is(scene.observers, 0)
})

test('an invalidated prefix drops its keys, and everything in broadcast mode', () => {
  const scene = new Scene()
  const [one, all, other] = [scene.session(1), scene.session(2), scene.session(3)]
  scene.tracking.turnOn(one, DEFAULT, [], () => {})
  scene.tracking.turnOn(all, { ...DEFAULT, broadcast: true }, ['user:1'], () => {})
  scene.tracking.turnOn(other, { ...DEFAULT, broadcast: true }, ['cart:'], () => {})
  one.tracking?.begin()
  for (const key of ['user:1', 'user:2', 'cart:1']) one.tracking?.remember(key)
  scene.tracking.invalidated('user:')
  assert.equal(scene.turn().sort(), ['1: *1 user:1', '1: *1 user:2', '2: _'])
  assert.is(scene.tracking.keys, 1)
})

test('long keys are forgotten before the table has its full number of keys', () => {
  const scene = new Scene()
  const session = scene.session(1)
  scene.tracking.turnOn(session, DEFAULT, [], () => {})
  scene.tracking.maxKeys = 16
  const keys = ['a', 'b', 'c', 'd'].map((letter) => letter.repeat(8192))
  session.tracking?.begin()
  for (const key of keys) session.tracking?.remember(key)
  assert.equal(scene.turn(), [`1: *1 ${keys[0]}`, `1: *1 ${keys[1]}`])
  scene.tracking.reset()
  for (const key of keys.slice(0, 2)) session.tracking?.remember(key)
  assert.is(scene.tracking.keys, 2)
})

test('after a reset, all clients drop everything, and again what they were reading', () => {
  const scene = new Scene()
  const session = scene.session(1)
  scene.tracking.turnOn(session, DEFAULT, [], () => {})
  const read = session.tracking?.begin()
  session.tracking?.remember('k')
  scene.tracking.reset()
  assert.equal(scene.turn(), ['1: _'])
  if (read) session.tracking?.end(read)
  assert.equal(scene.turn(), ['1: *1 k'])
  assert.is(scene.tracking.keys, 0)
})

test('with NOLOOP, a late report of an own change does not hide the next change', () => {
  const scene = new Scene()
  const session = scene.session(1)
  scene.tracking.turnOn(session, { ...DEFAULT, noLoop: true }, [], () => {})
  session.tracking?.begin()
  session.tracking?.remember('k')
  scene.tracking.changed('k', 0, keyEvent(EventCode.Set), session.tracking?.origin ?? '')
  assert.equal(scene.turn(), [])
  scene.change('k')
  assert.equal(scene.turn(), ['1: *1 k'])
})

test('changes of one turn share a message for each prefix', () => {
  const scene = new Scene()
  scene.tracking.turnOn(scene.session(1), { ...DEFAULT, broadcast: true }, ['a', 'b'], () => {})
  scene.change('a1', 'c', 'b1', 'a2', 'a1')
  assert.equal(scene.turn(), ['1: *2 a1 a2', '1: *1 b1'])
})

test('clients that have gone are not kept for their keys', () => {
  const scene = new Scene()
  scene.tracking.turnOn(scene.session(1), DEFAULT, [], () => {})
  for (let id = 2; id < 100; id++) {
    const session = scene.session(id)
    scene.tracking.turnOn(session, DEFAULT, [], () => {})
    session.tracking?.begin()
    session.tracking?.remember('k')
    scene.tracking.turnOff(session)
  }
  assert.ok(scene.tracking.items < 5, `${scene.tracking.items} clients`)
})

test.run()
