import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Entry } from '../../../src/model/entry.ts'
import { EVENT_NEW_KEY, EventCode, type KeyEvent } from '../../../src/model/key-event.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { storedKey } from '../../../src/model/stored-key.ts'
import { ChangeStream } from '../../../src/replication/core/change-stream.ts'
import type { SlotOwner } from '../../../src/replication/core/slot-table.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { entry } from '../fakes.ts'

const test = suite('change stream')

/** This member, and `other`, which owns a slot. */
class Scene {
  readonly clock = new FakeClock()
  owners: SlotOwner[] = [{ name: 'other', generation: 1, slots: SlotSet.of([5]) }]
  readonly table = { owners: () => this.owners, ownerVersion: 0 }
  /** `other` confirms its changes up to now with each tick. */
  confirms = true
  #confirmedMs = Number.NEGATIVE_INFINITY
  readonly changes = new ChangeStream({
    self: () => ({ name: 'me', generation: 1 }),
    clock: this.clock,
    table: this.table,
    changesUntilMs: () => this.#confirmedMs,
    acknowledge: () => {},
  })
  readonly events: string[] = []

  /** Returns the function that ends the reports. */
  listen(): () => void {
    return this.changes.observe(
      {
        changed: (key, database, event) => this.events.push(`${database} ${key} ${describe(event)}`),
        invalidated: (prefix, database) => this.events.push(`${database} ${prefix}* invalidated`),
        reset: () => this.events.push('reset'),
      },
      () => this.events.push('ready'),
    )
  }

  receive(key: string, event: number): void {
    this.changes.received(Buffer.from(key), 0, key.length, event, '')
  }

  /** Advances the time, and returns the events since the last call. */
  pass(ms: number): string[] {
    for (let i = 0; i < ms; i += 50) {
      this.clock.advance(50)
      if (this.confirms) this.#confirmedMs = this.clock.now()
      this.changes.tick(this.clock.now())
    }
    this.clock.advance(1)
    return this.events.splice(0)
  }
}

function describe({ cause, notifications, isNew }: KeyEvent): string {
  return [cause, ...notifications.map(({ flag, name }) => `${flag}:${name}`), isNew ? 'new' : ''].join(' ').trim()
}

test('a listener begins when all owners report their changes', () => {
  const scene = new Scene()
  scene.listen()
  assert.ok(scene.changes.observes)
  scene.receive('early', EventCode.Set)
  assert.equal(scene.events, [])
  assert.equal(scene.pass(50), ['ready'])
  scene.receive('k', EventCode.Set)
  assert.equal(scene.pass(1000), ['0 k set $:set'])
  scene.listen()
  assert.equal(scene.events, ['ready'], 'the second one begins at once')
})

test('a change is reported here and to each observer, with its database and event', () => {
  const scene = new Scene()
  scene.owners = []
  const sent: string[] = []
  assert.not(scene.changes.isObserved)
  scene.changes.setObservers([
    { writeChange: (changed: Entry | null, event) => sent.push(`${changed?.keyBytes()} ${event}`) },
  ])
  assert.ok(scene.changes.isObserved)
  scene.changes.report(entry('a', 'v', 1), EventCode.Append)
  scene.listen()
  const second = entry('', 'v', 1).setKey(storedKey(3, Buffer.from('b')))
  scene.changes.report(second, EventCode.SetWithExpiry + EVENT_NEW_KEY)
  const internal = entry('', 'v', 1).setKey(Buffer.from([0, 20, 0x62]))
  scene.changes.report(internal, EventCode.Set)
  assert.equal(sent.slice(0, 1), [`a ${EventCode.Append}`])
  assert.is(sent.length, 3)
  assert.equal(scene.events, ['ready', '3 b set $:set g:expire new'])
})

test('a silent owner causes a reset once a second, and another one when it responds again', () => {
  const scene = new Scene()
  scene.listen()
  assert.equal(scene.pass(5000), ['ready'])
  scene.confirms = false
  assert.equal(scene.pass(950), [])
  assert.equal(scene.pass(50), ['reset'])
  assert.equal(scene.pass(3000), ['reset', 'reset', 'reset'])
  scene.confirms = true
  assert.equal(scene.pass(50), ['reset'])
  assert.equal(scene.pass(5000), [])
})

test('a listener does not wait for a silent owner for more than a second', () => {
  const scene = new Scene()
  scene.confirms = false
  scene.listen()
  assert.equal(scene.pass(950), [])
  assert.equal(scene.pass(50), ['ready'])
  assert.equal(scene.pass(1000), ['reset'])
})

test('an invalidated prefix is reported with its database, here and to each observer', () => {
  const scene = new Scene()
  scene.listen()
  scene.pass(50)
  const sent: string[] = []
  scene.changes.setObservers([
    { writeChange: (changed: Entry | null, event) => sent.push(`${changed?.keyBytes()} ${event}`) },
  ])
  const prefix = storedKey(2, Buffer.from('user:'))
  scene.changes.reportInvalidation({ scope: 'prefix', prefix, ms: 1, counter: 0 })
  assert.equal(sent, [`${prefix} ${EventCode.Invalidated}`])
  scene.changes.received(prefix, 0, prefix.length, EventCode.Invalidated, '')
  assert.equal(scene.pass(50), ['2 user:* invalidated', '2 user:* invalidated'])
})

test('an owner change, a flush or a gap causes a reset', () => {
  const scene = new Scene()
  scene.listen()
  scene.pass(50)
  scene.table.ownerVersion++
  assert.equal(scene.pass(200), ['reset'])
  for (let database = 0; database < 16; database++)
    scene.changes.reportInvalidation({ scope: 'database', database, ms: 1, counter: 0 })
  assert.equal(scene.pass(200), ['reset'], 'once in a turn')
  scene.receive('', 0)
  assert.equal(scene.pass(200), ['reset'])
})

test('the observation ends some time after the last listener', () => {
  const scene = new Scene()
  const stop = scene.listen()
  scene.pass(50)
  stop()
  assert.not(scene.changes.isObserved)
  scene.pass(9900)
  assert.ok(scene.changes.observes)
  scene.pass(200)
  assert.not(scene.changes.observes)
  scene.listen()
  assert.equal(scene.events, [], 'the listener waits for the owners again')
  assert.equal(scene.pass(50), ['ready'])
})

test.run()
