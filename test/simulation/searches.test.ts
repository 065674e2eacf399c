/**
 * Searches agree with a model while slots move and members restart, at the primaries and at fresh
 * copies. A member with fresh copies of all slots asks no other member.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ScanQuery } from '../../src/cache/cache.ts'
import { MOVING_MS } from '../../src/cache/options.ts'
import { SCAN } from '../../src/cache/remote/call-table.ts'
import { CallKind } from '../../src/generated/peer.ts'
import { NO_BYTES } from '../../src/lib/bytes.ts'
import { randomBelow } from '../../src/lib/random.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Instance, set } from '../support/cluster.ts'
import { rounds } from '../support/rounds.ts'
import { keysOf, Scene } from '../support/scene.ts'

const test = suite('simulation: searches')

const KEYS = keysOf('k', 600).sort()
const MAX_STALE_MS = 1000
const ALL: ScanQuery = { prefix: NO_BYTES, suffix: NO_BYTES, after: null, values: true, maxStaleMs: MAX_STALE_MS }

/** Reads all pages, with a pause between them. A search that fails never calls `done`. */
function search({ clock, node }: Instance, query: ScanQuery, pauseMs: number, done: (keys: string[]) => void): void {
  const scan = node.cache.scan(query)
  const keys: string[] = []
  const next = (): void =>
    scan.next((error, page) => {
      if (error !== null) return
      for (const entry of page.entries) keys.push(entry.keyBytes().toString())
      if (page.done) done(keys)
      else clock.after(pauseMs, next)
    })
  next()
}

class SearchScene extends Scene {
  readonly first = this.instance('jackdaw-0')
  #calls = 0

  constructor(replicas: number, seed: number = 1, hasIndex: boolean = true) {
    super({ nodes: 3, seed, replicas })
    this.setAll(this.first, KEYS, 'v'.repeat(100))
    this.clock.advance(500)
    const { calls, store } = this.first.node
    // The store itself has an index, but tells the scans, which have a `limit`, that it has none.
    const prepare = store.prepareSearch.bind(store)
    store.prepareSearch = (query, ...rest) => (hasIndex || !('limit' in query)) && prepare(query, ...rest)
    const call = calls.call.bind(calls)
    calls.call = (...args) => {
      if (args[1] === CallKind.SCAN) this.#calls++
      call(...args)
    }
    // An idle replica asks its primary for a heartbeat only when a read needs one.
    this.source()
    this.clock.advance(100)
  }

  /** Searches at the first member, which must find `expected`. Returns who has answered. */
  source(query: Partial<ScanQuery> = {}, expected: readonly string[] = KEYS): 'copies' | 'primaries' {
    let found: string[] | undefined
    this.#calls = 0
    search(this.first, { ...ALL, ...query }, 0, (keys) => {
      found = keys
    })
    this.runUntil(() => found !== undefined, 20_000, 'the search', 1)
    assert.equal(found, expected)
    return this.#calls === 0 ? 'copies' : 'primaries'
  }
}

test('a member with fresh copies of all slots answers alone, with or without an index', () => {
  for (const hasIndex of [true, false]) {
    const scene = new SearchScene(2, 1, hasIndex)
    assert.equal([scene.source(), scene.source({ maxStaleMs: 0 })], ['copies', 'primaries'])
    scene.close()
  }
})

test('a member that lacks some copies asks the primaries', () => {
  const scene = new SearchScene(1)
  assert.is(scene.source(), 'primaries')
  scene.close()
})

test('a member with a stale copy asks the primaries', () => {
  const scene = new SearchScene(2)
  const other = scene.instance('jackdaw-1')
  const added = keysOf('new', 20).filter((key) => other.node.isPrimary(slotOf(Buffer.from(key))))
  assert.is(scene.source(), 'copies')
  scene.network.blockStreams(other.host, scene.first.host)
  scene.setAll(other, added, 'v')
  scene.clock.advance(MAX_STALE_MS + 1)
  assert.is(scene.source({}, [...KEYS, ...added].sort()), 'primaries')
  scene.close()
})

test('a search ends although no routing table stays current, as during a long series of transfers', () => {
  const scene = new SearchScene(1)
  let version = 1000
  for (const { node } of scene.members)
    Object.defineProperty(node.internals.replication, 'primaryVersion', { get: () => version++ })
  scene.stop('jackdaw-1', () => {})
  while (scene.members.length === 3) {
    scene.source({ maxStaleMs: 0 })
    scene.clock.advance(scene.instances.get('jackdaw-1')?.node.primaryKeys ? 0 : 500)
  }
  scene.close()
})

test('during a series of transfers, a search does not begin with a plan, which members would refuse', () => {
  const scene = new SearchScene(1)
  const { calls } = scene.first.node
  const call = calls.call.bind(calls)
  const asked = { byPlan: 0, bySlot: 0 }
  calls.call = (to, kind, body, ...rest) => {
    if (kind === CallKind.SCAN) asked[SCAN.request.decode(Buffer.from(body)).query.slots ? 'bySlot' : 'byPlan']++
    call(to, kind, body, ...rest)
  }
  scene.clock.advance(2 * MOVING_MS)
  scene.source({ maxStaleMs: 0 })
  assert.is(asked.bySlot, 0)
  scene.stop('jackdaw-1', () => {})
  while (asked.bySlot === 0) scene.source({ maxStaleMs: 0 })
  const { byPlan } = asked
  scene.source({ maxStaleMs: 0 })
  assert.is(asked.byPlan, byPlan)
  scene.close()
})

for (let seed = 1; seed <= rounds(2, 12); seed++) {
  test(`random searches find each key once during a rolling update (seed ${seed})`, () => {
    const scene = new SearchScene(1 + (seed % 2), seed)
    const { clock, random } = scene
    const written = new Map(KEYS.map((key) => [key, { atMs: -MAX_STALE_MS, via: scene.first }]))
    const wrong: string[] = []
    let [begun, ended, isRolled] = [0, 0, false]
    const check = (via: Instance, key: string): void => {
      const [prefix, suffix] = [key.slice(0, randomBelow(random, 3)), key.slice(key.length - randomBelow(random, 2))]
      const matches = (one: string): boolean => one.startsWith(prefix) && one.endsWith(suffix)
      const maxStaleMs = randomBelow(random, 3) * (MAX_STALE_MS / 2)
      const due = [...written].filter(
        ([one, write]) => matches(one) && (write.via === via || write.atMs <= clock.now() - maxStaleMs),
      )
      const query = { prefix: Buffer.from(prefix), suffix: Buffer.from(suffix), limit: 1 + randomBelow(random, 40) }
      begun++
      search(via, { ...ALL, ...query, maxStaleMs }, random.next() * 100, (keys) => {
        const found = new Set(keys)
        ended++
        if (!keys.every((one, i) => matches(one) && (keys[i - 1] ?? '') < one)) wrong.push(`unordered: ${keys}`)
        for (const [one] of due) if (!found.has(one)) wrong.push(`${via.name} lacks ${one} at ${clock.now()}`)
      })
    }
    const write = (): void => {
      clock.after(50, write)
      const ready = scene.members.filter(({ accepting, node }) => accepting && node.ready().ok)
      const via = ready[randomBelow(random, ready.length)] as Instance
      // The second write of a stream waits for its next message, so the replica lacks it at first.
      const tag = `k${randomBelow(random, 10)}{${written.size}}`
      for (const i of [0, 1]) {
        const key = `${tag}${i}`
        via.clock.after(i, () =>
          set(via, key, 'v', (error) => {
            if (error === null) written.set(key, { atMs: clock.now(), via })
            if (i === 1) check(via, key)
          }),
        )
      }
    }
    write()
    scene.roll(() => {
      isRolled = true
    })
    scene.runUntil(() => isRolled, 120_000, 'the update', 100)
    assert.equal(wrong.slice(0, 3), [])
    assert.ok(ended > 0.95 * begun, `${ended} of ${begun} searches have ended`)
    scene.close()
  })
}

test.run()
