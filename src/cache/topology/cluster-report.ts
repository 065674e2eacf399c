/**
 * The cluster report: a snapshot of the cluster with the statistics of all members, in the form of
 * `GET /cluster`.
 */
import { formatAddress } from '../../lib/address.ts'
import { isLive } from '../../model/member-state.ts'
import { isAnySharded, SLOT_COUNT, UNSHARDED_SLOT } from '../../model/slot.ts'
import type {
  ClusterMember,
  ClusterReport,
  ClusterSnapshot,
  MemberReport,
  MemberRole,
  MemberStats,
  SlotRange,
} from './topology.ts'

/**
 * Builds the cluster report. The map `stats` holds the statistics of each member that answered,
 * by member name. `expected` names the members that should run.
 */
export function clusterReport(
  snapshot: ClusterSnapshot,
  stats: ReadonlyMap<string, MemberStats>,
  expected: readonly string[],
  withRanges: boolean,
): ClusterReport {
  const { version, members, ranges } = snapshot
  const shares = new Map<string | null, Share>()
  let slotsWithoutReplica = 0
  for (const { from, to, owner, minorityTerm, copies } of ranges) {
    const share = shares.get(owner) ?? { slots: 0, minoritySlots: 0, ranges: [] }
    shares.set(owner, share)
    const slots = to - from + 1
    share.slots += slots
    if (minorityTerm) share.minoritySlots += slots
    if (!copies.some(({ complete }) => complete)) slotsWithoutReplica += slots
    const last = share.ranges.at(-1)
    if (last !== undefined && last[1] === from - 1) last[1] = to
    else share.ranges.push([from, to])
  }
  return {
    seenBy: members[0]?.name ?? '',
    version,
    slots: SLOT_COUNT,
    unservedSlots: shares.get(null)?.slots ?? 0,
    slotsWithoutReplica,
    absent: expected.filter((name) => !members.some((member) => member.name === name && member.state !== 'left')),
    members: members.map((member) => {
      const report = memberReport(member, shares.get(member.name), withRanges, stats.get(member.name) ?? null)
      const role = roleOf(member, ranges)
      return role === undefined ? report : { ...report, role }
    }),
  }
}

/** The ranges that can have keys. If no database is sharded, all other slots are empty. */
export function rangesInUse(ranges: readonly SlotRange[]): readonly SlotRange[] {
  return isAnySharded() ? ranges : ranges.filter(({ from, to }) => from <= UNSHARDED_SLOT && UNSHARDED_SLOT <= to)
}

/** Returns `undefined` if a database is sharded, because each member then has several roles. */
export function roleOf({ name, state }: ClusterMember, ranges: readonly SlotRange[]): MemberRole | undefined {
  if (isAnySharded()) return undefined
  const [range] = isLive({ state }) ? rangesInUse(ranges) : []
  if (range?.owner === name) return 'primary'
  const copy = range?.copies.find((each) => each.name === name)
  if (copy === undefined) return 'none'
  return copy.complete ? 'replica' : 'out_of_sync'
}

interface Share {
  slots: number
  minoritySlots: number
  readonly ranges: [number, number][]
}

function memberReport(
  member: ClusterMember,
  share: Share | undefined,
  withRanges: boolean,
  stats: MemberStats | null,
): MemberReport {
  const { name, state, leaving, zone, generation, incarnation, tableVersion, host, gossipAddress, peerAddress, ports } =
    member
  const address = (port: number): string | null => (port === 0 ? null : formatAddress(host, port))
  return {
    name,
    state,
    leaving,
    zone,
    generation,
    incarnation,
    tableVersion,
    addresses: {
      gossip: gossipAddress,
      peer: peerAddress,
      http: address(ports.http),
      resp: address(ports.resp),
      cluster: address(ports.cluster),
      text: address(ports.text),
      grpc: address(ports.grpc),
    },
    slots: share?.slots ?? 0,
    minoritySlots: share?.minoritySlots ?? 0,
    ...(withRanges ? { ranges: share?.ranges ?? [] } : {}),
    stats,
  }
}
