/**
 * Copy server: the primary's side of requests that execute on working copies of their entries
 * (`holder/copies-group.ts`).
 *
 * The holder locks keys (`lock-table.ts`), gets their entries, and releases the lock with the
 * entries that it has written. The primary applies these as one atomic unit, without a memory
 * check, because the holder has checked all primaries.
 *
 * Large collections are not sent. The primary executes commands on them speculatively, and the
 * holder sends their changes as deltas. A script gets values beyond `MAX_LOCKED_BYTES` only on
 * demand, because it often just deletes them.
 */

import { MAX_COLLECTION_BYTES, SpeculativeRunner } from '../../../collections/index.ts'
import type { ValueOf } from '../../../lib/protobuf.ts'
import { budget } from '../../../model/command-budget.ts'
import { ALL_PARTS } from '../../../model/commit-marks.ts'
import { Entry, isCollection } from '../../../model/entry.ts'
import { CacheError } from '../../../model/errors.ts'
import { slotOf } from '../../../model/slot.ts'
import { leaseKey } from '../../../model/stored-key.ts'
import { compareVersions, type Version } from '../../../model/version.ts'
import type { Context } from '../../context.ts'
import { unchangedError } from '../../execute/executor.ts'
import type { Write, WriteGate } from '../../execute/write-gate.ts'
import type { AckMode } from '../../operation.ts'
import { MAX_COPIED_COLLECTION_BYTES, MAX_LOCKED_BYTES, MAX_LOCKED_KEYS, MAX_WRITTEN_BYTES } from '../../options.ts'
import type { Reply } from '../../remote/call-codecs.ts'
import {
  EXTEND_LOCK,
  LOCK,
  type Locked,
  type LockedWrite,
  SPECULATE,
  type SpeculationResponse,
  UNLOCK,
} from '../../remote/lock-calls.ts'
import type { OwnCalls } from '../own-calls.ts'
import type { CommitRecords } from './commit-records.ts'
import type { Lock, LockedSlots, LockTable } from './lock-table.ts'
import { claimOf, noClaim } from './locked-keys.ts'
import type { LockedWrites } from './locked-writes.ts'

type LockCall = ValueOf<typeof LOCK.request>
type LockResponse = ValueOf<typeof LOCK.response>

type Unlock = ValueOf<typeof UNLOCK.request>

export class CopyServer {
  readonly #context: Context
  readonly #commands = new SpeculativeRunner()
  readonly #found = new Entry()
  readonly #locks: LockTable
  readonly #writes: LockedWrites
  readonly #gate: WriteGate
  readonly #records: CommitRecords

  constructor(
    context: Context,
    calls: OwnCalls,
    locks: LockTable,
    writes: LockedWrites,
    records: CommitRecords,
    gate: WriteGate,
  ) {
    this.#records = records
    this.#context = context
    this.#locks = locks
    this.#writes = writes
    this.#gate = gate
    this.#commands.collection.mayGrow = (more, bytes) => context.store.mayGrow(more, bytes, context.hybrid.physicalMs())
    // The entries may have writes that the replicas lack, which a failover would take back.
    calls.handle(
      LOCK,
      (request, respond) => this.#lock(request, respond),
      () => true,
    )
    calls.handle(
      EXTEND_LOCK,
      (request, respond) => this.#extend(request, respond),
      () => true,
    )
    calls.handle(SPECULATE, (request, respond) => respond(this.#speculate(request)))
    calls.handle(
      UNLOCK,
      (request, respond) => this.#unlock(request, respond),
      () => true,
    )
  }

  #lock(
    { id, waitMs, ack, keys, isReadOnly, takesRemoteStrings }: LockCall,
    respond: (reply: LockResponse) => void,
  ): void {
    if (keys.length > MAX_LOCKED_KEYS) {
      respond('refused')
      return
    }
    const slots = [...new Set(keys.map((key) => slotOf(key)))]
    const claim = claimOf(!isReadOnly, keys)
    const write = isReadOnly
      ? null
      : { slots, bytes: 0, ack: ack as AckMode, claim: () => claim, changedKeys: () => keys }
    const locked = (lock: Lock | 'refused' | CacheError): void =>
      respond(lock === 'refused' || lock instanceof CacheError ? lock : this.#entriesOf(lock, keys, takesRemoteStrings))
    this.#locks.acquire({ id, slots, ...claim, waitMs, write, respond: locked })
  }

  /** Like `#lock`, for further keys of a holder that has a lock here. Refused if it has none. */
  #extend(request: LockCall, respond: (reply: LockResponse) => void): void {
    if (this.#locks.renew(request.id) === undefined) respond('refused')
    else this.#lock(request, respond)
  }

  /** Returns working copies of the keys. If they are too large, releases the lock instead. */
  #entriesOf(lock: LockedSlots, keys: readonly Buffer[], takesRemoteStrings: boolean = false): Locked | CacheError {
    const { hybrid, limits, ownership, store } = this.#context
    // The locked entries are returned in a single message. So their size is also capped by
    // `MAX_WRITTEN_BYTES`, the limit for the single message that carries the commit.
    const maxBytes = Math.min(MAX_LOCKED_BYTES + 2 * limits.maxValueBytes, MAX_WRITTEN_BYTES)
    const isFull = this.#locks.isFull(lock)
    const found = new Entry()
    const remote: Locked['remote'][number][] = []
    let bytes = 0
    const copyOf = (key: Buffer): Entry[] => {
      if (!store.peek(key, 0, key.length, found)) return []
      const valueBytes = found.valueEnd - found.valueStart
      const isBulk = takesRemoteStrings && bytes > MAX_LOCKED_BYTES && valueBytes > 0
      if (isBulk || (isCollection(found.kind) && valueBytes > MAX_COPIED_COLLECTION_BYTES)) {
        remote.push({ entry: found.copy(false).copyTags(found), bytes: valueBytes })
        return []
      }
      bytes += found.bytes
      return bytes > maxBytes ? [] : [found.copy()]
    }
    const entries = keys.flatMap(copyOf)
    // The holder reads copies, so eviction would otherwise take a hot key for an idle one.
    for (const key of keys) store.touch(key, 0, key.length, hybrid.physicalMs())
    // Send the stampede leases of the keys too, because the transaction's writes check and end
    // these leases.
    const leases = keys.flatMap((key) => (store.mayHaveLeases(slotOf(key)) ? copyOf(leaseKey(key)) : []))
    const missing = keys.flatMap((key) => {
      const version = store.missing.versionOf(key, ownership.term(slotOf(key)))
      return version === null ? [] : [{ key, ...version }]
    })
    const isDiskFailing = this.#gate.refuses
    if (bytes <= maxBytes) return { entries, remote, leases, missing, isFull, isDiskFailing, recovers: true }
    this.#locks.release(lock.id)
    return tooLarge('entries', maxBytes)
  }

  /** Executes a transaction's commands speculatively on locked collections. */
  #speculate({ id, speculations }: ValueOf<typeof SPECULATE.request>): ValueOf<typeof SPECULATE.response> {
    const lock = this.#locks.renew(id)
    if (lock === undefined) return 'refused'
    const isFull = speculations.length > 0 && this.#locks.isFull(lock)
    this.#commands.nowMs = this.#context.hybrid.physicalMs()
    const responses: SpeculationResponse[] = []
    let leftBytes = MAX_LOCKED_BYTES
    return budget.share(() => {
      for (const { key, earlier, commands, ...version } of speculations) {
        if (leftBytes <= 0) break
        const found = commands.length === 0 ? this.#entryOf(key, version) : this.#collectionOf(key, version)
        if (found === null) return 'refused'
        if (commands.length === 0) {
          const value = found.valueBytes()
          leftBytes -= value.length
          lock.fetchedBytes += value.length
          if (lock.fetchedBytes > MAX_COLLECTION_BYTES) return tooLarge('values', MAX_COLLECTION_BYTES)
          responses.push({ value: Buffer.from(value), speculated: [] })
          continue
        }
        const speculated = this.#commands.runAll(found, earlier, commands, { isFull, maxResultBytes: leftBytes })
        for (const { results } of speculated) leftBytes -= results.length
        responses.push({ value: null, speculated })
      }
      return responses
    })
  }

  /**
   * Returns the stored entry if it still has this version, else `null`. It may be gone,
   * because a lock prevents neither eviction nor invalidation.
   */
  #entryOf(key: Buffer, version: Version): Entry | null {
    const found = this.#found
    const isSame = this.#context.store.peek(key, 0, key.length, found) && compareVersions(found, version) === 0
    return isSame && found.valueEnd > found.valueStart ? found : null
  }

  #collectionOf(key: Buffer, version: Version): Entry | null {
    const found = this.#entryOf(key, version)
    return found !== null && isCollection(found.kind) ? found : null
  }

  /**
   * Whether the writes include deltas for a collection that no longer exists here, for example
   * after an eviction. A missing collection is ignored if the writes would delete it or leave it
   * expired anyway.
   */
  #lacksCollection(writes: readonly LockedWrite[]): boolean {
    const nowMs = this.#context.hybrid.physicalMs()
    const deltas = writes.filter(({ delta }) => delta !== null)
    return [...Map.groupBy(deltas, ({ entry }) => entry.keyBytes().toString('latin1')).values()].some((ofKey) => {
      const [{ entry, delta }] = ofKey as [LockedWrite]
      return ofKey.at(-1)?.entry.isLive(nowMs) && this.#collectionOf(entry.keyBytes(), delta as Version) === null
    })
  }

  #write({ entry, event, origin, delta }: LockedWrite, slot: number): ReturnType<Context['ownership']['write']> {
    entry.event = event
    entry.origin = origin
    this.#context.hybrid.observe(entry)
    if (delta === null) return this.#context.ownership.write(entry, slot)
    // An earlier write of this transaction may have evicted the collection.
    const found = this.#collectionOf(entry.keyBytes(), delta)
    this.#context.store.beforeEdit(entry, slot)
    if (found === null || !this.#commands.follow(delta, found, entry)) return 'stale'
    return this.#context.ownership.write(entry, slot, undefined, delta)
  }

  /** Applies a transaction's writes and releases its lock. */
  #unlock(request: Unlock, respond: (reply: Reply<void>) => void): void {
    const { clock } = this.#context
    const { id, ack, ackMs, writes, idleKeys, record, isDecided } = request
    if (writes.length + idleKeys.length === 0) {
      const isHeld = this.#locks.renew(id) !== undefined
      this.#locks.release(id)
      respond(isHeld ? undefined : 'refused')
      return
    }
    const sinceMs = clock.now()
    this.#locks.whenWritable(id, writeOfCommit(request), (lock) => {
      if (lock === null || (!isDecided && this.#lacksCollection(writes)) || (record && !this.#records.accept(record))) {
        if (record === undefined) this.#locks.release(id)
        respond('refused')
        return
      }
      let error: CacheError | null = null
      const confirm = this.#writes.run(ack as AckMode, (written) => {
        error = this.apply(request, lock, written)
      })
      this.#locks.release(id)
      if (error !== null) respond(error)
      else confirm(Math.max(0, ackMs - (clock.now() - sinceMs)), (failure) => respond(failure ?? undefined))
    })
  }

  /** Applies the writes to locked slots as one atomic unit, and adds their slots to `written`. */
  apply(
    { writes, idleKeys }: Pick<Unlock, 'writes' | 'idleKeys'>,
    lock: LockedSlots,
    written: Set<number>,
  ): CacheError | null {
    const { ownership, store } = this.#context
    let isFull = false
    store.unit.run('admitted', () => {
      for (const key of idleKeys) if (lock.slots.has(slotOf(key))) ownership.logWrite(key, 0, key.length, slotOf(key))
      for (const write of writes) {
        const slot = slotOf(write.entry.key, write.entry.keyStart, write.entry.keyEnd)
        if (!lock.slots.has(slot)) continue
        if (this.#write(write, slot) === 'full') isFull = true
        else written.add(slot)
      }
      this.#writes.mark(lock, ALL_PARTS, lock.slots)
    })
    if (!isFull) return null
    if (written.size === 0) return unchangedError('OUT_OF_MEMORY')
    return new CacheError('OUTCOME_UNKNOWN', 'the memory limit is reached: some keys were not written')
  }
}

/** Only the largest entry counts, so a commit of small entries never waits with its locks held. */
function writeOfCommit({ ack, writes }: Unlock): Write | null {
  if (writes.length === 0) return null
  const sizeOf = ({ entry, delta }: LockedWrite): number => entry.bytes + (delta === null ? 0 : delta.end - delta.start)
  return {
    slots: writes.map(({ entry }) => slotOf(entry.key, entry.keyStart, entry.keyEnd)),
    bytes: writes.reduce((most, write) => Math.max(most, sizeOf(write)), 0),
    ack: ack as AckMode,
    changedKeys: () => writes.filter(({ delta }) => delta !== null).map(({ entry }) => entry.keyBytes()),
    claim: noClaim,
    isCommit: true,
  }
}

/** Advice for the error message if a transaction's values are too large to copy between members. */
export const LARGE_VALUES = 'Give keys with large values the same hash tag'

export function tooLarge(what: string, limitBytes: number): CacheError {
  return new CacheError(
    'MESSAGE_TOO_LARGE',
    `the ${what} of the transaction are over the limit of ${limitBytes} bytes. ${LARGE_VALUES}`,
  )
}
