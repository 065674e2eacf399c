/**
 * Beside locks: runs a script although other keys of its slot are locked.
 *
 * A script may use any key of its slot, and its writes cannot be taken back. So it runs on working
 * copies, which are made as it uses its keys. If it has met neither a locked key nor a large
 * collection, its writes are applied in the same call. Otherwise they are dropped, and the script
 * waits until its slot is free.
 */
import { CacheError } from '../../../model/errors.ts'
import { slotOf } from '../../../model/slot.ts'
import type { Context } from '../../context.ts'
import type { RunBesideLocks } from '../../remote/atomic-requests.ts'
import { LockedEntries, LockedRunner } from '../holder/locked-entries.ts'
import type { CopyServer } from './copy-server.ts'
import { claimOf, type LockedKeys } from './locked-keys.ts'

export function besideLocks(context: Context, lockedKeys: LockedKeys, copies: CopyServer): RunBesideLocks {
  return (slot, writes, run) => {
    const lock = { id: '', slots: new Set([slot]) }
    const entries = new LockedEntries(context.store)
    entries.beginRound(context.hybrid.physicalMs())
    entries.fetch = (key) => {
      if (slotOf(key) !== slot || lockedKeys.conflicts(claimOf(writes, [key]), lock.slots)) return null
      const found = copies.entriesOf(lock, [key])
      return found instanceof CacheError || found.remote.length > 0 ? null : found
    }
    run(new LockedRunner(entries, context, true))
    const { unlockedKeys, hasTooManyKeys, needsMissingMemory, isDiskFailing, written, idleKeys } = entries
    if (unlockedKeys.size > 0 || hasTooManyKeys || needsMissingMemory || isDiskFailing) return null
    return () => copies.apply({ writes: written, idleKeys }, lock, new Set())
  }
}
