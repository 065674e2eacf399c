/**
 * The cluster report: a snapshot of the cluster with the statistics of all members, in the form of
 * `GET /cluster`.
 */
import { formatAddress } from '../../lib/address.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import type { ClusterMember, ClusterReport, ClusterSnapshot, MemberReport, MemberStats } from './topology.ts'

/**
 * Builds the cluster report. The map `figures` holds the statistics of each member that answered,
 * by member name.
 */
export function clusterReport(
  snapshot: ClusterSnapshot,
  figures: ReadonlyMap<string, MemberStats>,
  withRanges: boolean,
): ClusterReport {
  const { version, members, ranges } = snapshot
  const shares = new Map<string | null, Share>()
  let uncopiedSlots = 0
  for (const { from, to, owner, minorityTerm, copies } of ranges) {
    const share = shares.get(owner) ?? { slots: 0, weakSlots: 0, ranges: [] }
    shares.set(owner, share)
    const slots = to - from + 1
    share.slots += slots
    if (minorityTerm) share.weakSlots += slots
    if (!copies.some(({ complete }) => complete)) uncopiedSlots += slots
    const last = share.ranges.at(-1)
    if (last !== undefined && last[1] === from - 1) last[1] = to
    else share.ranges.push([from, to])
  }
  return {
    seenBy: members[0]?.name ?? '',
    version,
    slots: SLOT_COUNT,
    unservedSlots: shares.get(null)?.slots ?? 0,
    uncopiedSlots,
    members: members.map((member) =>
      memberReport(member, shares.get(member.name), withRanges, figures.get(member.name) ?? null),
    ),
  }
}

interface Share {
  slots: number
  weakSlots: number
  readonly ranges: [number, number][]
}

function memberReport(
  member: ClusterMember,
  share: Share | undefined,
  withRanges: boolean,
  figures: MemberStats | null,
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
    weakSlots: share?.weakSlots ?? 0,
    ...(withRanges ? { ranges: share?.ranges ?? [] } : {}),
    figures,
  }
}
