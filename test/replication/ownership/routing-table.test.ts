/**
 * Routing table broadcast: a table that gossip announces is fetched, through a relay if necessary,
 * until it arrives or the process of its owner ends.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MalformedError } from '../../../src/lib/bytes.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import type { Context } from '../../../src/replication/core/context.ts'
import { encodeTable } from '../../../src/replication/core/messages.ts'
import { TABLE_FETCH_AFTER_MS } from '../../../src/replication/options.ts'
import { RoutingTableBroadcast } from '../../../src/replication/ownership/routing-table.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { FakeNetwork, newStore, newTable, peer, term } from '../fakes.ts'

const test = suite('routing table broadcast')

const SECOND_MS = 1000
const OTHER = peer('other')

type Slots = Readonly<Record<'primary' | 'complete', readonly number[]>>
const PRIMARY: Slots = { primary: [7], complete: [] }

class Scene {
  readonly clock = new FakeClock()
  readonly broadcast: RoutingTableBroadcast
  /** The times of the requests for the table. */
  readonly requestedMs: number[] = []
  /** The version in the response. `null`: no response. */
  version: number | null = null
  present = true
  isMalformed = false
  slots: Slots = PRIMARY

  constructor() {
    const context = {
      clock: this.clock,
      store: newStore(),
      // There is no direct link to the other member.
      calls: new FakeNetwork(this.clock).join(peer('me')),
      relayedCalls: {
        call: (
          _name: string,
          _kind: number,
          _body: Buffer,
          _timeoutMs: number,
          done: (failure: string | null, body: Buffer | null) => void,
        ) => {
          this.requestedMs.push(this.clock.now())
          const { version } = this
          this.clock.after(1, () => {
            // `Calls` reports a failure after a response that could not be read.
            if (this.isMalformed)
              assert.throws(
                () => done(null, Buffer.of(0)),
                (error: Error) => error instanceof MalformedError,
              )
            if (version === null) done('lost', null)
            else done(null, tableOf(version, this.slots))
          })
        },
      },
      routesChangedSoon: () => {},
      tablePublished: () => {},
      table: newTable(),
      members: { isGone: () => !this.present },
      view: () =>
        new ClusterView({
          ringNames: [],
          present: this.present ? [{ ...OTHER, leaving: false }] : [],
          confirmedGone: [],
          replicas: 1,
        }),
    }
    this.broadcast = new RoutingTableBroadcast(
      context as unknown as Context,
      { onOwnerHeard: () => {} },
      { onLateRule: () => {} },
    )
  }

  get knownVersion(): number | undefined {
    return this.broadcast.of(OTHER.name, OTHER.generation)?.version
  }
}

function tableOf(version: number, { primary, complete }: Slots = PRIMARY): Buffer {
  return encodeTable({
    version,
    primaryVersion: version,
    rules: [],
    complete: SlotSet.of(complete),
    primaries: new Map(primary.map((slot) => [term(OTHER.name, 5), SlotSet.of([slot])])),
  })
}

test('a table is requested through a relay until it arrives', () => {
  const scene = new Scene()
  scene.broadcast.onVersionAnnounced(OTHER, 3)
  scene.clock.advance(3 * SECOND_MS)
  assert.is(scene.requestedMs.length, 3)
  assert.is(scene.knownVersion, undefined)
  scene.version = 3
  scene.clock.advance(10 * SECOND_MS)
  assert.is(scene.knownVersion, 3)
  assert.is(scene.requestedMs.length, 4)
})

test('a table that arrives while its member counts as dead is read again after a refutation', () => {
  const scene = new Scene()
  scene.version = 3
  scene.broadcast.onVersionAnnounced(OTHER, 3)
  scene.clock.advance(TABLE_FETCH_AFTER_MS)
  scene.present = false
  scene.clock.advance(SECOND_MS)
  scene.present = true
  scene.broadcast.onVersionAnnounced(OTHER, 3)
  scene.clock.advance(SECOND_MS)
  assert.equal([scene.requestedMs.length, scene.knownVersion], [2, 3])
})

test('a table is requested once a second, however often it is announced', () => {
  const scene = new Scene()
  for (let version = 3; version < 53; version++) {
    scene.broadcast.onVersionAnnounced(OTHER, version)
    scene.clock.advance(SECOND_MS / 10)
  }
  assert.ok(scene.requestedMs.length <= 6, `${scene.requestedMs}`)
  scene.version = 52
  scene.clock.advance(2 * SECOND_MS)
  assert.is(scene.knownVersion, 52)
})

test('the next version is requested immediately if the previous one has arrived', () => {
  const scene = new Scene()
  for (let version = 3; version < 8; version++) {
    scene.version = version
    scene.broadcast.onVersionAnnounced(OTHER, version)
    scene.clock.advance(SECOND_MS / 5)
    assert.is(scene.knownVersion, version)
  }
})

test('a version that is announced while an older table is in flight is requested afterwards', () => {
  const scene = new Scene()
  scene.version = 3
  scene.broadcast.onVersionAnnounced(OTHER, 3)
  scene.clock.advance(100)
  scene.version = 4
  scene.broadcast.onVersionAnnounced(OTHER, 4)
  scene.clock.advance(200)
  assert.is(scene.knownVersion, 4)
  assert.is(scene.requestedMs.length, 2)
})

test('a malformed table is requested again once a second', () => {
  const scene = new Scene()
  scene.isMalformed = true
  scene.broadcast.onVersionAnnounced(OTHER, 3)
  scene.clock.advance(5 * SECOND_MS)
  assert.is(scene.requestedMs.length, 5)
})

test('the table of a process that has ended is not requested', () => {
  const scene = new Scene()
  scene.broadcast.onVersionAnnounced(OTHER, 3)
  scene.clock.advance(SECOND_MS)
  const requests = scene.requestedMs.length
  scene.present = false
  scene.clock.advance(10 * SECOND_MS)
  assert.is(scene.requestedMs.length, requests)
})

test('a peer has slots if it is a primary or has a complete copy', () => {
  const hasSlots = (slots: Slots): boolean => {
    const scene = Object.assign(new Scene(), { slots, version: 3 })
    scene.broadcast.onVersionAnnounced(OTHER, 3)
    scene.clock.advance(3 * SECOND_MS)
    return scene.broadcast.hasPeerWithSlots
  }
  assert.equal([PRIMARY, { primary: [], complete: [7] }, { primary: [], complete: [] }].map(hasSlots), [
    true,
    true,
    false,
  ])
})

test.run()
