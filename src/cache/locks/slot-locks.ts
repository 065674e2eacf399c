/**
 * Slot locks: the part of a primary in transactions over several slots (`cross-slot.ts`).
 *
 * Another member locks slots, gets the entries of its keys, and releases the locks with the entries
 * that it has written. All of them are applied in one turn of the event loop, so the replicas
 * receive them as one message. A locked slot executes no other request, and is not transferred.
 * Requests and further locks for it wait. A lock ends after `LOCK_MS` at the latest, and its owner
 * can no longer write.
 */

import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import type { Timer } from '../../lib/clock.ts'
import { Entry } from '../../lib/entry.ts'
import { decodeEntry, encodeEntry } from '../../lib/entry-codec.ts'
import { EVENT_SET } from '../../lib/key-event.ts'
import { slotOf } from '../../lib/slot.ts'
import { leaseKey } from '../../lib/stored-key.ts'
import type { Context } from '../context.ts'
import { ACK_ALL, ACK_LOCAL, type AckMode } from '../operation.ts'
import { ANSWER_DONE, ANSWER_REFUSED, encodeError } from '../remote/operation-messages.ts'

/**
 * Call: locks slots and returns the entries of keys.
 *
 *     call     u48 number | u32 ms to wait | u8 acknowledgement | u32 n | n x (u32 length | key)
 *     answer   u8 0 | n x (u8 exists | entry), or u8 2 if the caller must find the primaries again,
 *              or u8 3 and an error
 */
export const KIND_LOCK = 32
/**
 * Call: writes entries and releases the locks.
 *
 *     call     u48 number | u8 acknowledgement | u32 ms to wait for it | u32 n | n x entry
 *              | n x (u8 event | text origin)
 *     answer   u8 0, or u8 2 if the locks have ended and nothing was written, or u8 3 and an error
 */
export const KIND_UNLOCK = 33

/** Other requests for the slots wait at most this long if the member that locked them is gone. */
export const LOCK_MS = 1000
/** Limit for the keys of one transaction. */
export const MAX_LOCKED_KEYS = 10_000
/**
 * Limit for the entries of one transaction, which wait in the memory of the member that runs it.
 */
const MAX_LOCKED_BYTES = 8 * 1024 * 1024
/**
 * Lock requests wait at most this long. Higher: after a crash of the member that sent them, their
 * slots are locked for longer.
 */
export const MAX_WAIT_MS = 2000
/** Limit for lock requests that wait. */
const MAX_WAITING = 1000
/** Interval of attempts if no lock ends. */
const RETRY_MS = 20
/** Fetches of single keys end within this time. */
const FETCH_MS = 1000

type Respond = (answer: Buffer) => void

interface LockRequest {
  readonly id: string
  readonly keys: readonly Buffer[]
  readonly slots: ReadonlySet<number>
  readonly ack: AckMode
  readonly deadlineMs: number
  readonly respond: Respond
}

interface Lock {
  readonly slots: ReadonlySet<number>
  timer: Timer
}

export class SlotLocks {
  readonly #context: Context
  /** By member and number. */
  readonly #locks = new Map<string, Lock>()
  readonly #onUnlocked: () => void
  #waiting: LockRequest[] = []
  #retrying = false

  /** `onUnlocked`: requests for the slots may be executed again. */
  constructor(context: Context, onUnlocked: () => void) {
    this.#context = context
    this.#onUnlocked = onUnlocked
    for (const kind of [KIND_LOCK, KIND_UNLOCK]) {
      context.calls.handle(kind, (from, body, respond) => {
        if (respond !== null) this.serve(from.name, kind, Buffer.from(body), respond)
      })
    }
  }

  /** Serves a call of a member, which may be this one. The body must stay unchanged. */
  serve(from: string, kind: number, body: Buffer, respond: Respond): void {
    const reader = new ByteReader(body)
    const id = `${from} ${reader.u48()}`
    if (kind === KIND_LOCK) this.#lock(id, reader, respond)
    else this.#unlock(id, reader, respond)
  }

  #lock(id: string, reader: ByteReader, respond: Respond): void {
    const deadlineMs = this.#context.clock.now() + Math.min(reader.u32(), MAX_WAIT_MS)
    const ack = readAck(reader)
    const count = Math.min(reader.u32(), MAX_LOCKED_KEYS)
    const keys = Array.from({ length: count }, () => reader.block())
    const slots = new Set(keys.map((key) => slotOf(key, 0, key.length)))
    const request: LockRequest = { id, keys, slots, ack, deadlineMs, respond }
    if (this.#waiting.length >= MAX_WAITING) respond(Buffer.of(ANSWER_REFUSED))
    else if (!this.#try(request)) this.#wait(request)
  }

  /** Returns false if the request has to wait. */
  #try(request: LockRequest): boolean {
    const { id, slots, respond } = request
    const ownership = this.#context.authority
    let waits = false
    for (const slot of slots) {
      const admission = ownership.admission(slot)
      if (admission === 'wait') waits = true
      else if (admission === 'forward') {
        respond(Buffer.of(ANSWER_REFUSED))
        return true
      }
    }
    if (waits) return false
    if (request.ack !== ACK_LOCAL && [...slots].some((slot) => !ownership.hasReplica(slot))) {
      respond(encodeError('NO_REPLICAS', 'no replica of a key can be reached: nothing was written'))
      return true
    }
    // After a failover, other copies may have newer entries.
    const incomplete = [...slots].filter((slot) => ownership.admission(slot) === 'fetch')
    ownership.lockSlots(slots)
    const { clock } = this.#context
    const lock: Lock = { slots, timer: clock.after(FETCH_MS + LOCK_MS, () => this.#release(id)) }
    this.#locks.set(id, lock)
    this.#fetch(request, incomplete, () => {
      if (this.#locks.get(id) !== lock) {
        respond(Buffer.of(ANSWER_REFUSED))
        return
      }
      lock.timer.cancel()
      lock.timer = clock.after(LOCK_MS, () => this.#release(id))
      this.#answer(request)
    })
    return true
  }

  #fetch({ keys }: LockRequest, incomplete: readonly number[], done: () => void): void {
    let open = incomplete.length
    if (open === 0) done()
    for (const slot of incomplete) {
      const own = keys.filter((key) => slotOf(key, 0, key.length) === slot)
      this.#context.authority.fetchKeys(own, slot, () => {
        if (--open === 0) done()
      })
    }
  }

  #answer({ id, keys, respond }: LockRequest): void {
    const writer = new ByteWriter(256).u8(ANSWER_DONE)
    const found = new Entry()
    for (const key of keys) {
      const exists = this.#context.store.peek(key, 0, key.length, found)
      writer.u8(exists ? 1 : 0)
      if (exists) encodeEntry(writer, found)
      if (writer.length <= MAX_LOCKED_BYTES) continue
      this.#release(id)
      respond(encodeError('MESSAGE_TOO_LARGE', `the entries of the transaction are over the limit of ${MAX_LOCKED_BYTES} bytes`))
      return
    }
    // Writes of the transaction check and end the leases of their keys.
    const { store } = this.#context
    for (const lease of keys.filter((key) => store.mayHaveLeases(slotOf(key))).map(leaseKey))
      if (store.peek(lease, 0, lease.length, found)) encodeEntry(writer, found)
    respond(writer.toBuffer())
  }

  #unlock(id: string, reader: ByteReader, respond: Respond): void {
    const ack = readAck(reader)
    const timeoutMs = reader.u32()
    // Each key can have a lease.
    const count = Math.min(reader.u32(), 2 * MAX_LOCKED_KEYS)
    const entries = Array.from({ length: count }, () => decodeEntry(reader, new Entry()))
    // The previous release sends no events.
    for (const entry of entries) {
      entry.event = reader.remaining > 0 ? reader.u8() : EVENT_SET
      entry.origin = reader.remaining > 0 ? reader.text() : ''
    }
    const lock = this.#locks.get(id)
    const ownership = this.#context.authority
    const isValid = lock !== undefined && !ownership.fenced && [...lock.slots].every((slot) => ownership.isPrimary(slot))
    if (!isValid) {
      this.#release(id)
      respond(Buffer.of(ANSWER_REFUSED))
      return
    }
    const written = new Set<number>()
    let full = false
    for (const entry of entries) {
      const slot = slotOf(entry.key, entry.keyStart, entry.keyEnd)
      if (!lock.slots.has(slot)) continue
      this.#context.hybrid.observe(entry)
      if (ownership.write(entry, slot) === 'full') full = true
      else written.add(slot)
    }
    this.#release(id)
    if (full && written.size > 0) respond(encodeError('OUTCOME_UNKNOWN', 'the memory limit is reached: some keys were not written'))
    else if (full) respond(encodeError('OUT_OF_MEMORY', 'the memory limit is reached and nothing may be evicted'))
    else if (ack === ACK_LOCAL) respond(Buffer.of(ANSWER_DONE))
    else this.#confirm(written, ack, timeoutMs, respond)
  }

  #confirm(slots: ReadonlySet<number>, ack: AckMode, timeoutMs: number, respond: Respond): void {
    let open = slots.size
    let all = true
    if (open === 0) respond(Buffer.of(ANSWER_DONE))
    for (const slot of slots) {
      this.#context.authority.waitForAck(slot, ack === ACK_ALL, timeoutMs, (confirmed) => {
        all &&= confirmed
        if (--open > 0) return
        respond(all ? Buffer.of(ANSWER_DONE) : encodeError('NOT_CONFIRMED', 'written, but the replicas did not acknowledge it in time'))
      })
    }
  }

  #release(id: string): void {
    const lock = this.#locks.get(id)
    if (lock === undefined) return
    lock.timer.cancel()
    this.#locks.delete(id)
    this.#context.authority.unlockSlots(lock.slots)
    this.#onUnlocked()
    this.#retry()
  }

  #wait(request: LockRequest): void {
    this.#waiting.push(request)
    if (this.#retrying) return
    this.#retrying = true
    this.#context.clock.after(RETRY_MS, () => {
      this.#retrying = false
      this.#retry()
    })
  }

  #retry(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const request of waiting) {
      if (this.#context.clock.now() >= request.deadlineMs) request.respond(Buffer.of(ANSWER_REFUSED))
      else if (!this.#try(request)) this.#wait(request)
    }
  }
}

function readAck(reader: ByteReader): AckMode {
  const ack = reader.u8()
  return ack > ACK_ALL ? ACK_ALL : (ack as AckMode)
}
