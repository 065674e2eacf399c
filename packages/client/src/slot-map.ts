/**
 * Slot map: the member that serves each key, as the command CLUSTER OWNERS reports it. The slot of
 * a key is its CRC16/XMODEM modulo 16,384. If the key has a non-empty hash tag, the part between
 * the first `{` and the next `}`, only that tag is hashed (Redis Cluster specification, "Key
 * distribution model").
 */
import { type Address, addressOf } from './address.ts'
import { arrayOf, bytesOf } from './reply-shape.ts'
import type { Reply } from './resp.ts'

export interface Member {
  /** The `run_id` of the member's process, which changes with each start. */
  readonly runId: string
  /**
   * The address of the member's port for Redis Cluster clients. That port redirects requests for
   * keys of other members.
   */
  readonly address: Address
  /** False if the cluster has declared the member dead. */
  readonly online: boolean
}

export interface SlotMap {
  /** The members by `runId`. */
  readonly members: ReadonlyMap<string, Member>
  ownerOf(key: string | Uint8Array): Member | undefined
}

const SLOT_COUNT = 16_384
const POLYNOMIAL = 0x1021
const CRC_TABLE = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8
  for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ POLYNOMIAL
  return crc
})

/**
 * Parses the reply of CLUSTER OWNERS. Returns `null` if the cluster has fewer than two members, or
 * if a member has turned its port for cluster clients off.
 */
export function readSlotMap(reply: Reply | undefined): SlotMap | null {
  const [owners, described] = arrayOf(reply)
  const members = arrayOf(described).map((member): Member => {
    const [runId, host, port, health] = arrayOf(member)
    return { runId: String(runId), address: addressOf(String(host), Number(port)), online: String(health) === 'online' }
  })
  if (members.length < 2 || members.some(({ address, online }) => online && address.port === 0)) return null
  const places = bytesOf(owners)
  return {
    members: new Map(members.map((member) => [member.runId, member])),
    // Each slot has one byte: the position of its primary in `members` plus 1, or 0 if it has no
    // primary.
    ownerOf: (key) => members[(places[slotOf(key)] ?? 0) - 1],
  }
}

export function slotOf(key: string | Uint8Array): number {
  const bytes = typeof key === 'string' ? Buffer.from(key) : key
  const open = bytes.indexOf(0x7b)
  const close = open === -1 ? -1 : bytes.indexOf(0x7d, open + 1)
  const [start, end] = close > open + 1 ? [open + 1, close] : [0, bytes.length]
  let crc = 0
  for (let i = start; i < end; i++)
    crc = ((crc << 8) & 0xffff) ^ (CRC_TABLE[(crc >> 8) ^ (bytes[i] as number)] as number)
  return crc % SLOT_COUNT
}
