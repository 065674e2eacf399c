/**
 * The record of this member itself. Only this class raises its incarnation.
 *
 * Every change of the member's metadata raises the incarnation, because
 * `(generation, processId, incarnation)` must identify the content of a record. The routing table
 * version can change many times a second, so a change of nothing but that version is published at
 * most once in `TABLE_VERSION_INTERVAL_MS`.
 */
import { NO_BYTES } from '../lib/bytes.ts'
import type { Address } from '../transport/transport.ts'
import type { MemberMeta } from './membership.ts'
import { TABLE_VERSION_INTERVAL_MS } from './options.ts'
import type { MemberRecord } from './record.ts'
import { encodeMeta } from './wire/record-codec.ts'

export interface OwnIdentity {
  /** The name of the member, at most 128 bytes. */
  readonly name: string
  /**
   * The generation tells the processes of one member apart, and must be higher than that of every
   * earlier process with this member name. Membership raises it if other members know a higher one.
   */
  readonly generation: number
  readonly address: Address
  readonly meta: MemberMeta
}

export class OwnRecord {
  record: MemberRecord
  /**
   * The latest metadata of this member. It is newer than the metadata in `record` while the
   * publication of a new routing table version is delayed by the rate limit.
   */
  #wanted: MemberMeta
  #publishedMs = Number.NEGATIVE_INFINITY

  constructor(identity: OwnIdentity, processId: number) {
    const metaBytes = encodeMeta(identity.meta)
    this.#wanted = identity.meta
    this.record = {
      ...identity,
      incarnation: 0,
      state: 'alive',
      processId,
      suspectedBy: '',
      confirmedGone: false,
      metaBytes,
      extra: NO_BYTES,
    }
  }

  /**
   * Gives this process a generation above `generation`, which belongs to another process with the
   * same member name.
   */
  raiseGeneration(generation: number): void {
    this.#become({ generation: generation + 1, incarnation: 0 })
  }

  /**
   * Refutes a claim that this member is suspect or dead, by taking an incarnation that is higher
   * than the claim's `incarnation`.
   */
  refute(incarnation: number): void {
    this.#become({ incarnation: Math.max(incarnation, this.record.incarnation) + 1 })
  }

  leave(): void {
    this.#become({ state: 'left', incarnation: this.record.incarnation + 1 })
  }

  /**
   * Changes the metadata that this member will publish next. If the encoded metadata would exceed
   * 512 bytes, throws a `RangeError` and changes nothing.
   */
  setMeta(change: Partial<MemberMeta>): void {
    const wanted = { ...this.#wanted, ...change }
    encodeMeta(wanted)
    this.#wanted = wanted
  }

  /**
   * Returns how many ms the changed metadata must wait before it may be published. 0 means that it
   * may be published now. Returns `undefined` if there is no unpublished change.
   */
  publishInMs(nowMs: number): number | undefined {
    if (encodeMeta(this.#wanted).equals(this.record.metaBytes)) return undefined
    const sameElse = encodeMeta({ ...this.#wanted, tableVersion: this.record.meta.tableVersion }).equals(
      this.record.metaBytes,
    )
    return sameElse ? Math.max(0, this.#publishedMs + TABLE_VERSION_INTERVAL_MS - nowMs) : 0
  }

  publish(nowMs: number): void {
    this.#publishedMs = nowMs
    const meta = this.#wanted
    const state = meta.withdrawn ? 'dead' : 'alive'
    this.#become({ state, meta, metaBytes: encodeMeta(meta), incarnation: this.record.incarnation + 1 })
  }

  #become(change: Partial<MemberRecord>): void {
    this.record = { ...this.record, ...change }
  }
}
