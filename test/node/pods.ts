/** Lists of pods in a short notation, for tables of cases. */
import type { Candidate, DiscoverySnapshot } from '../../src/discovery/index.ts'

/**
 * Each word describes one pod, whose name and UID are its ordinal. `none` is a missing pod. Other
 * words may contain `ready`, `deleted`, `pending`, and `old` for an earlier revision.
 */
export function snapshotOf(pods: string, wanted: number = pods.split(' ').length): DiscoverySnapshot {
  const candidates = pods.split(' ').flatMap((word, i): Candidate[] => {
    const pod = {
      ...{ name: `${i}`, uid: `${i}`, address: null, revision: word.includes('old') ? 'old' : 'new' },
      ...{ isStopped: word.includes('pending'), stopping: word.includes('deleted') },
      ...(word.includes('deleted') && { graceMs: 100_000 }),
      ...(word.includes('ready') && { isReady: true as const }),
    }
    return word === 'none' ? [] : [pod]
  })
  return { candidates, wanted: Array.from({ length: wanted }, (_, i) => `${i}`), revision: 'new', isLoaded: true }
}
