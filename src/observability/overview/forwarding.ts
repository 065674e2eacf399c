/** Forwarding: the share of requests that were sent on to another member, and how to lower it. */
import { FIGURES, type Sample, STEP_MS } from './history.ts'
import type { Forwarding } from './overview-types.ts'

const PERIOD_MS = 60_000
/**
 * The console shows advice on how to forward fewer requests only if at least this share of the
 * requests is forwarded.
 */
const HINT_SHARE = 0.2

export interface ForwardingInput {
  /** The recent samples of all members. */
  readonly samples: readonly Sample[]
  readonly nowMs: number
  readonly members: number
  /** The options `replicas` and `maxStaleMs` of this member. */
  readonly replicas: number
  readonly maxStaleMs: number
  readonly isSharded: boolean
  /** The Kubernetes Service that leads to the primary, if there is one. */
  readonly primaryService: string | null
}

/**
 * Computes which share of the last minute's requests was forwarded to another member. Returns
 * `null` if there were no requests.
 */
export function forwardingOf(input: ForwardingInput): Forwarding | null {
  const recent = input.samples.filter(([step]) => step * STEP_MS > input.nowMs - PERIOD_MS)
  const sum = (figure: (typeof FIGURES)[number]): number =>
    recent.reduce((total, sample) => total + (sample[FIGURES.indexOf(figure) + 1] ?? 0), 0)
  const all = sum('local') + sum('forwarded')
  if (all === 0) return null
  const share = sum('forwarded') / all
  return {
    share,
    crossZoneShare: sum('crossZone') / all,
    hint: share < HINT_SHARE ? null : `A forwarded request costs several times as much CPU. ${adviceOf(input)}`,
  }
}

function adviceOf({ maxStaleMs, replicas, members, isSharded, primaryService }: ForwardingInput): string {
  if (!isSharded)
    return `Connect clients to the primary${primaryService === null ? '' : `: use the Service ${primaryService}`}.`
  if (maxStaleMs === 0) return 'If slightly stale reads are acceptable, set maxStaleMs, so that replicas answer them.'
  if (replicas + 1 < members)
    return 'If all keys fit into each member, keep a copy on each: replicas=all, or copies=all in the chart.'
  return 'Writes need the primary. The Node.js client and Redis Cluster clients send them there directly.'
}
