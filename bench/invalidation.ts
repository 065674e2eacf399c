/**
 * The cost of an invalidation by prefix or by tag for a member, in CPU time and without network.
 * `invalidation-cluster.ts` measures what clients of three members see.
 *
 * `node bench/invalidation.ts [--entries 10000000] [--tags]`: keys of about 20 bytes, values of 20.
 * One of ten entries begins with the prefix that is invalidated. With `--tags`, each entry has its
 * prefix as a tag. Reads are measured in turns: without rules, with 100 rules for other entries,
 * and while the entries are being removed. The removal runs in the steps of `Maintenance`, which
 * also leaves half of the time for requests.
 */

import { parseArgs } from 'node:util'
import { SeededRandom } from '../src/lib/random.ts'
import { Entry } from '../src/model/entry.ts'
import { hashTag, tagList } from '../src/model/tags.ts'
import { createStore, type Store } from '../src/store/index.ts'
import { printTable } from './report.ts'

const START_MS = 1_767_225_600_000
const READS = 200_000
const ROUNDS = 9
/** As in `Maintenance`. */
const SLICE_MS = 2
const STEPS = 50

const { values: options } = parseArgs({
  options: { entries: { type: 'string', default: '10000000' }, tags: { type: 'boolean', default: false } },
})
const entries = Number(options.entries)
const random = new SeededRandom(1)
const into = new Entry()

/** CPU time of this thread in ms. */
function spentMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

function keyOf(i: number): Buffer {
  return Buffer.from(i % 10 === 0 ? `user:42:${i}` : `cart:${i % 97}:${i}`)
}

function filled(): Store {
  const store = createStore(
    { maxMemoryBytes: entries * 250 + 2 ** 26, evictionPolicy: 'noeviction', tombstoneMs: 900_000 },
    random,
  )
  const entry = new Entry().setValue(Buffer.alloc(20, 'v'))
  for (let i = 0; i < entries; i++) {
    const key = keyOf(i)
    if (options.tags) entry.setTags(tagList([key.subarray(0, key.lastIndexOf(':') + 1)]))
    store.apply(entry.setKey(key).setVersion(START_MS, 0, 'a'), START_MS)
  }
  return store
}

function invalidate(store: Store, name: string): void {
  const stamp = { ms: START_MS + 1, counter: 0 }
  if (options.tags) store.invalidateTags([{ hash: hashTag(0, Buffer.from(name)), ...stamp }], START_MS)
  else store.invalidate({ scope: 'prefix', prefix: Buffer.from(name), ...stamp }, START_MS)
}

/** Reads random keys that are not invalidated. Returns ns for each. */
function read(store: Store): number {
  const keys = Array.from({ length: READS }, () => keyOf(10 * Math.floor((random.next() * entries) / 10) + 1))
  const begunMs = spentMs()
  for (const key of keys) store.get(key, 0, key.length, START_MS, into)
  return ((spentMs() - begunMs) * 1e6) / READS
}

function median(figures: readonly number[]): number {
  return figures.toSorted((a, b) => a - b)[figures.length >> 1] as number
}

const plain = filled()
const ruled = entries > 2_000_000 ? plain : filled()
const without: number[] = []
const withRules: number[] = []
read(plain)
if (ruled === plain) for (let i = 0; i < ROUNDS; i++) without.push(read(plain))
for (let i = 0; i < 100; i++) invalidate(ruled, `other:${i}:`)
while (ruled.sweep(START_MS, STEPS, () => true));
for (let i = 0; i < ROUNDS; i++) {
  if (ruled !== plain) without.push(read(plain))
  withRules.push(read(ruled))
}

const begunMs = spentMs()
invalidate(ruled, 'user:42:')
const hiddenMs = spentMs() - begunMs
const during: number[] = []
let longestMs = 0
let removalMs = 0
for (let more = true, slice = 0; more; slice++) {
  const sliceMs = spentMs()
  while (more && spentMs() - sliceMs < SLICE_MS) more = ruled.sweep(START_MS, STEPS, () => true)
  longestMs = Math.max(longestMs, spentMs() - sliceMs)
  removalMs += spentMs() - sliceMs
  if (slice % 50 === 0 && during.length < ROUNDS) during.push(read(ruled))
}
printTable({
  'GET without rules, ns': Math.round(median(without)),
  'GET with 100 rules, ns': Math.round(median(withRules)),
  'GET during the removal, ns': Math.round(median(during)),
  'keys removed': entries - ruled.stats().entries,
  'until they are invisible, ms': Number(hiddenMs.toFixed(2)),
  'CPU time to remove them, ms': Math.round(removalMs),
  'longest step, ms': Number(longestMs.toFixed(1)),
})
