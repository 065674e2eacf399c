/**
 * The names of the eviction policies, for the options and the store. As in Redis, a name says which
 * entries may be evicted (all, or those that expire), and which of them first.
 */
export const EVICTION_POLICIES = [
  'allkeys-lhd',
  'allkeys-lru',
  'allkeys-lfu',
  'volatile-lru',
  'volatile-lfu',
  'volatile-ttl',
  'noeviction',
] as const
export type EvictionPolicy = (typeof EVICTION_POLICIES)[number]
