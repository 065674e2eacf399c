/** The public interface of the cache. */
export type {
  Cache,
  FlushResult,
  Limits,
  Scan,
  ScanPage,
  ScanQuery,
  SetManyResult,
  SetRequest,
  SlotPage,
  Subscriber,
} from './cache.ts'
export { ClusterCache } from './cluster-cache.ts'
export type { CacheStats } from './counters.ts'
export { Database } from './databases.ts'
export type { CacheCalls } from './ownership.ts'
export type { ClusterInfo } from './topology/cluster-info.ts'
export { rangesInUse, roleOf } from './topology/cluster-report.ts'
export type {
  ClusterMember,
  ClusterReport,
  CopyInfo,
  JoinResult,
  MemberReport,
  MemberRole,
  Removal,
  ReplicaStats,
  SlotRange,
  Topology,
} from './topology/topology.ts'
export { MEMBER_ROLES } from './topology/topology.ts'
