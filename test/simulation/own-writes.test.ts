/**
 * A search that accepts replicas sees every kind of write that was made through its member. Writes
 * to other keys do not send it to the primaries.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../src/cache/cache.ts'
import { AckMode, ExpiryMode, Op, type Operation, type PipelinedUnit } from '../../src/cache/operation.ts'
import { RECENT_WRITES } from '../../src/cache/options.ts'
import { CallKind } from '../../src/generated/peer.ts'
import { randomBelow } from '../../src/lib/random.ts'
import { slotOf } from '../../src/model/slot.ts'
import { tagList } from '../../src/model/tags.ts'
import type { Instance } from '../support/cluster.ts'
import { deleteOf, operationOf, setOf } from '../support/operations.ts'
import { rounds } from '../support/rounds.ts'
import { Scene } from '../support/scene.ts'

const test = suite('simulation: own writes in searches')

const MAX_STALE_MS = 1000
const TAGS = [Buffer.from('tag')]
const ignore = (): void => {}

/** `old` exists. `near` is a new key in the same slot, and `far` one that is usually in another. */
type Keys = Readonly<Record<'old' | 'near' | 'far', string>>
type Write = (cache: Cache, keys: Keys, done: () => void) => void

/** With a unit, a transaction or script travels in a batch. */
function unitOf(key: string): PipelinedUnit {
  return { slot: slotOf(Buffer.from(key)), bytes: 1, writes: true, ack: AckMode.Local, account: {}, batch: 0 }
}

/** Runs a script that declares `keys`, and sets `written`. */
function script(cache: Cache, keys: readonly string[], written: string, done: () => void, unit?: PipelinedUnit): void {
  cache.atomically(
    {
      ...{ keys: keys.map((key) => Buffer.from(key)), stores: true, ack: AckMode.Local, requester: null, origin: '' },
      run: (execute) => void execute(setOf(written, 'new')),
      encode: () => Buffer.from(written),
      onResult: ignore,
      done,
    },
    unit,
  )
}

const both = (old: string, added: string): Operation[] => [deleteOf(old), setOf(added, 'new')]

const WRITES: Readonly<Record<string, Write>> = {
  set: (cache, { near }, done) => cache.execute(setOf(near, 'new'), done),
  delete: (cache, { old }, done) => cache.execute(deleteOf(old), done),
  append: (cache, { old }, done) => cache.execute(operationOf(Op.Append, old, '+'), done),
  expire: (cache, { old }, done) => cache.execute(operationOf(Op.Expire, old).setExpiry(ExpiryMode.In, 60_000), done),
  'confirmed set': (cache, { old }, done) => cache.execute(setOf(old, 'new', { ack: AckMode.Replica }), done),
  rename: (cache, { old, near }, done) => cache.execute(operationOf(Op.Rename, old, near), done),
  'rename across slots': (cache, { old, far }, done) => cache.execute(operationOf(Op.Rename, old, far), done),
  transaction: (cache, { old, near }, done) => cache.transact(both(old, near), ignore, done),
  'transaction with a copy': (cache, { old, near }, done) =>
    cache.transact([operationOf(Op.Copy, old, near)], ignore, done),
  'pipelined transaction': (cache, { old, near }, done) => cache.transact(both(old, near), ignore, done, unitOf(old)),
  'transaction across slots': (cache, { old, far }, done) => cache.transact(both(old, far), ignore, done),
  'script with an undeclared key': (cache, { old, near }, done) => script(cache, [old], near, done),
  'pipelined script': (cache, { old, near }, done) => script(cache, [old], near, done, unitOf(old)),
  'script across slots': (cache, { old, far }, done) => script(cache, [old, far], far, done),
  flush: (cache, _keys, done) => cache.flush(done),
  'invalidated prefix': (cache, { old }, done) => cache.invalidate(Buffer.from(old), done),
  'invalidated tag': (cache, _keys, done) => cache.invalidate({ tags: TAGS }, done),
  'set before many others': (cache, { old, near }, done) => {
    const others = Array.from({ length: RECENT_WRITES }, (_, i) => setOf(`other${old}${i}x`, 'v'))
    cache.transact([setOf(near, 'new'), ...others], ignore, done)
  },
}

/** Three members with all copies. Their clients keep writing keys that no search matches. */
class BusyScene extends Scene {
  searchCalls = 0

  constructor(seed: number) {
    super({ nodes: 3, seed, replicas: 2 })
    for (const { node } of this.members) {
      node.cache.handleAtomic((key, _keys, execute) => {
        execute(setOf(key, 'new'))
        return key
      })
      const call = node.calls.call.bind(node.calls)
      node.calls.call = (...args) => {
        if (args[1] === CallKind.SCAN) this.searchCalls++
        call(...args)
      }
    }
    // A busy stream collects its writes, so the response to a write arrives before its copy.
    const write = (): void => {
      this.clock.after(this.random.next(), write)
      this.pick(this.members).node.cache.execute(setOf(`other${randomBelow(this.random, 100)}x`, 'v'), ignore)
    }
    write()
    this.clock.advance(200)
  }

  pick<T>(items: readonly T[]): T {
    return items[randomBelow(this.random, items.length)] as T
  }

  /** Starts a search. The returned function waits for the keys, values and expiry times. */
  search(cache: Cache, prefix: string, suffix: string, maxStaleMs: number): () => string[] {
    const query = { prefix: Buffer.from(prefix), suffix: Buffer.from(suffix), after: null, values: true, maxStaleMs }
    const scan = cache.scan(query)
    const pairs: string[] = []
    let isDone = false
    const next = (): void =>
      scan.next((error, page) => {
        if (error !== null) throw error
        for (const entry of page.entries) pairs.push(`${entry.keyBytes()}=${entry.valueBytes()} ${entry.expiresAtMs}`)
        isDone = page.done
        if (!isDone) next()
      })
    next()
    return () => {
      this.runUntil(() => isDone, 20_000, 'the search', 1)
      return pairs
    }
  }

  /** Searches for each key as soon as the write has ended, and compares that with the primaries. */
  check(name: string, write: Write, via: Instance, round: number): void {
    const keys = { old: `a{${round}}:${round}a`, near: `b{${round}}:${round}b`, far: `c${round}:${round}c` }
    const cache = via.node.cache.select(randomBelow(this.random, 2))
    cache.execute(setOf(keys.old, 'old').setTags(tagList(TAGS)), ignore)
    this.clock.advance(150)
    const queries = Object.values(keys).map((key) =>
      this.pick<[string, string]>([
        [key, ''],
        ['', key.slice(key.indexOf(':'))],
      ]),
    )
    let results: (() => string[])[] = []
    write(cache, keys, () => {
      results = queries.map((query) => this.search(cache, ...query, MAX_STALE_MS))
    })
    this.runUntil(() => results.length > 0, 20_000, name, 1)
    const found = results.map((result) => result())
    const expected = queries.map((query) => this.search(cache, ...query, 0)())
    assert.equal(found, expected, `${name} through ${via.name} in round ${round}`)
  }
}

for (let seed = 1; seed <= rounds(1, 8); seed++) {
  test(`a search sees each kind of write that was made through its member (seed ${seed})`, () => {
    const scene = new BusyScene(seed)
    let round = 0
    for (const [name, write] of Object.entries(WRITES))
      for (let i = 0; i < 6; i++) scene.check(name, write, scene.pick(scene.members), round++)
    scene.close()
  })

  test(`a search sees a write whose response was lost (seed ${seed})`, () => {
    const scene = new BusyScene(seed)
    const via = scene.pick(scene.members)
    const { calls } = via.node
    const call = calls.call.bind(calls)
    calls.call = (to, kind, body, timeoutMs, done, ...rest) => {
      const lose: typeof done = () => done('lost', null)
      call(to, kind, body, timeoutMs, Buffer.from(body).includes('lost') ? lose : done, ...rest)
    }
    const errors = new Set<string | undefined>()
    const append: Write = (cache, { old }, done) => {
      const operation = operationOf(Op.Append, old, 'lost')
      const ended = (error: { code: string } | null): void => {
        errors.add(error?.code)
        done()
      }
      if (scene.pick([true, false])) cache.execute(operation, (error, _) => ended(error))
      else cache.transact([operation], ignore, ended)
    }
    for (let round = 0; round < 20; round++) scene.check('append', append, via, round)
    assert.ok(errors.has('OUTCOME_UNKNOWN'))
    scene.close()
  })
}

test('writes that a search does not match leave it to the replicas', () => {
  const scene = new BusyScene(1)
  for (let i = 0; i < 30; i++) {
    const { cache } = scene.pick(scene.members).node
    scene.search(cache, 'key', '', MAX_STALE_MS)()
    scene.search(cache, '', '7', MAX_STALE_MS)()
    scene.clock.advance(7)
  }
  assert.is(scene.searchCalls, 0)
  scene.close()
})

test.run()
