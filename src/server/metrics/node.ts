/**
 * Metrics of one member. Each metric reads a counter of a subsystem when it is scraped. If a metric
 * leaves something out of its count, its help text says so.
 */
import { readContainerSockets } from '../../config/index.ts'
import type { Clock } from '../../lib/clock.ts'
import type { MissProjection } from '../../model/miss-projection.ts'
import type { NodeStats } from '../../node/node.ts'
import { type Metrics, memoryAdviceOf, type Sample } from '../../observability/index.ts'
import type { StoreSize } from '../store-size.ts'

/**
 * The statistics of the node are cached for this long, so that all metrics of one scrape read the
 * same values.
 */
const FRESH_MS = 20

export function registerMissMetrics(
  metrics: Metrics,
  read: () => Readonly<Record<string, number>>,
  projection: () => MissProjection,
): void {
  metrics.counter(
    'jackdaw_misses_total',
    'Reads executed by this member that found no key: evicted, expired, deleted, invalidated, flushed, lost, conflict or unknown. Above 32 misses a second, the reasons are sampled.',
    () => Object.entries(read()).map(([reason, value]) => ({ labels: { reason }, value })),
    ['reason'],
  )
  metrics.gauge(
    'jackdaw_projected_miss_ratio',
    'Share of the recent reads executed by this member that would miss with this multiple of its memory: 1 (measured), 1.5, 2 or 4. Absent with noeviction, and while too little is known.',
    () => {
      const advice = memoryAdviceOf([projection()])
      const sizes = advice === null ? [] : [{ factor: 1, missRatio: advice.missRatio }, ...advice.sizes]
      return sizes.map(({ factor, missRatio }) => ({ labels: { memory: String(factor) }, value: missRatio }))
    },
    ['memory'],
  )
}

export function registerSizeMetrics(
  metrics: Metrics,
  size: Pick<StoreSize, 'containerLimitBytes' | 'targetBytes'>,
): void {
  metrics.gauge(
    'jackdaw_memory_target_bytes',
    'Memory limit that the entries should have. It is below jackdaw_memory_limit_bytes while their memory shrinks.',
    () => size.targetBytes,
  )
  metrics.gauge(
    'jackdaw_container_memory_limit_bytes',
    'Current container memory limit. Absent without a limit.',
    () => (size.containerLimitBytes === null ? [] : [{ labels: {}, value: size.containerLimitBytes }]),
  )
  metrics.gauge(
    'jackdaw_container_socket_bytes',
    'Socket buffers that count against the container memory limit. 0 without cgroup v2.',
    readContainerSockets,
  )
}

export function registerNodeMetrics(metrics: Metrics, clock: Clock, read: () => NodeStats): void {
  let last: { readonly stats: NodeStats; readonly readMs: number } | null = null
  const node = (): NodeStats => {
    const nowMs = clock.now()
    if (last === null || nowMs - last.readMs > FRESH_MS) last = { stats: read(), readMs: nowMs }
    return last.stats
  }
  const gauge = (name: string, help: string, read: (stats: NodeStats) => number): void =>
    metrics.gauge(`jackdaw_${name}`, help, () => read(node()))
  const counter = (name: string, help: string, read: (stats: NodeStats) => number): void =>
    metrics.counter(`jackdaw_${name}`, help, () => read(node()))

  gauge(
    'entries',
    'Entries in memory, primaries and replicas. Includes expired entries that are not removed yet, but no tombstones.',
    ({ store }) => store.entries,
  )
  gauge('tombstones', 'Tombstones in memory.', ({ store }) => store.tombstones)
  gauge(
    'memory_bytes',
    'Memory of entries and indexes. Freed blocks and buffers of connections and streams are not included.',
    ({ store }) => store.bytes,
  )
  gauge(
    'memory_limit_bytes',
    'Memory limit for entries. At the limit, entries are evicted or writes are refused.',
    ({ store }) => store.maxBytes,
  )
  counter(
    'evictions_total',
    'Entries that this member has evicted as their primary. Its replicas do not count them.',
    ({ store }) => store.evictedTotal,
  )
  counter('expired_total', 'Entries removed because their time to live ran out.', ({ store }) => store.expiredTotal)

  metrics.gauge(
    'jackdaw_members',
    'Members by state, as this member sees them. It counts itself.',
    () => memberSamples(node()),
    ['state'],
  )
  counter(
    'member_changes_total',
    'How often another member changed its state or restarted.',
    (stats) => stats.memberChangesTotal,
  )
  counter('gossip_probes_total', 'Gossip probes sent.', ({ membership }) => membership.probesTotal)
  counter(
    'gossip_probe_failures_total',
    'Gossip probes that were answered neither directly nor through other members.',
    ({ membership }) => membership.probeFailuresTotal,
  )
  counter(
    'gossip_suspicions_total',
    'Suspicions against other members, started here or received.',
    ({ membership }) => membership.suspicionsTotal,
  )
  counter(
    'gossip_refutations_total',
    'Suspicions against this member that it refuted.',
    ({ membership }) => membership.refutationsTotal,
  )
  counter('gossip_packets_sent_total', 'Gossip packets sent.', ({ membership }) => membership.packetsSentTotal)
  counter(
    'gossip_packets_received_total',
    'Gossip packets received and accepted.',
    ({ membership }) => membership.packetsReceivedTotal,
  )
  counter(
    'gossip_packets_refused_total',
    'Gossip packets rejected because they were malformed, or of another cluster or protocol version.',
    ({ membership }) => membership.packetsRefusedTotal,
  )
  counter(
    'gossip_packets_unsigned_total',
    'Gossip packets and exchanges rejected because no known key has signed them. 0 without keys.',
    ({ membership }) => membership.packetsUnsignedTotal,
  )
  gauge(
    'clock_offset_seconds',
    'How far the time of this member is ahead of the clock of its machine. 0 while the clock agrees with the majority.',
    ({ time }) => time.aheadOfWallMs / 1000,
  )
  gauge(
    'clock_spread_seconds',
    'Largest difference between the time of this member and that of another one, measured over the network.',
    ({ time }) => time.spreadMs / 1000,
  )
  counter(
    'clock_steps_followed_total',
    'How often the clocks of most members jumped, and this member followed.',
    ({ time }) => time.followedTotal,
  )
  counter(
    'clock_steps_refused_total',
    'How often the clock of this machine differed from the majority and was ignored.',
    ({ time }) => time.refusedTotal,
  )
  gauge(
    'gossip_local_health',
    'Health score of this member in gossip (Lifeguard). 0 is healthy.',
    ({ membership }) => membership.localHealth,
  )

  metrics.gauge(
    'jackdaw_slots',
    'Slots by the role of this member: primary, transferring, in sync, or without any primary.',
    () => slotSamples(node()),
    ['role'],
  )
  gauge(
    'replica_slots_out_of_sync',
    "Slots whose replicas are not in sync yet, counted for each replica of this member's slots.",
    ({ replication }) => replication.replicaSlotsOutOfSync,
  )
  gauge(
    'members_unreached',
    'Live members that gossip has reached for 10 s and streams have not, for example because a firewall blocks peerPort. /readyz names their addresses.',
    (stats) => stats.unreachedMembers,
  )
  gauge(
    'replicas_unreachable',
    'Live members that this member could not replicate to for 30 s, or until their backlog overflowed. Other members get their copies.',
    ({ replication }) => replication.unreachableReplicas,
  )
  gauge(
    'replication_backlog_bytes',
    'Replication data that replicas have not acknowledged yet.',
    ({ replication }) => replication.backlogBytes,
  )
  gauge(
    'replication_lag_seconds',
    'Time since the slowest replica with a backlog acknowledged anything.',
    ({ replication }) => replication.lagSeconds,
  )
  counter(
    'snapshot_bytes_total',
    'Bytes sent in snapshots of slots.',
    ({ replication }) => replication.snapshotBytesTotal,
  )
  counter(
    'snapshot_entries_total',
    'Entries sent in snapshots of slots.',
    ({ replication }) => replication.snapshotEntriesTotal,
  )
  counter(
    'slots_transferred_total',
    'Slots transferred to another member.',
    ({ replication }) => replication.movedTotal,
  )
  counter(
    'slot_transfers_reverted_total',
    'Slots whose transfer failed, so that this member stayed primary.',
    ({ replication }) => replication.revertedTotal,
  )
  counter(
    'slots_failed_over_total',
    'Slots taken over by failover, because they had no primary.',
    ({ replication }) => replication.failedOverTotal,
  )
  gauge(
    'slots_needing_takeover',
    'Slots of a store that wait for an operator, because no volume is known to have their latest writes.',
    ({ replication }) => replication.slotsNeedingTakeover,
  )
  counter(
    'slots_lost_total',
    'Slots taken over although no complete copy could be reached, or whose entries on a volume were discarded.',
    ({ replication }) => replication.slotsLostTotal,
  )
  counter(
    'slots_recovered_total',
    'Lost slots for which a member has returned with a better copy.',
    ({ replication }) => replication.slotsFoundTotal,
  )
  counter(
    'slots_deposed_total',
    'Slots given up because another member was primary under a higher term.',
    ({ replication }) => replication.deposedTotal,
  )
  counter(
    'conflicts_total',
    'Keys evicted because a deposed primary had written them.',
    ({ replication }) => replication.conflictsTotal,
  )
  counter(
    'conflict_writes_dropped_total',
    'Keys whose writes at a deposed primary are lost, because the eviction policy protects them here.',
    ({ replication }) => replication.droppedWritesTotal,
  )
  counter(
    'replica_entries_rejected_total',
    'Copies of slots given up or declined for lack of memory. Each attempt counts.',
    ({ replication }) => replication.refusedTotal,
  )
  counter(
    'anti_entropy_slots_total',
    'Copies on this member that were in sync and differed from their primary. Each gets a snapshot.',
    ({ replication }) => replication.differedTotal,
  )
  gauge(
    'anti_entropy_round_age_seconds',
    'Time since all slots were last compared with all replicas that are in sync.',
    ({ replication }) => replication.sinceComparedMs / 1000,
  )
  counter(
    'stale_entries_discarded_total',
    'Entries of copies that differed from their primary, and were replaced.',
    ({ replication }) => replication.staleEntriesDiscardedTotal,
  )
  gauge(
    'transfer_longest_pause_seconds',
    'Longest time that requests waited for the transfer of a group of slots.',
    ({ replication }) => replication.longestPauseMs / 1000,
  )

  counter('gets_total', 'Hits and misses of the clients of this member.', ({ cache }) => cache.getsTotal)
  counter('hits_total', 'Reads requested by clients of this member that found a value.', ({ cache }) => cache.hitsTotal)
  counter(
    'sets_total',
    'Writes to values of any type and to their TTLs, requested by clients of this member.',
    ({ cache }) => cache.setsTotal,
  )
  counter('deletes_total', 'Deletes requested by clients of this member.', ({ cache }) => cache.deletesTotal)
  counter(
    'other_operations_total',
    'Other operations on keys requested by clients of this member, such as leases and OBJECT.',
    ({ cache }) => cache.otherOperationsTotal,
  )
  counter(
    'collection_near_limit_writes_total',
    'Writes at this primary to collections above 80 % of their limit of 48 MiB, including refused ones.',
    ({ cache }) => cache.nearLimitWritesTotal,
  )
  counter(
    'transactions_total',
    'Transactions requested by clients of this member.',
    ({ cache }) => cache.transactionsTotal,
  )
  counter(
    'replica_reads_served_total',
    'Reads with a maximum staleness that a replica on this member answered.',
    ({ cache }) => cache.replicaReadsServedTotal,
  )
  counter(
    'replica_reads_forwarded_total',
    'Reads with a maximum staleness for which no replica here was fresh enough.',
    ({ cache }) => cache.replicaReadsForwardedTotal,
  )
  counter(
    'borrowed_reads_total',
    'Reads that this member answered with a value that their primary had lent.',
    ({ cache }) => cache.borrowedReadsTotal,
  )
  counter(
    'forwarded_reads_total',
    'Reads that needed a hop to their primary. Those in transactions and scripts do not count.',
    ({ cache }) => cache.forwardedReadsTotal,
  )
  counter('recalls_total', 'Messages with which this member recalled lent values.', ({ cache }) => cache.recallsTotal)
  gauge('loan_bytes', 'Memory for borrowed values and for the marks of lent ones.', ({ cache }) => cache.loanBytes)
  counter(
    'local_requests_total',
    'Requests of its own clients that this member executed without a hop.',
    ({ cache }) => cache.localTotal,
  )
  counter(
    'forwarded_requests_total',
    'Requests forwarded to the primary of their slot, retries included.',
    ({ cache }) => cache.forwardedTotal,
  )
  counter(
    'cross_zone_requests_total',
    'Forwarded requests that went to a member of another zone.',
    ({ cache }) => cache.crossZoneTotal,
  )
  counter(
    'forwarded_request_retries_total',
    'Forwarded requests that were sent again after a connection broke.',
    ({ cache }) => cache.retriedTotal,
  )
  counter(
    'forwarded_request_refusals_total',
    'Forwarded requests that this member refused because it is not primary of the slot.',
    ({ cache }) => cache.refusedTotal,
  )
  counter(
    'forwarded_request_timeouts_total',
    'Requests that no member answered in time.',
    ({ cache }) => cache.timedOutTotal,
  )
  gauge('queued_requests', 'Requests that wait for a primary of their slot.', ({ cache }) => cache.queued)
  counter(
    'queued_requests_total',
    'Requests that had to wait for a primary of their slot.',
    ({ cache }) => cache.queuedTotal,
  )
  counter('peer_calls_total', 'Calls to other members.', ({ calls }) => calls.sentTotal)
  counter(
    'peer_messages_total',
    'Messages with calls and responses to other members. One message can contain many.',
    ({ calls }) => calls.messagesTotal,
  )
  counter(
    'relayed_calls_total',
    'Calls sent through a third member, because the direct connection was broken.',
    ({ relay }) => relay.relayedTotal,
  )
  counter(
    'relayed_calls_served_total',
    'Calls between two other members that this member relayed.',
    ({ relay }) => relay.servedForOthersTotal,
  )
  gauge(
    'feature_level',
    'The feature level that this member uses. It rises when all members support a higher one.',
    ({ featureLevel }) => featureLevel,
  )
  gauge('draining', '1 while this member transfers its slots in order to stop.', ({ draining }) => (draining ? 1 : 0))
}

export function describeProcess(metrics: Metrics, lostLogLines: () => number): void {
  metrics.counter(
    'jackdaw_log_lines_lost_total',
    'Log lines dropped because standard output was blocked.',
    lostLogLines,
  )
}

function memberSamples({ membership }: NodeStats): Sample[] {
  const { alive, suspect, dead, left } = membership
  return Object.entries({ alive: alive + 1, suspect, dead, left }).map(([state, value]) => ({
    labels: { state },
    value,
  }))
}

function slotSamples({ replication }: NodeStats): Sample[] {
  const { primarySlots, migratingSlots, inSyncSlots, unownedSlots } = replication
  return Object.entries({
    primary: primarySlots,
    migrating: migratingSlots,
    in_sync: inSyncSlots,
    unowned: unownedSlots,
  }).map(([role, value]) => ({ labels: { role }, value }))
}
