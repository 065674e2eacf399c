/**
 * The alerts of the chart, evaluated by `promtool` on the metrics of three real members.
 *
 * Each scrape counts as 30 s, the chart's interval, however little real time has passed. So the
 * scenario lasts long enough for every rule, and its rates do not depend on the machine.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PROFILES } from '../../src/config/profiles.ts'
import type { Overview } from '../../src/observability/overview/overview-types.ts'
import { type Process, Processes, setPairs } from '../support/processes.ts'
import { assertQueries, RULES } from '../support/promtool.ts'
import { missing, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(missing('promtool'), suite('integration: alerts'))

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const INTERVAL_SECONDS = 30
const VALUE = 'x'.repeat(4000)
/** A full cache has at least 3,000 of these values, so it evicts up to half of them in an hour. */
const WRITES_PER_SCRAPE = 12
const HOT_KEYS = Array.from({ length: 60 }, (_, i) => `hot-${i}`)
/** The metrics of the rules, without the size of the disk, which may well be 80 % full here. */
const USED_METRICS = [...new Set(RULES.match(/\w+(?=\{)/g))].filter((name) => name !== 'jackdaw_disk_capacity_bytes')
const USED_SAMPLE = new RegExp(`^(${USED_METRICS.join('|')})(?:\\{(.*)\\})? (\\S+)$`, 'gm')

class MonitoredCluster {
  readonly processes: Processes
  /** The values of each scrape, by series. */
  readonly #scrapes: Map<string, string>[] = []
  readonly #startSeconds = new Map<Process, number>()
  #written = 0

  constructor(flags: Readonly<Record<string, string>>) {
    this.processes = new Processes(NAMES, { 'max-memory-bytes': '16MiB', ...flags })
  }

  /** The time of the last scrape. */
  get seconds(): number {
    return (this.#scrapes.length - 1) * INTERVAL_SECONDS
  }

  write(count: number): Promise<void> {
    const keys = Array.from({ length: count }, () => `key-${this.#written++}`)
    return this.#set(keys, VALUE)
  }

  /** Writes, reads and scrapes for so many minutes. */
  async serve(minutes: number): Promise<void> {
    await this.#set(HOT_KEYS, 'hot')
    for (let seconds = 0; seconds < minutes * 60; seconds += INTERVAL_SECONDS) {
      await this.write(WRITES_PER_SCRAPE)
      await (await fetch(`${this.#url}/get`, { method: 'POST', body: JSON.stringify(HOT_KEYS) })).text()
      await this.scrape()
    }
  }

  /** Replaces each member, with scrapes while it drains, is absent, copies data and is ready. */
  async roll(): Promise<void> {
    for (const name of NAMES.toReversed()) {
      await Promise.all([this.processes.end(name, 'SIGTERM'), this.scrape()])
      await this.serve(0.5)
      const { adminUrl } = this.processes.start(name)
      await until(async () => (await fetch(`${adminUrl}/startupz`)).ok, `${name} to start`)
      await this.scrape()
      await this.processes.ready(name)
      await this.serve(0.5)
    }
  }

  /**
   * Replaces each member of a full cache after two minutes, and no scrape sees all of them. The
   * first one stays away until the others have repeatedly declined to replace its copies.
   */
  async rollSlowly(): Promise<void> {
    for (const name of NAMES.toReversed()) {
      await this.processes.end(name, 'SIGTERM')
      for (let minute = 0; minute < 2; minute++) {
        if (name === 'jackdaw-2') await this.#nextDeclinedCopy()
        await this.serve(1)
      }
      this.processes.start(name)
      await this.processes.ready(name)
    }
  }

  async #nextDeclinedCopy(): Promise<void> {
    const { adminUrl } = this.processes.members.get('jackdaw-0') as Process
    const count = async (): Promise<string | undefined> =>
      /^jackdaw_replica_entries_rejected_total .*/m.exec(await (await fetch(`${adminUrl}/metrics`)).text())?.[0]
    const before = await count()
    await until(async () => (await sleep(500).then(count)) !== before, 'a declined copy')
  }

  /** Waits until every slot has a replica. That takes seconds, which would count as an hour. */
  async settle(): Promise<void> {
    await until(async () => (await this.overview()).verdict.update.mayStart, 'the cluster to settle')
  }

  async overview(): Promise<Overview> {
    return (await (await fetch(`${this.#url}/console/overview`)).json()) as Overview
  }

  async scrape(): Promise<void> {
    const values = new Map<string, string>()
    this.#scrapes.push(values)
    const read = async (member: Process): Promise<void> => {
      const text = await fetch(`${member.adminUrl}/metrics`).then((response) => response.text())
      const started = String(this.#startSeconds.getOrInsert(member, this.seconds))
      for (const [, name = '', labels = '', value = ''] of text.matchAll(USED_SAMPLE)) {
        const series = `${name}{pod="${member.name}",instance="${member.child.pid}",${labels}}`
        values.set(series, name.endsWith('process_start_time_seconds') ? started : value)
      }
    }
    // A member that stops may not answer any more.
    await Promise.allSettled([...this.processes.members.values()].map(read))
  }

  /** The scrapes in the format of `promtool test rules`. */
  series(): object[] {
    const all = new Set(this.#scrapes.flatMap((values) => [...values.keys()]))
    return [...all].map((series) => ({
      series,
      values: this.#scrapes.map((values) => values.get(series) ?? 'stale').join(' '),
    }))
  }

  /** Repeats a failed write, because members on a busy machine pause and then refuse writes. */
  #set(keys: readonly string[], value: string): Promise<void> {
    const pairs = Object.fromEntries(keys.map((key) => [key, value]))
    return until(() => setPairs(this.#url, pairs).then(() => true), 'a write')
  }

  get #url(): string {
    const members = [...this.processes.members.values()]
    return (members[this.#scrapes.length % members.length] as Process).url
  }
}

/** Expects that a query has exactly these series at the time of the last scrape. */
function expectation({ seconds }: { readonly seconds: number }, query: string, ...series: string[]): object {
  const samples = series.map((labels) => ({ labels, value: 1 }))
  return { expr: `group by (alertname) (${query})`, eval_time: `${seconds}s`, exp_samples: samples }
}

for (const profile of Object.keys(PROFILES)) {
  test(`${profile}: no alert fires under ordinary use and a rolling update, but one does for a lost member`, async () => {
    const folder = mkdtempSync(join(tmpdir(), 'jackdaw-alerts-'))
    const isStore = profile === 'store'
    const cluster = new MonitoredCluster(isStore ? { profile, 'data-dir': join(folder, '{name}') } : { profile })
    const expectations: object[] = []
    try {
      await cluster.processes.startAll()
      await cluster.settle()
      await cluster.serve(20)
      if (!isStore) {
        for (let i = 0; i < 140; i++) await cluster.write(50)
        await cluster.serve(30)
        expectations.push(expectation(cluster, 'rate(jackdaw_evictions_total[15m]) > 0', '{}'))
      }
      await (profile === 'cache' ? cluster.rollSlowly() : cluster.roll())
      await cluster.settle()
      await cluster.serve(16)
      expectations.push(expectation(cluster, 'count_over_time(ALERTS{alertstate="firing"}[1d])'))

      await cluster.processes.end('jackdaw-2', 'SIGTERM')
      await cluster.serve(7)
      const alert = 'alertname="JackdawMemberMissing"'
      expectations.push(expectation(cluster, `ALERTS{alertstate="firing",${alert}}`, `{${alert}}`))
      assertQueries(INTERVAL_SECONDS, cluster.series(), expectations)
    } finally {
      await cluster.processes.close()
      rmSync(folder, { recursive: true })
    }
  })
}

function firing(seconds: number, ...names: string[]): object {
  return expectation({ seconds }, 'ALERTS{alertstate="firing"}', ...names.map((name) => `{alertname="Jackdaw${name}"}`))
}

for (const policy of ['noeviction', 'volatile-lru']) {
  test(`${policy}: alerts and the console warn before a store is full, and report its first refused write`, async () => {
    const cluster = new MonitoredCluster({ profile: 'store', 'eviction-policy': policy })
    try {
      await cluster.processes.startAll()
      await cluster.settle()
      await cluster.serve(10)
      assert.is((await cluster.overview()).advice === null, policy === 'noeviction')
      await until(async () => {
        await cluster.write(50)
        return /^The usable memory of .+ is 8\d % full/.test((await cluster.overview()).verdict.title)
      }, 'the warning')
      await cluster.serve(3)
      const warned = firing(cluster.seconds, 'MemoryFillingUp')

      const { url } = cluster.processes.members.get('jackdaw-0') as Process
      for (let i = 0, status = 0; status !== 507; i++) {
        assert.ok(i < 2000)
        status = (await fetch(`${url}/set`, { method: 'POST', body: `{"last-${i}":"${VALUE.repeat(4)}"}` })).status
      }
      for (let i = 0; i < 3; i++) {
        await cluster.scrape()
        await until(
          async () => (await cluster.overview()).verdict.title === 'Writes are refused: the memory is full.',
          'the headline',
        )
      }
      assert.is((await cluster.overview()).advice, null)
      assertQueries(INTERVAL_SECONDS, cluster.series(), [
        warned,
        firing(cluster.seconds, 'MemoryFillingUp', 'WritesRefused'),
      ])
    } finally {
      await cluster.processes.close()
    }
  })
}

/** Evaluates the rules on made-up series of one pod, whose names may lack the prefix. */
function evaluateSeries(all: Readonly<Record<string, string>>, ...expectations: object[]): void {
  const series = Object.entries({ 'build_info{}': '1x99', ...all }).map(([name, values]) => ({
    series: name.replace(/^(?!process_|nodejs_|jackdaw_)/, 'jackdaw_').replace('{', '{pod="jackdaw-0",'),
    values,
  }))
  assertQueries(INTERVAL_SECONDS, series, expectations)
}

test('a node that must not fail raises an alert after 15 minutes', () => {
  const risk = { 'node_loss_risk{node_name="east",effect="writes"}': '1x31 stale' }
  evaluateSeries(risk, firing(870), firing(900, 'NodeLossRisk'), firing(960))
})

test('socket buffers count towards the memory limit', () => {
  const memory = {
    'container_memory_limit_bytes{}': '100x60',
    'process_resident_memory_bytes{}': '70x60',
    'container_socket_bytes{}': '20x29 25x30',
  }
  evaluateSeries(memory, firing(870), firing(1500, 'MemoryNearLimit'))
})

test('a volume raises a warning above 80 %, and a critical alert if writes are refused', () => {
  const volume = {
    'disk_capacity_bytes{}': '100x60',
    'disk_free_bytes{}': '21x19 19x40',
    'disk_failing{}': '0x40 1x19',
    'refused_writes_total{cause="volume"}': '0x40 1x19',
  }
  evaluateSeries(
    volume,
    firing(570),
    firing(900, 'DiskFillingUp'),
    firing(1320, 'DiskFillingUp', 'DiskFailing', 'WritesRefused'),
  )
})

test('a lack of members raises an alert if it lasts, but not in a failover', () => {
  const never = expectation({ seconds: 900 }, 'count_over_time(ALERTS{alertstate="firing"}[1d])')
  evaluateSeries(
    { 'refused_writes_total{cause="members"}': '0x9 50 90x19 90+9x20' },
    never,
    firing(1200, 'WritesRefused'),
  )
})

test('misses raise an alert in a cache, but not in a store', () => {
  const misses = { 'gets_total{}': '0+99x99', 'hits_total{}': '0x99', 'role{role="primary"}': '1x99' }
  evaluateSeries({ ...misses, 'evictions_total{}': '5x99' }, firing(2700, 'HitRatioLow'))
  evaluateSeries({ ...misses, 'evictions_total{}': '0x99' }, firing(2700))
})

const errors = (fault: string, protocol: string): string => `errors_total{fault="${fault}",protocol="${protocol}"}`
const TRAFFIC = { 'resp_commands_total{}': '0+1000x99', 'text_commands_total{}': '0+1000x99' }

for (const [alert, series, below, above, forSeconds] of [
  ['ErrorRateHigh', errors('server', 'resp'), '0+9x99', '0+11x99', 330],
  ['ErrorRateHigh', errors('server', 'text'), '0+9x99', '0+11x99', 330],
  ['CommandsRefused', errors('client', 'resp'), '0+49x99', '0+51x99', 930],
  ['Overloaded', 'overloaded{}', '0.5x99', '0.51x99', 300],
  ['TakeoverNeeded', 'slots_needing_takeover{}', '0x99', '1x99', 60],
] as const) {
  test(`${series} raises ${alert} only above its threshold, and after its time`, () => {
    const others = { ...TRAFFIC, [errors('client', 'text')]: '0+999x99', [errors('client', 'http')]: '0+999x99' }
    evaluateSeries({ ...others, [series]: below }, firing(1200))
    evaluateSeries({ ...others, [series]: above }, firing(forSeconds - 30), firing(forSeconds, alert))
  })
}

test('the alerts read the metrics of a process under their standard names', () => {
  const series = {
    'container_memory_limit_bytes{}': '100x99',
    'container_socket_bytes{}': '3x99',
    'process_resident_memory_bytes{}': '90x99',
    'nodejs_eventloop_lag_p99_seconds{}': '1x99',
    'process_start_time_seconds{}': '0+30x99',
  }
  evaluateSeries(series, firing(600, 'MemoryNearLimit', 'EventLoopSlow', 'RestartLoop'))
})

test('refused Redis commands raise an alert even if none is executed', () => {
  evaluateSeries({ [errors('client', 'resp')]: '0+1x99' }, firing(930, 'CommandsRefused'))
})

/** The series of a process that starts at minute 30, and has these values at every scrape. */
function newProcess(values: Readonly<Record<string, number>>): Record<string, string> {
  const all = { process_start_time_seconds: 1800, slots_recovered_total: 0, disk_loaded_records: 0, ...values }
  return Object.fromEntries(Object.entries(all).map(([name, value]) => [`${name}{}`, `_x60 ${value}x39`]))
}

test('a loss or a disk failure before the first scrape raises an alert, for as long as a later one', () => {
  const lost = newProcess({ slots_lost_total: 1, disk_failures_total: 1 })
  const both = ['SlotsLost', 'DiskFailing']
  evaluateSeries(lost, firing(1860, ...both), firing(2370, ...both), firing(2400, 'SlotsLost'))
  evaluateSeries(lost, firing(2670, 'SlotsLost'), firing(2700))
  evaluateSeries(newProcess({ slots_lost_total: 1, slots_recovered_total: 1, disk_failures_total: 0 }), firing(1860))
})

test('a later loss raises an alert, unless the slots are recovered', () => {
  const lost = { 'slots_lost_total{}': '0x9 5x89' }
  evaluateSeries({ ...lost, 'slots_recovered_total{}': '0x19 5x79' }, firing(360, 'SlotsLost'), firing(600))
})

const EMPTIED = '{alertname="JackdawCacheEmptied"}'
const ALWAYS = '1x99'
const FROM_START = '_x60 1x39'
const AFTER_OUTAGE = '1 stale _x58 1x39'
const STARTS: readonly (readonly [rule: string, up: string, volume: string, records: number, fires: boolean])[] = [
  ['a restart without volumes', ALWAYS, '0x99', 0, true],
  ['a restart on a new volume', ALWAYS, ALWAYS, 0, true],
  ['a start on a new volume after a long outage', AFTER_OUTAGE, AFTER_OUTAGE, 0, true],
  ['a start without volumes after a long outage', AFTER_OUTAGE, '0x99', 0, false],
  ['a restart on the old volume', ALWAYS, ALWAYS, 1, false],
  ['a first installation', FROM_START, FROM_START, 0, false],
]

for (const [rule, up, volume, records, fires] of STARTS) {
  test(`${rule} is ${fires ? '' : 'not '}reported as an emptied cache`, () => {
    const started = newProcess({ slots_failed_over_total: 16384, disk_loaded_records: records })
    const at = (seconds: number, isFiring: boolean): object =>
      expectation({ seconds }, 'ALERTS{alertname="JackdawCacheEmptied"}', ...(isFiring ? [EMPTIED] : []))
    const series = { ...started, 'build_info{}': up, 'disk_free_bytes{}': volume }
    evaluateSeries(series, at(1800, fires), at(2670, fires), at(2700, false))
  })
}

test.run()
