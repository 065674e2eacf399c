/**
 * The member as Redis clients see it: sections of INFO and parameters of CONFIG, under the names
 * that Redis tools expect.
 */
import { totalmem } from 'node:os'
import { databaseBits, type Options, parseSize } from '../config/index.ts'
import { EVICTION_POLICIES } from '../lib/eviction-policies.ts'
import { DATABASES } from '../model/stored-key.ts'
import type { Node } from '../node/node.ts'
import { type NodeRisk, warningOf } from '../observability/overview/index.ts'
import type { PersistenceStats } from '../persistence/index.ts'
import type { InfoSection, RedisSettings } from '../protocols/resp/index.ts'
import { EVICTION_SAMPLES, type EvictionPolicy } from '../store/index.ts'
import type { StoreSize } from './store-size.ts'

const MICROSECONDS = 1_000_000

/** Returns the sections of INFO for this member. `disk` is `null` without a data directory. */
export function nodeInfoSections(
  node: Node,
  options: Options,
  disk: PersistenceStats | null,
  risks: readonly NodeRisk[],
  database: number,
): readonly InfoSection[] {
  const { store, cache, replication, membership } = node.stats()
  const { user, system } = process.cpuUsage()
  const rss = process.memoryUsage.rss()
  // Without a data directory, nothing counts changes. The requests to write come closest.
  const writes = cache.setsTotal + cache.deletesTotal
  const diskStatus = disk?.hasFailed ? 'err' : 'ok'
  return [
    {
      name: 'Server',
      fields: [
        ['node_name', options.name],
        ['availability_zone', options.zone ?? ''],
        ['max_stale_ms', options.maxStaleMs],
        ['arch_bits', 64],
        ['process_id', process.pid],
        ['executable', process.execPath],
        ['config_file', ''],
        ['os', `${process.platform} ${process.arch}`],
      ],
    },
    {
      name: 'Memory',
      fields: [
        ...memory('used_memory', store.bytes),
        ...memory('used_memory_rss', rss),
        ...memory('used_memory_peak', store.peakBytes),
        ['used_memory_peak_perc', `${((100 * store.bytes) / store.peakBytes).toFixed(2)}%`],
        ...memory('total_system_memory', totalmem()),
        ...memory('maxmemory', store.maxBytes),
        ['maxmemory_policy', policyIn(database, node, options)],
        ['stored_keys', store.databases.reduce((sum, { entries }) => sum + entries, 0)],
        ['allocator_allocated', store.bytes],
        ['allocator_resident', store.allocatedBytes],
        ['mem_fragmentation_ratio', (rss / store.bytes).toFixed(2)],
        ['mem_fragmentation_bytes', rss - store.bytes],
        ['mem_replication_backlog', replication.backlogBytes],
      ],
    },
    {
      name: 'Persistence',
      fields: [
        ['loading', 0],
        ['async_loading', 0],
        ['rdb_changes_since_last_save', disk?.changesSinceSnapshot ?? writes],
        ['rdb_bgsave_in_progress', disk?.isWritingSnapshot ? 1 : 0],
        ['rdb_last_save_time', Math.floor((disk?.snapshotMs ?? 0) / 1000)],
        ['rdb_last_bgsave_status', diskStatus],
        ['aof_enabled', disk === null ? 0 : 1],
        ['aof_rewrite_in_progress', disk?.isWritingSnapshot ? 1 : 0],
        ['aof_last_bgrewrite_status', diskStatus],
        ['aof_last_write_status', diskStatus],
        ['aof_current_size', disk?.logBytes ?? 0],
        ['aof_base_size', disk?.snapshotBytes ?? 0],
      ],
    },
    {
      name: 'Stats',
      fields: [
        ['keyspace_hits', cache.hitsTotal],
        ['keyspace_misses', cache.getsTotal - cache.hitsTotal],
        ['expired_keys', store.expiredTotal],
        ['evicted_keys', store.evictedTotal],
        // The fork counters are always 0, because a member never forks.
        ['total_forks', 0],
        ['latest_fork_usec', 0],
        ['forwarded_operations', cache.forwardedTotal],
      ],
    },
    {
      name: 'Replication',
      fields: [
        ['role', 'master'],
        ['connected_slaves', 0],
        ['replication_backlog_bytes', replication.backlogBytes],
        ['replication_lag_seconds', replication.lagSeconds],
      ],
    },
    {
      name: 'CPU',
      fields: [
        ['used_cpu_sys', (system / MICROSECONDS).toFixed(6)],
        ['used_cpu_user', (user / MICROSECONDS).toFixed(6)],
        ['used_cpu_sys_children', '0.000000'],
        ['used_cpu_user_children', '0.000000'],
      ],
    },
    {
      name: 'Cluster',
      fields: [
        ['members_alive', membership.alive + 1],
        ['primary_slots', replication.primarySlots],
        ['in_sync_slots', replication.inSyncSlots],
        ...risks.slice(0, 1).map((risk) => ['node_loss_warning', warningOf(risk)] as const),
      ],
    },
  ]
}

/** Returns an INFO field in bytes and its rounded `_human` variant, as in Redis. */
function memory(name: string, bytes: number): [string, string | number][] {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  const text = power === 0 ? `${bytes}B` : `${(bytes / 1024 ** power).toFixed(2)}${'_KMGT'[power]}`
  return [
    [name, bytes],
    [`${name}_human`, text],
  ]
}

interface Setting {
  readonly get: (database: number) => string
  /** Returns the reason why a value is invalid, or `null`. */
  readonly refusal: (value: string) => string | null
  readonly set: (value: string) => void
}

/**
 * Returns the parameters that CONFIG GET and CONFIG SET offer on this member. For a parameter that
 * cannot be changed, CONFIG SET succeeds only if it sets the current value.
 */
export function redisSettings(node: Node, size: StoreSize, options: Options): RedisSettings {
  const fixed = (value: string): Setting => ({
    get: () => value,
    refusal: (wanted) => (wanted === value ? null : "can't set immutable config"),
    set: () => {},
  })
  const bufferBytes = options.outputBufferLimitBytes
  const settings: Readonly<Record<string, Setting>> = {
    maxmemory: {
      get: () => String(node.maxMemoryBytes),
      refusal: (value) => (parseSize(value) === null ? 'argument must be a memory value' : null),
      // In Redis, `maxmemory 0` removes the limit. Here, it restores the limit that the member's
      // options define.
      set: (value) => size.override(parseSize(value) || null),
    },
    'maxmemory-policy': {
      get: (database) => policyIn(database, node, options),
      refusal: (value) => {
        const policy = policyOf(value)
        if (policy === undefined) return `argument must be one of the following: ${EVICTION_POLICIES.join(', ')}`
        const isAllowed = policy === 'noeviction' || options.evictableDatabases === 'none'
        return isAllowed ? null : 'evictableDatabases is set, and this policy would evict from all databases'
      },
      set: (value) => node.setEvictionPolicy(policyOf(value) ?? node.evictionPolicy),
    },
    'proto-max-bulk-len': fixed(String(options.maxValueBytes)),
    databases: fixed(String(DATABASES)),
    appendonly: fixed(options.dataDir === null ? 'no' : 'yes'),
    appendfsync: fixed(options.persistSync),
    dir: fixed(options.dataDir ?? ''),
    save: fixed(''),
    daemonize: fixed('no'),
    'io-threads': fixed('1'),
    replicaof: fixed(''),
    slaveof: fixed(''),
    bind: fixed(options.host),
    port: fixed(String(options.respPort)),
    'maxmemory-samples': fixed(String(EVICTION_SAMPLES)),
    'maxmemory-clients': fixed(String(options.maxInputBytes)),
    requirepass: fixed(''),
    'client-output-buffer-limit': fixed(`normal ${bufferBytes} 0 0 slave ${bufferBytes} 0 0 pubsub ${bufferBytes} 0 0`),
  }
  return {
    names: () => Object.keys(settings),
    get: (name, database) => settings[name]?.get(database) ?? '',
    refusal: (name, value) => settings[name]?.refusal(value) ?? null,
    set: (name, value) => settings[name]?.set(value),
  }
}

/**
 * The eviction policy that applies to a database. BullMQ and Symfony's tag-aware cache read it, and
 * so notice if they are connected to a database that may lose their keys.
 */
function policyIn(database: number, node: Node, { evictableDatabases }: Options): EvictionPolicy {
  return (databaseBits(evictableDatabases) & (1 << database)) === 0 ? node.evictionPolicy : 'allkeys-lru'
}

function policyOf(value: string): EvictionPolicy | undefined {
  return EVICTION_POLICIES.find((one) => one === value.toLowerCase())
}
