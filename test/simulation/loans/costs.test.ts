/** What loans save, and what they cost writers, the memory and eviction. */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { loanBytesOf, MAX_LOAN_BYTES, MAX_LOANS_PER_SLOT, SLOW_PENALTY_MS } from '../../../src/cache/loans/options.ts'
import { keysOf, partOf } from '../../support/scene.ts'
import { LoanScene, statsOf } from './scene.ts'

const test = suite('simulation: costs of loans')

const MIB = 2 ** 20

test('a hot key needs a hop only to renew the read lease, and an idle borrower sends nothing', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} v`])
  for (let i = 0; i < 1000; i++) {
    scene.loan(scene.tag)
    scene.clock.advance(5)
  }
  const { borrowedReadsTotal, forwardedReadsTotal, getsTotal, hitsTotal } = statsOf(scene.borrower)
  assert.ok(forwardedReadsTotal < 60, `${forwardedReadsTotal} hops`)
  assert.equal([borrowedReadsTotal + forwardedReadsTotal, getsTotal, hitsTotal], [1000, 1000, 1000])
  scene.clock.advance(250)
  assert.is(scene.loan(scene.tag), undefined)
})

test('a store, a cache that does not evict every key, and large values have no loans', () => {
  for (const [node, bytes] of [
    [{ partition: 'refuse' }, 1],
    [{ evictionPolicy: 'noeviction' }, 1],
    [{}, MAX_LOAN_BYTES],
  ] as const) {
    const scene = new LoanScene({ node })
    scene.say(scene.primary, [`SET ${scene.tag} ${'v'.repeat(bytes)}`])
    assert.not(scene.tryToBorrow(scene.tag), JSON.stringify(node))
  }
})

test('a frozen borrower delays the writes of its keys once, and no write of another key', () => {
  const scene = new LoanScene()
  const [one, two, other] = keysOf(scene.tag, 3) as [string, string, string]
  scene.say(scene.primary, [`MSET ${one} 1 ${two} 1`])
  scene.borrow(one)
  scene.borrow(two)
  scene.borrower.clock.pause()
  const waiting = scene.begin(scene.third, [`SET ${one} 2`])
  scene.clock.advance(20)
  const others = [[`SET ${other} 2`], [`MSET ${other} 2 ${scene.far} 2`], [`GET ${one}`]]
  for (const commands of others) assert.ok(scene.time(scene.third, commands) < 30, String(commands))
  assert.equal(waiting, [])
  scene.runUntil(() => waiting.length > 0, 200, 'the write', 1)
  assert.ok(scene.time(scene.third, [`SET ${two} 2`]) < 10)
})

test('a borrower that confirms a recall slowly gets nothing for a while', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} 1`])
  scene.borrow(scene.tag)
  scene.borrower.clock.pause()
  scene.clock.after(150, () => scene.borrower.clock.resume())
  scene.say(scene.primary, [`SET ${scene.tag} 2`])
  assert.not(scene.tryToBorrow(scene.tag, SLOW_PENALTY_MS / 2))
  assert.ok(scene.tryToBorrow(scene.tag, SLOW_PENALTY_MS))
})

test('a write that has waited is not overtaken by a new loan of its key', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} 1`])
  scene.borrow(scene.tag)
  scene.third.clock.after(0.1, () => scene.third.clock.pause())
  const replies = scene.begin(scene.third, [`SET ${scene.tag} 2`])
  scene.runUntil(() => scene.loan(scene.tag) === undefined, 50, 'the recall', 0.1)
  assert.not(scene.tryToBorrow(scene.tag, 200))
  scene.third.clock.resume()
  scene.runUntil(() => replies.length > 0, 20, 'the write', 1)
  assert.is(statsOf(scene.primary).recallsTotal, 1)
})

test('if keys are written as often as they are read, borrowing stops', () => {
  const scene = new LoanScene()
  const keys = keysOf('k', 3000).filter((key) => partOf(scene.primary, key) === 'primary')
  scene.setAll(scene.primary, keys, 'v')
  for (const key of keys) {
    for (let i = 0; i < 2; i++) scene.read(scene.borrower, [key])
    scene.say(scene.primary, [`SET ${key} w`])
  }
  const { recallsTotal } = statsOf(scene.primary)
  assert.ok(recallsTotal > 0 && recallsTotal < keys.length / 20, `${recallsTotal} recalls for ${keys.length} writes`)
})

test('loans count against the memory limit, and have a limit of their own', () => {
  const scene = new LoanScene({ node: { maxMemoryBytes: 8 * MIB } })
  const keys = keysOf('k', 1000).filter((key) => partOf(scene.borrower, key) !== 'primary')
  scene.setAll(scene.primary, keys, 'v'.repeat(1000))
  scene.clock.advance(1000)
  const { store } = scene.borrower.node.internals
  const before = store.stats().bytes
  let most = 0
  for (const key of keys) {
    assert.ok(scene.tryToBorrow(key), key)
    const { loanBytes } = statsOf(scene.borrower)
    assert.ok(store.stats().bytes - before >= loanBytes)
    most = Math.max(most, loanBytes)
  }
  assert.ok(most > loanBytesOf(8 * MIB) / 2 && most <= loanBytesOf(8 * MIB), `${most} bytes`)
  assert.ok(statsOf(scene.primary).loanBytes > 0)
})

test('the marks of cold keys make room for a new hot key', () => {
  const scene = new LoanScene()
  const keys = keysOf(scene.tag, MAX_LOANS_PER_SLOT + 1)
  scene.setAll(scene.primary, keys, 'v')
  for (const key of keys) assert.ok(scene.tryToBorrow(key), key)
})

test('a change of the eviction policy frees the borrowed values', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} v`])
  scene.borrow(scene.tag)
  scene.borrower.node.setEvictionPolicy('noeviction')
  assert.equal([scene.loan(scene.tag), statsOf(scene.borrower).loanBytes], [undefined, 0])
})

test('a key that is only read at its borrower is not evicted', () => {
  const scene = new LoanScene({ node: { maxMemoryBytes: 4 * MIB, evictionPolicy: 'allkeys-lru' } })
  const other = `${scene.tag}other`
  scene.say(scene.primary, [`MSET ${scene.tag} hot ${other} v`])
  scene.borrow(scene.tag)
  for (const key of keysOf('k', 3000)) {
    scene.say(scene.primary, [`SET ${key} ${'v'.repeat(5000)}`])
    // The reads that renew the lease are of another key.
    scene.tryToBorrow(other, 100)
    assert.is(scene.loan(scene.tag), 'hot', key)
    scene.clock.advance(10)
  }
  assert.ok(scene.primary.node.internals.store.stats().evictedTotal > 300)
})

test.run()
