/**
 * The calls of transactions over several slots (`locks/`). `peer.proto` describes each call, and
 * this file checks its messages and converts them from and to the types of the cache.
 */

import type { SpeculatedCommand } from '../../collections/index.ts'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { ByteReader, ByteWriter, NO_BYTES } from '../../lib/bytes.ts'
import { atMost, type Codec, codecOf, decode, encodeWithBulk, mapped, required, shortText } from '../../lib/protobuf.ts'
import { Delta } from '../../model/delta.ts'
import { decodeDelta, encodeDelta } from '../../model/delta-codec.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry, encodeEntry } from '../../model/entry-codec.ts'
import type { EventCode } from '../../model/key-event.ts'
import { NOTHING, stampFromProto } from '../../model/proto-values.ts'
import type { Version } from '../../model/version.ts'
import { call, decodeEntries, reply } from './call-codecs.ts'
import { errorCode } from './operation-messages.ts'

interface KeyVersion extends Version {
  readonly key: Buffer
}

function versionToProto(version: KeyVersion): proto.KeyVersion {
  return { key: version.key, stamp: version, writer: version.writer }
}

function versionFromProto({ key, stamp, writer }: proto.KeyVersion): KeyVersion {
  return { key, ...stampFromProto(stamp), writer: shortText(writer) }
}

function entryToBytes(entry: Entry): Buffer {
  const writer = new ByteWriter(64)
  encodeEntry(writer, entry)
  return writer.view()
}

const entryFromBytes = (bytes: Buffer): Entry => decodeEntry(new ByteReader(bytes), new Entry())
const checkedEvent = (event: number): EventCode => atMost(event, 255, 'an event') as EventCode

export interface Locked {
  readonly entries: readonly Entry[]
  /**
   * Large collections that stay at the primary: each entry without its value, and the value's size.
   */
  readonly remote: readonly { readonly entry: Entry; readonly bytes: number }[]
  readonly leases: readonly Entry[]
  /** The versions of watched keys that do not exist. */
  readonly missing: readonly KeyVersion[]
  /** The primary, or a replica of one of the slots, has no memory for a further value. */
  readonly isFull: boolean
  /** The primary refuses writes, because its volume is full or failing. */
  readonly isDiskFailing?: boolean | undefined
  /** The primary keeps commit records and writes commit marks. Version 0.8.0 does not. */
  readonly recovers?: boolean | undefined
}

const locked: Codec<Locked> = {
  encode: ({ entries, remote, leases, missing, ...flags }) => {
    const message = {
      entries: NO_BYTES,
      remote: remote.map(({ entry, bytes }) => ({ entry: entryToBytes(entry), valueBytes: bytes })),
      leases: leases.map(entryToBytes),
      missing: missing.map(versionToProto),
      ...flags,
    }
    const write = (writer: ByteWriter): void => {
      for (const entry of entries) encodeEntry(writer, entry)
    }
    return encodeWithBulk(proto.LockResponse, message, [write])
  },
  decode: (bytes) => {
    const { entries, remote, leases, missing, isFull, isDiskFailing, recovers } = decode(proto.LockResponse, bytes)
    return {
      entries: decodeEntries(entries),
      remote: remote.map(({ entry, valueBytes }) => ({ entry: entryFromBytes(entry), bytes: valueBytes })),
      leases: leases.map(entryFromBytes),
      missing: missing.map(versionFromProto),
      isFull,
      ...(isDiskFailing && { isDiskFailing }),
      ...(recovers && { recovers }),
    }
  },
}

export const LOCK = call(CallKind.LOCK, codecOf(proto.LockRequest), reply(locked))
export const EXTEND_LOCK = { ...LOCK, kind: CallKind.EXTEND_LOCK }

/**
 * Asks the primary to execute `commands` speculatively on a collection. The primary first replays
 * `earlier`, the transaction's previous writes to the collection. If `commands` is empty, asks for
 * the whole collection instead. The version fields hold the collection's version as `LOCK` returned
 * it.
 */
export interface SpeculationRequest extends KeyVersion {
  readonly earlier: readonly Buffer[]
  readonly commands: readonly Buffer[]
}

/**
 * The result of speculative execution on one collection. `value` is the whole collection, if that
 * was requested. Otherwise `speculated` has the results of the commands, possibly only of the first
 * few.
 */
export interface SpeculationResponse {
  readonly value: Buffer | null
  readonly speculated: readonly SpeculatedCommand[]
}

const speculations = mapped(
  proto.SpeculateRequest,
  ({ id, speculations }: { id: string; speculations: readonly SpeculationRequest[] }) => ({
    id,
    speculations: speculations.map((one) => ({ ...one, collection: versionToProto(one) })),
  }),
  ({ id, speculations }) => ({
    id,
    speculations: speculations.map(({ collection, earlier, commands }) => ({
      ...versionFromProto(required(collection, 'a collection')),
      earlier,
      commands,
    })),
  }),
)

function commandToProto(command: SpeculatedCommand): proto.SpeculatedCommand {
  return { ...command, error: command.error ?? undefined, effect: command.effect ?? undefined }
}

function commandFromProto({ error, event, effect, ...rest }: proto.SpeculatedCommand): SpeculatedCommand {
  return {
    ...rest,
    error: error === undefined ? null : errorCode(error),
    event: checkedEvent(event),
    effect: effect ?? null,
  }
}

const speculated: Codec<readonly SpeculationResponse[]> = {
  encode: (all) => {
    const results = all.map((one) => ({ hasValue: one.value !== null, commands: one.speculated.map(commandToProto) }))
    const values = all.flatMap(({ value }) => (value === null ? [] : [(writer: ByteWriter) => writer.raw(value)]))
    return encodeWithBulk(proto.SpeculateResponse, { results, values: [] }, values)
  },
  decode: (bytes) => {
    const { results, values } = decode(proto.SpeculateResponse, bytes)
    let next = 0
    return results.map(({ hasValue, commands }) => ({
      value: hasValue ? required(values[next++], 'a collection') : null,
      speculated: commands.map(commandFromProto),
    }))
  },
}

export const SPECULATE = call(CallKind.SPECULATE, speculations, reply(speculated))

/**
 * One write of a cross-slot transaction. If the write is a delta (a change to a collection),
 * `entry` is sent without its value.
 */
export interface LockedWrite {
  readonly entry: Entry
  readonly event: number
  readonly origin: string
  readonly delta: Delta | null
}

const commit: Codec<Omit<proto.UnlockRequest, 'writes' | 'entries'> & { readonly writes: readonly LockedWrite[] }> = {
  encode: ({ writes, ...fields }) => {
    const heads = writes.map(({ event, origin, delta }) => ({ event, origin, hasDelta: delta !== null }))
    const write = (writer: ByteWriter): void => {
      for (const { entry, delta } of writes) {
        encodeEntry(writer, entry)
        if (delta !== null) encodeDelta(writer, delta)
      }
    }
    return encodeWithBulk(proto.UnlockRequest, { ...fields, writes: heads, entries: NO_BYTES }, [write])
  },
  decode: (bytes) => {
    const { id, ack, ackMs, idleKeys, record, isDecided, writes: heads, entries } = decode(proto.UnlockRequest, bytes)
    const reader = new ByteReader(entries)
    const writes = heads.map(({ event, origin, hasDelta }) => ({
      entry: decodeEntry(reader, new Entry()),
      event: checkedEvent(event),
      origin: shortText(origin),
      delta: hasDelta ? decodeDelta(reader, new Delta()) : null,
    }))
    return { id, ack, ackMs, idleKeys, writes, ...(record && { record }), ...(isDecided && { isDecided }) }
  },
}

export const UNLOCK = call(CallKind.UNLOCK, commit, reply(NOTHING))

export const RECORD = call(CallKind.RECORD, codecOf(proto.CommitRecord), reply(NOTHING))
export const RECOVER = call(CallKind.RECOVER, codecOf(proto.RecoveryRequest), codecOf(proto.RecoveryResponse))
export const PROGRESS = call(CallKind.PROGRESS, codecOf(proto.ProgressRequest), codecOf(proto.ProgressResponse))
