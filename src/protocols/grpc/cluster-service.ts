/**
 * Cluster service: the calls of cluster.proto.
 */

import type { ClusterReport, MemberReport, Topology } from '../../cache/cache.ts'
import { promised } from '../../cache/promises.ts'
import { CacheError } from '../../model/errors.ts'
import { type Methods, unary } from './method.ts'

interface DescribeRequest {
  readonly ranges: boolean
}

interface RegisterRequest {
  readonly address: string
}

interface UnregisterRequest {
  readonly member: string
}

export class ClusterService {
  readonly #topology: Topology

  constructor(topology: Topology) {
    this.#topology = topology
  }

  methods(): Methods {
    const topology = this.#topology
    return {
      Describe: unary('cluster|report', async ({ ranges }: DescribeRequest) =>
        reportMessage(await new Promise((resolve) => topology.report(ranges, resolve))),
      ),
      Register: unary('cluster|join', async ({ address }: RegisterRequest) => {
        const joining = topology.join(address)
        if (joining === 'malformed') throw new CacheError('QUERY_INVALID', 'address must be host:port')
        if (joining === 'refused')
          throw new CacheError('QUERY_INVALID', 'the port must be the gossip port of this member')
        return { met: joining === 'met' }
      }),
      Unregister: unary('cluster|retire', async ({ member }: UnregisterRequest) => {
        const name = await promised<string | null>((done) => topology.decommission(member, done))
        return { name: name ?? '' }
      }),
    }
  }
}

function reportMessage({ seenBy, version, slots, unservedSlots, slotsWithoutReplica, members }: ClusterReport): object {
  return {
    seen_by: seenBy,
    version,
    slots,
    unserved_slots: unservedSlots,
    slots_without_replica: slotsWithoutReplica,
    members: members.map(memberMessage),
  }
}

function memberMessage(member: MemberReport): object {
  const {
    name,
    state,
    leaving,
    zone,
    generation,
    incarnation,
    tableVersion,
    addresses,
    slots,
    minoritySlots,
    ranges = [],
    stats,
  } = member
  return {
    name,
    state: `MEMBER_STATE_${state.toUpperCase()}`,
    leaving,
    zone,
    generation,
    incarnation,
    table_version: tableVersion,
    addresses: Object.fromEntries(Object.entries(addresses).filter(([, address]) => address !== null)),
    slots,
    minority_slots: minoritySlots,
    ranges: ranges.map(([from, to]) => ({ from, to })),
    stats: stats === null ? null : statsMessage(stats),
  }
}

function statsMessage(stats: NonNullable<MemberReport['stats']>): object {
  const { ready, primarySlots, inSyncSlots, entries, bytes, maxBytes, digest, replicas } = stats
  return {
    ready,
    primary_slots: primarySlots,
    in_sync_slots: inSyncSlots,
    entries,
    bytes,
    max_bytes: maxBytes,
    digest,
    replicas: replicas.map(({ name, lagMs, backlogBytes, outOfSyncSlots }) => ({
      name,
      lag_ms: Math.round(lagMs),
      backlog_bytes: backlogBytes,
      out_of_sync_slots: outOfSyncSlots,
    })),
  }
}
