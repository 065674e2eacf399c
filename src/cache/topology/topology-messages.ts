/** Messages between members for cluster reports. Fields after the last known one are ignored. */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import type { MemberStats, ReplicaStats } from './topology.ts'

/** Call: the statistics of the receiver. */
export const KIND_MEMBER_STATS = 40
/** Call: the receiver leaves permanently. */
export const KIND_DECOMMISSION = 41

/** Call: when and why the receiver has removed a key. The response is JSON. */
export const KIND_DEPARTURE = 42

const MAX_LAG_MS = 0xffffffff

export function encodeMemberStats(figures: MemberStats): Buffer {
  const { ready, primarySlots, completeSlots, entries, bytes, maxBytes, digest, followers } = figures
  const writer = new ByteWriter(256)
    .u8(ready ? 1 : 0)
    .u16(primarySlots)
    .u16(completeSlots)
    .u48(entries)
    .u48(bytes)
    .u48(maxBytes)
    .raw(Buffer.from(digest, 'hex'))
    .u16(followers.length)
  for (const { name, lagMs, backlogBytes, incompleteSlots } of followers) {
    writer
      .text(name)
      .u32(Math.min(Math.round(lagMs), MAX_LAG_MS))
      .u48(backlogBytes)
      .u16(incompleteSlots)
  }
  return writer.toBuffer()
}

/** Throws `MalformedError`. */
export function decodeMemberStats(body: Buffer): MemberStats {
  const reader = new ByteReader(body)
  return {
    ready: reader.u8() === 1,
    primarySlots: reader.u16(),
    completeSlots: reader.u16(),
    entries: reader.u48(),
    bytes: reader.u48(),
    maxBytes: reader.u48(),
    digest: Buffer.from(reader.raw(8)).toString('hex'),
    followers: readReplicas(reader),
  }
}

function readReplicas(reader: ByteReader): ReplicaStats[] {
  const count = reader.u16()
  const replicas: ReplicaStats[] = []
  for (let i = 0; i < count; i++) {
    replicas.push({ name: reader.text(), lagMs: reader.u32(), backlogBytes: reader.u48(), incompleteSlots: reader.u16() })
  }
  return replicas
}
