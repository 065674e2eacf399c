/** Metrics for the alerts that say the same as the verdict of the console. */
import type { MemberRole } from '../../cache/index.ts'
import type { Metrics, Sample } from '../../observability/index.ts'
import type { NodeRisk } from '../../observability/overview/index.ts'

export interface HealthSources {
  readonly role: () => MemberRole | undefined
  readonly protectedShare: () => number
  readonly refusedWrites: () => Readonly<Record<string, number>>
  readonly errors: () => readonly Sample[]
  readonly nodeRisks: () => readonly NodeRisk[]
}

export function registerHealthMetrics(metrics: Metrics, read: HealthSources): void {
  metrics.gauge(
    'jackdaw_role',
    '1 for the role of this member: primary, replica, out_of_sync or none. Absent if any database is sharded.',
    () => {
      const role = read.role()
      return role === undefined ? [] : [{ labels: { role }, value: 1 }]
    },
    ['role'],
  )
  metrics.gauge(
    'jackdaw_memory_protected_ratio',
    'Share of usable memory that holds non-evictable entries. At 1, writes are refused.',
    read.protectedShare,
  )
  metrics.counter(
    'jackdaw_refused_writes_total',
    'Writes of clients and scripts that were refused for lack of memory, a working volume, or members.',
    () => Object.entries(read.refusedWrites()).map(([cause, value]) => ({ labels: { cause }, value })),
    ['cause'],
  )
  metrics.counter(
    'jackdaw_errors_total',
    'Errors that clients have received, through a fault of the `client` or the `server`. Misses, redirects, failed conditions and the probes of libraries do not count. Redis commands over HTTP count as `resp`.',
    read.errors,
    ['protocol', 'fault'],
  )
  metrics.gauge(
    'jackdaw_node_loss_risk',
    '1 for each node whose loss would lose `keys` or stop `writes`. Only with Kubernetes discovery and several pods.',
    () => read.nodeRisks().map(({ node, effect }) => ({ labels: { node_name: node, effect }, value: 1 })),
    ['node_name', 'effect'],
  )
}
