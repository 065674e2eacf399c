/**
 * Rank: keeps a push that wakes a worker from overtaking the writes that describe its job.
 *
 * In a pipeline, a command waits for the earlier writes of a lower rank, whatever their slots. So
 * pushes wait for other writes but not for each other, and nothing else waits at all.
 */
import { type CodeOf, codes } from '../../lib/codes.ts'

export const Rank = codes('Rank', {
  None: 0,
  Write: 1,
  /** A transaction with both. It waits like a push, and a push waits for it. */
  WriteAndPush: 2,
  Push: 3,
})
export type Rank = CodeOf<typeof Rank>

const PUSHES: ReadonlySet<string> = new Set(['LPUSH', 'RPUSH', 'XADD'])
const SCRIPTS: ReadonlySet<string> = new Set(['EVAL', 'EVALSHA'])

export function rankOf(name: string, writes: boolean): Rank {
  if (PUSHES.has(name)) return Rank.Push
  return writes || SCRIPTS.has(name) ? Rank.Write : Rank.None
}
