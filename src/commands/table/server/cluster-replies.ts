/**
 * Replies that describe the cluster: CLUSTER SLOTS, SHARDS, NODES and INFO as in Redis 7, and
 * OWNERS, the primary of each slot in one byte.
 *
 * Each member is primary of some slots and replica of others. Redis Cluster clients allow only one
 * role for each address, so these replies list all members as masters and show no replicas. Only
 * CLUSTER COPIES shows the replicas. Each address has the member's port for cluster clients. A
 * reply is rendered once for each snapshot of the cluster state and each protocol version, and then
 * cached.
 */

import { createHash } from 'node:crypto'
import type { ClusterMember, ClusterSnapshot, SlotRange } from '../../../cache/cache.ts'
import { isLive } from '../../../model/member-state.ts'
import { isSharded, SLOT_COUNT, UNSHARDED_SLOT } from '../../../model/slot.ts'
import { type Protocol, ReplyWriter } from '../../reply-writer.ts'

const SLAB_BYTES = 64 * 1024
const HEALTH: Readonly<Record<ClusterMember['state'], string>> = {
  alive: 'online',
  suspect: 'online',
  dead: 'failed',
  left: 'failed',
}
const FLAGS: Readonly<Record<ClusterMember['state'], string>> = {
  alive: '',
  suspect: ',fail?',
  dead: ',fail',
  left: ',fail',
}

/**
 * Returns the node ID of a member: 40 hexadecimal digits that survive restarts and new addresses.
 */
export function nodeId(name: string): string {
  return createHash('sha1').update(name).digest('hex')
}

/** Returns the run ID of a member: 40 hexadecimal digits that change with each restart. */
export function runId({ name, generation }: Pick<ClusterMember, 'name' | 'generation'>): string {
  return createHash('sha1').update(`${name} ${generation}`).digest('hex')
}

/** Writes a whole reply that describes a snapshot of the cluster. */
type Render = (reply: ReplyWriter, snapshot: ClusterSnapshot) => void

/**
 * A reply that is rendered once for each cluster snapshot and protocol version, and then cached.
 */
export class RenderedReply {
  readonly #render: Render
  readonly #bytes = new WeakMap<ClusterSnapshot, Map<Protocol, Buffer>>()

  constructor(render: Render) {
    this.#render = render
  }

  write(reply: ReplyWriter, snapshot: ClusterSnapshot): void {
    let byProtocol = this.#bytes.get(snapshot)
    if (byProtocol === undefined) {
      byProtocol = new Map()
      this.#bytes.set(snapshot, byProtocol)
    }
    let bytes = byProtocol.get(reply.protocol)
    if (bytes === undefined) {
      bytes = this.#rendered(reply.protocol, snapshot)
      byProtocol.set(reply.protocol, bytes)
    }
    reply.raw(bytes)
  }

  #rendered(protocol: Protocol, snapshot: ClusterSnapshot): Buffer {
    const chunks: Buffer[] = []
    const take = (buffer: Buffer, end: number): boolean => {
      chunks.push(Buffer.from(buffer.subarray(0, end)))
      return true
    }
    const writer = new ReplyWriter({ take }, SLAB_BYTES)
    writer.protocol = protocol
    this.#render(writer, isSharded(0) ? snapshot : asOneShard(snapshot))
    writer.flush()
    return Buffer.concat(chunks)
  }
}

/**
 * Returns a view of the cluster in which all slots belong to one member, the primary of the
 * unsharded database 0. That member stores all keys of the database, so cluster clients should send
 * every command there.
 */
function asOneShard(snapshot: ClusterSnapshot): ClusterSnapshot {
  const range = snapshot.ranges.find(({ to }) => to >= UNSHARDED_SLOT) as SlotRange
  return { ...snapshot, ranges: [{ ...range, from: 0, to: SLOT_COUNT - 1 }] }
}

export const SLOTS = new RenderedReply((reply, { members, ranges }) => {
  const nodes = new Map(members.filter(isReachable).map((member) => [member.name, renderNode(reply.protocol, member)]))
  const owned = ownedRanges(ranges).filter(({ owner }) => nodes.has(owner))
  reply.array(owned.length)
  for (const { from, to, owner } of owned) {
    reply.array(3)
    reply.integer(from)
    reply.integer(to)
    reply.raw(nodes.get(owner) as Buffer)
  }
})

export const SHARDS = new RenderedReply((reply, snapshot) => {
  const members = snapshot.members.filter(isShown)
  const shares = sharesOf(snapshot.ranges)
  reply.array(members.length)
  for (const member of members) {
    const share = shares.get(member.name) ?? []
    reply.map(2)
    reply.text('slots')
    reply.array(share.length * 2)
    for (const [from, to] of share) {
      reply.integer(from)
      reply.integer(to)
    }
    reply.text('nodes')
    reply.array(1)
    reply.map(member.zone === '' ? 7 : 8)
    reply.text('id')
    reply.text(nodeId(member.name))
    reply.text('port')
    reply.integer(member.ports.cluster)
    reply.text('ip')
    reply.text(member.host)
    reply.text('endpoint')
    reply.text(member.host)
    reply.text('role')
    reply.text('master')
    reply.text('replication-offset')
    reply.integer(member.tableVersion)
    reply.text('health')
    reply.text(share.length === 0 && member.state === 'alive' ? 'loading' : HEALTH[member.state])
    if (member.zone === '') continue
    // Report the member's zone under the same field name as Valkey does.
    reply.text('availability-zone')
    reply.text(member.zone)
  }
})

/**
 * The maximum number of members that CLUSTER OWNERS can list. Its reply encodes the primary of each
 * slot in one byte, and the value 0 is reserved for slots without a primary.
 */
const MAX_OWNERS = 255

/**
 * The reply of CLUSTER OWNERS, which has two elements. The first has one byte for each slot: the
 * position of the slot's primary in the list of members, counted from 1. The second is that list,
 * with the run ID, host, port and health of each member.
 */
export const OWNERS = new RenderedReply((reply, snapshot) => {
  const members = snapshot.members.filter(isShown).slice(0, MAX_OWNERS)
  const places = new Map(members.map(({ name }, i) => [name, i + 1]))
  const owners = Buffer.alloc(SLOT_COUNT)
  for (const { from, to, owner } of snapshot.ranges) owners.fill(places.get(owner ?? '') ?? 0, from, to + 1)
  reply.array(2)
  reply.bulk(owners)
  reply.array(members.length)
  for (const member of members) {
    reply.array(4)
    reply.text(runId(member))
    reply.text(member.host)
    reply.integer(member.ports.cluster)
    reply.text(HEALTH[member.state])
  }
})

/**
 * The reply of CLUSTER COPIES. It lists each member that is alive and not stopping, with its run
 * ID, its zone and a bitmap of slots. A bit is set if the member is the primary or an in-sync
 * replica of that slot. The lowest bit of the first byte is slot 0.
 */
export const COPIES = new RenderedReply((reply, { members, ranges }) => {
  const holders = members.filter(({ state, leaving }) => state === 'alive' && !leaving)
  const bits = new Map(holders.map(({ name }) => [name, Buffer.alloc(Math.ceil(SLOT_COUNT / 8))]))
  for (const { from, to, owner, copies } of ranges) {
    for (const name of [owner ?? '', ...copies.filter(({ complete }) => complete).map((copy) => copy.name)]) {
      const held = bits.get(name)
      for (let slot = from; held !== undefined && slot <= to; slot++)
        held[slot >> 3] = (held[slot >> 3] as number) | (1 << (slot & 7))
    }
  }
  reply.array(holders.length)
  for (const member of holders) {
    reply.array(3)
    reply.text(runId(member))
    reply.text(member.zone)
    reply.bulk(bits.get(member.name) as Buffer)
  }
})

export const NODES = new RenderedReply((reply, snapshot) => {
  const shares = sharesOf(snapshot.ranges)
  const lines = snapshot.members.filter(isShown).map((member, i) => {
    const { name, state, host, ports, gossipAddress, tableVersion } = member
    const flags = `${i === 0 ? 'myself,' : ''}master${FLAGS[state]}`
    const link = state === 'dead' ? 'disconnected' : 'connected'
    const slots = (shares.get(name) ?? []).map(([from, to]) => (from === to ? ` ${from}` : ` ${from}-${to}`)).join('')
    const busPort = gossipAddress.slice(gossipAddress.lastIndexOf(':') + 1)
    return `${nodeId(name)} ${host}:${ports.cluster}@${busPort} ${flags} - 0 0 ${tableVersion} ${link}${slots}\n`
  })
  reply.verbatim('txt', lines.join(''))
})

export const INFO = new RenderedReply((reply, { version, members, ranges }) => {
  const states = new Map(members.map(({ name, state }) => [name, state]))
  let assigned = 0
  let doubted = 0
  for (const { from, to, owner } of ranges) {
    if (owner === null) continue
    assigned += to - from + 1
    if (states.get(owner) === 'suspect') doubted += to - from + 1
  }
  const fields: readonly (readonly [string, string | number])[] = [
    ['cluster_state', assigned === SLOT_COUNT ? 'ok' : 'fail'],
    ['cluster_slots_assigned', assigned],
    ['cluster_slots_ok', assigned - doubted],
    ['cluster_slots_pfail', doubted],
    ['cluster_slots_fail', 0],
    ['cluster_known_nodes', members.filter(isShown).length],
    ['cluster_size', new Set(ranges.map(({ owner }) => owner).filter((owner) => owner !== null)).size],
    ['cluster_current_epoch', version],
    ['cluster_my_epoch', version],
  ]
  reply.verbatim('txt', fields.map(([name, value]) => `${name}:${value}\r\n`).join(''))
})

/** Members that have left the cluster are not listed in the replies. */
function isShown({ state }: ClusterMember): boolean {
  return state !== 'left'
}

function isReachable(member: ClusterMember): boolean {
  return isLive(member) && member.ports.cluster !== 0
}

function renderNode(protocol: Protocol, { name, host, ports }: ClusterMember): Buffer {
  const hostBytes = Buffer.byteLength(host)
  const noMetadata = protocol === 3 ? '%0' : '*0'
  return Buffer.from(
    `*4\r\n$${hostBytes}\r\n${host}\r\n:${ports.cluster}\r\n$40\r\n${nodeId(name)}\r\n${noMetadata}\r\n`,
  )
}

interface OwnedRange {
  readonly from: number
  to: number
  readonly owner: string
}

/**
 * Returns the slot ranges that have a primary. Adjacent ranges with the same primary are merged.
 */
function ownedRanges(ranges: readonly SlotRange[]): readonly OwnedRange[] {
  const owned: OwnedRange[] = []
  for (const { from, to, owner } of ranges) {
    if (owner === null) continue
    const last = owned.at(-1)
    if (last?.owner === owner && last.to === from - 1) last.to = to
    else owned.push({ from, to, owner })
  }
  return owned
}

/** Returns the slot ranges that each member owns, by member name. */
function sharesOf(ranges: readonly SlotRange[]): Map<string, [from: number, to: number][]> {
  const shares = new Map<string, [number, number][]>()
  for (const { from, to, owner } of ownedRanges(ranges)) shares.set(owner, [...(shares.get(owner) ?? []), [from, to]])
  return shares
}
