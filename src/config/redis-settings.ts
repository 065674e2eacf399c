/**
 * Redis settings: for each setting of `redis.conf`, advice on what to use in Jackdaw instead. The
 * advice appears in errors for unknown flags and in the documentation.
 */

export interface RedisSetting {
  /** The names of the settings in `redis.conf`. A name that ends with `*` is a prefix. */
  readonly names: readonly string[]
  /**
   * What to use instead. The text is inserted into messages, so it begins with a lower-case letter
   * and has no full stop.
   */
  readonly advice: string
}

const row = (names: string, advice: string): RedisSetting => ({ names: names.split(' '), advice })

/** The advice for each Redis setting. If several rows match a setting, the first row applies. */
export const REDIS_SETTINGS: readonly RedisSetting[] = [
  row('port', 'use `--resp-port`'),
  row('bind', 'use `--host`, with one address or `*`'),
  row('unixsocket unixsocketperm', 'connect to `--resp-port`, because there are no Unix sockets'),
  row('maxclients', 'use `--max-clients`'),
  row('timeout', 'use `--idle-timeout-ms`, in milliseconds'),
  row('maxmemory', 'use `--max-memory-bytes`'),
  row('maxmemory-policy', 'use `--eviction-policy`, whose default is `allkeys-lhd` instead of `noeviction`'),
  row('maxmemory-clients client-query-buffer-limit', 'use `--max-input-bytes`'),
  row('client-output-buffer-limit', 'use `--output-buffer-limit-bytes`, one size for all clients'),
  row('proto-max-bulk-len', 'use `--max-value-bytes`'),
  row('requirepass', 'use `--password-file` or `--password`'),
  row('aclfile user', 'define the users in the `--acl-file`'),
  row('rename-command', 'deny the command in the `--acl-file`'),
  row('enable-debug-command', 'use `--debug-commands`'),
  row('tls-port', 'use `--tls-cert-file` and `--tls-key-file`, which turn TLS on for `--resp-port`'),
  row('tls-ca-cert-file tls-ca-cert-dir', 'use `--tls-ca-file`'),
  row('tls-auth-clients', 'use `--tls-clients`'),
  row(
    'masterauth masteruser primaryauth primaryuser tls-replication tls-cluster',
    'give all members the same `--member-keys-file`',
  ),
  row('dir appendonly save', 'use `--data-dir`, which turns on both a log and snapshots'),
  row('appendfsync', 'use `--persist-sync`'),
  row('dbfilename appendfilename appenddirname', 'use `--data-dir`, and load a `dump.rdb` with `jackdaw import`'),
  row(
    'replicaof slaveof cluster-enabled cluster-config-file',
    'list the other members in `--seeds`, and set the number of copies with `--replicas`',
  ),
  row('cluster-announce-* replica-announce-*', 'use `--advertise-host`'),
  row('min-replicas-* min-slaves-*', 'use `--ack` and `--partition`'),
  row('loglevel', 'use `--log-level`'),
  row('slowlog-log-slower-than', 'use `--slow-request-ms`, in milliseconds'),
  row('slowlog-max-len latency-monitor-threshold tracking-table-max-keys', 'set it with `CONFIG SET` after startup'),
  row('shutdown-timeout', 'use `--stop-timeout-ms`, in milliseconds'),
  row(
    'logfile syslog-* daemonize supervised pidfile',
    'omit it, because a member runs in the foreground and logs to stdout',
  ),
  row('databases', 'omit it, because there are always 16 databases'),
  row('loadmodule', 'omit it, because there are no modules'),
  row('include', 'pass each option as a flag or a variable, because there is no configuration file'),
  row(
    'active* aof-* auto-aof-* cluster-node-timeout hash-max-* hz io-threads* lazyfree-* lfu-* list-* maxmemory-samples rdb* repl-* set-max-* stop-writes-on-bgsave-error tcp-* zset-max-*',
    'omit it, because Jackdaw has no such setting',
  ),
]

export const REDIS_SETTINGS_PAGE = 'docs/reference/redis-conf.md'

/** Returns what to do instead of a setting of Redis, or null if it is not in the table. */
export function adviceForSetting(name: string): string | null {
  const matches = (known: string): boolean =>
    known.endsWith('*') ? name.startsWith(known.slice(0, -1)) : name === known
  return REDIS_SETTINGS.find(({ names }) => names.some(matches))?.advice ?? null
}
