/**
 * Foreign names: the commands and categories of Redis 8 and Valkey 9 that Jackdaw does not have.
 * ACL files of these servers may contain them. All other unknown names are typing errors, which
 * must not pass: `+@all -flushal` would allow FLUSHALL.
 */

function words(text: string): string[] {
  return text.trim().split(/\s+/)
}

function subcommands(container: string, names: string): string[] {
  return [container, ...words(names).map((name) => `${container}|${name}`)]
}

const NAMES: ReadonlySet<string> = new Set([
  ...words(`
    @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk @vectorset
    clusterscan delex digest failover fcall fcall_ro migrate msetex psync replconf restore-asking sflush slaveof
    stralgo sync trimslots waitaof
    geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore
    hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl
    pfdebug pfselftest
    vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim
    xack xackdel xautoclaim xcfgset xclaim xdelex xpending xreadgroup xsetid
  `),
  ...subcommands('client', 'import-source'),
  ...subcommands(
    'cluster',
    `addslots addslotsrange bumpepoch cancelslotmigrations count-failure-reports delslots delslotsrange failover
    flushslot flushslots forget getslotmigrations links meet migrateslots migration myshardid replicas replicate reset
    saveconfig set-config-epoch setslot slaves slot-stats syncslots`,
  ),
  ...subcommands('command', 'getkeysandflags'),
  ...subcommands('commandlog', 'get help len reset'),
  ...subcommands('function', 'delete dump flush help kill list load restore stats'),
  ...subcommands('hotkeys', 'get help reset start stop'),
  ...subcommands('latency', 'doctor graph'),
  ...subcommands('module', 'help list load loadex unload'),
  ...subcommands('script', 'debug show'),
  ...subcommands('xgroup', 'create createconsumer delconsumer destroy help setid'),
  ...subcommands('xinfo', 'consumers groups help stream'),
])

/** `name` is in lower case. Commands of modules have a dot, as in `json.get`. */
export function isForeignName(name: string): boolean {
  return NAMES.has(name) || /^\w+\.[\w.|-]+$/.test(name)
}
