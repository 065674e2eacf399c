/**
 * Measures how many times per second one thread can find the preferred primary of a key, compared
 * with the package `hashring`, which computes the points of the ring.
 */
import HashRing from 'hashring'
import { slotOf } from '../src/model/slot.ts'
import { ClusterView } from '../src/placement/index.ts'
import { ratioText, type Section, thousands } from './report.ts'
import { median, type Plan, spreadOf } from './rounds.ts'

const KEYS = 100_000
const LOOKUPS = 20_000_000
const RIVAL_LOOKUPS = 1_000_000
const QUICK_SHARE = 20
const SIZES = [3, 50]

export function measurePlacement({ quick, rounds }: Plan): Section {
  const rows = SIZES.map((count) => {
    const names = Array.from({ length: count }, (_, i) => `jackdaw-${i}`)
    const present = names.map((name) => ({ name, generation: 1, leaving: false }))
    const { ring } = new ClusterView({ ringNames: names, present, confirmedGone: [], replicas: 1 })
    const rival = new HashRing(names)
    const keys = Array.from({ length: KEYS }, (_, i) => `user:${i}:name`)
    const bytes = keys.map((key) => Buffer.from(key))
    const share = quick ? QUICK_SHARE : 1
    const own: number[] = []
    const others: number[] = []
    for (let round = 0; round <= rounds; round++) {
      const ownRate = rate(LOOKUPS / share, (i) => {
        const key = bytes[i % KEYS] as Buffer
        return ring.at(slotOf(key, 0, key.length), 0)
      })
      const rivalRate = rate(RIVAL_LOOKUPS / share, (i) => rival.get(keys[i % KEYS] as string))
      // The first round only compiles the code.
      if (round > 0) {
        own.push(ownRate)
        others.push(rivalRate)
      }
    }
    const ratios = spreadOf(own.map((perSecond, i) => perSecond / (others[i] as number)))
    return [String(count), `${(median(own) / 1e6).toFixed(1)} M`, thousands(median(others)), ratioText(ratios)]
  })
  return {
    title: 'Placement: look-ups',
    text: `From the bytes of a key to the name of its preferred primary: ${KEYS.toLocaleString('en')} keys of about 15 bytes, one thread, medians of ${rounds} rounds. \`hashring\` looks up each key on its own ring.`,
    head: ['members', 'look-ups per second', 'hashring', 'ratio'],
    rows,
    notes: [],
  }
}

/** Returns look-ups per second. The result is used, so that the compiler cannot remove the call. */
function rate(count: number, lookUp: (i: number) => string): number {
  let length = 0
  const startedMs = performance.now()
  for (let i = 0; i < count; i++) length += lookUp(i).length
  const seconds = (performance.now() - startedMs) / 1_000
  if (length === 0) throw new Error('nothing was found')
  return count / seconds
}
