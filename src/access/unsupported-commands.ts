/**
 * Unsupported commands: the commands and ACL categories that Redis 8 and Valkey 9 have, but Jackdaw
 * does not. ACL files that were written for those servers may contain them, so they are accepted.
 * Any other unknown name is a typing error and must be rejected: ignoring it in `+@all -flushal`
 * would allow FLUSHALL.
 */

function words(text: string): string[] {
  return text.trim().split(/\s+/)
}

function subcommands(container: string, names: string): string[] {
  return [container, ...words(names).map((name) => `${container}|${name}`)]
}

/** The commands of the Redis features that Jackdaw leaves out on purpose, by feature. */
const FEATURES: Readonly<Record<string, readonly string[]>> = {
  'geo commands': words(`
    geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore
  `),
  functions: ['fcall', 'fcall_ro', ...subcommands('function', 'delete dump flush help kill list load restore stats')],
  'hash field expiration': words(`
    hexpire hexpireat hexpiretime hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl
  `),
  arrays: words(`
    arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring
    arscan arseek arset
  `),
  modules: [
    ...words('vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim'),
    ...subcommands('module', 'help list load loadex unload'),
  ],
}

const NAMES: ReadonlySet<string> = new Set([
  ...Object.values(FEATURES).flat(),
  ...words(`
    @array @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk @vectorset
    clusterscan digest failover hgetdel migrate msetex pfdebug pfselftest psync replconf restore-asking sflush
    slaveof stralgo sync trimslots waitaof xackdel xcfgset xdelex xidmprecord xnack
  `),
  ...subcommands('client', 'import-source'),
  ...subcommands(
    'cluster',
    `addslots addslotsrange bumpepoch cancelslotmigrations count-failure-reports delslots delslotsrange failover
    flushslot flushslots forget getslotmigrations links meet migrateslots migration myshardid replicas replicate reset
    saveconfig set-config-epoch setslot slaves slot-stats syncslots`,
  ),
  ...subcommands('commandlog', 'get help len reset'),
  ...subcommands('hotkeys', 'get help reset start stop'),
  ...subcommands('latency', 'doctor graph'),
  ...subcommands('script', 'debug show'),
])

/** Commands of modules have a dot, as in `json.get`. */
const OF_MODULE = /^\w+\.[\w.|-]+$/

/**
 * Whether Redis or Valkey has this command or category, and Jackdaw does not. `name` is lower case.
 */
export function isUnsupportedName(name: string): boolean {
  return NAMES.has(name) || OF_MODULE.test(name)
}

/**
 * Returns a sentence that explains why a command is missing, or `null` if Redis does not have it
 * either. `name` is in lower case, such as `geoadd` or `cluster|meet`.
 */
export function whyUnsupported(name: string): string | null {
  if (name === 'sentinel') return 'Jackdaw needs no Sentinel, connect to it as a standalone server'
  if (!isUnsupportedName(name)) return null
  const feature = OF_MODULE.test(name) ? 'modules' : Object.keys(FEATURES).find((one) => FEATURES[one]?.includes(name))
  return `Jackdaw does not support ${feature ?? 'this command'}`
}
