/** The monitor of a virtual cluster: what the console says about members, failures and copies. */

import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { clusterReport } from '../../../src/cache/topology/cluster-report.ts'
import { NO_MISSES } from '../../../src/model/removal-reason.ts'
import { SLOT_COUNT, UNSHARDED_SLOT } from '../../../src/model/slot.ts'
import type { Node } from '../../../src/node/node.ts'
import { CopyProgress } from '../../../src/observability/overview/copy-progress.ts'
import type { Counters } from '../../../src/observability/overview/history.ts'
import { Monitor, type MonitorParts } from '../../../src/observability/overview/index.ts'
import type { Overview } from '../../../src/observability/overview/overview-types.ts'
import { type Cluster, cluster } from '../../support/cluster.ts'
import { memberStats } from '../../support/fake-topology.ts'
import { getOf, setOf } from '../../support/operations.ts'

const test = suite('monitoring: monitor')

const BOUNDS = [0.001, 0.01]

function monitorOf(members: Cluster, name: string, parts: Partial<MonitorParts> = {}): Monitor {
  const { node, clock } = members.instance(name)
  const monitor = new Monitor({
    clock,
    nowMs: () => node.cache.nowMs,
    calls: node.calls,
    clusterInfo: node.clusterInfo,
    topology: node.cache.topology,
    version: '1.2.3',
    replicas: 1,
    maxStaleMs: 0,
    profile: 'cache',
    isSharded: true,
    bounds: BOUNDS,
    refusals: { unexpected: 2, recentCauses: [], faults: [] },
    protectedShare: () => node.store.protectedShare,
    isPrimary: () => node.isPrimary(UNSHARDED_SLOT),
    primaryService: null,
    layout: () => ({ pods: [], wantedPods: 3, needsMajority: false, needsReplica: false }),
    projection: () => node.store.projection(node.cache.nowMs),
    resizeCommand: () => '',
    stalled: () => node.stalledMembers,
    awaited: () => node.awaitedMembers,
    waitingPods: () => [],
    needsTakeover: () => node.needsTakeover,
    isOverloaded: () => false,
    counters: () => countersOf(node),
    slots: () => {
      const { movedTotal, slotsLostTotal } = node.stats().replication
      return { failedOver: node.failedOverFrom, transferred: movedTotal, lost: slotsLostTotal }
    },
    ...parts,
  })
  monitor.start()
  return monitor
}

function countersOf(node: Node): Counters {
  const { store, cache } = node.stats()
  return {
    requests: { http: 0, resp: cache.getsTotal, text: 0, grpc: 0 },
    errors: 0,
    gets: cache.getsTotal,
    local: cache.localTotal,
    forwarded: cache.forwardedTotal,
    crossZone: cache.crossZoneTotal,
    hits: cache.hitsTotal,
    misses: NO_MISSES,
    expired: store.expiredTotal,
    evicted: store.evictedTotal,
    durations: [cache.getsTotal, 0, 0],
    cpuMs: 0,
    keys: node.primaryKeys,
    bytes: store.bytes,
    maxBytes: store.maxBytes,
    lagMs: 7,
  }
}

test('the verdict and the events follow a failure and the return of the member', () => {
  const members = cluster({ nodes: 3, seed: 5 })
  members.startAll()
  const names = [...members.instances.keys()].sort()
  const monitors = new Map(names.map((name) => [name, monitorOf(members, name)]))
  const seen = (name: string, afterStep = 0): Overview => {
    let result: Overview | null = null
    monitors.get(name)?.overview(afterStep, (overview) => {
      result = overview
    })
    members.runUntil(() => result !== null, 3000, 'the overview')
    return result as unknown as Overview
  }
  const [first = '', , last = ''] = names
  members.untilReady()
  const { cache } = members.instance(first).node
  for (let i = 0; i < 300; i++) cache.execute(setOf(`key ${i}`, 'value'), () => {})
  members.clock.advance(11_000)

  const healthy = seen(first)
  assert.is(healthy.verdict.title, 'Every key is served and has a replica.')
  assert.ok(healthy.verdict.update.mayStart)
  assert.is(healthy.refused, 6)
  assert.equal(
    healthy.members.map(({ name }) => name),
    names,
  )
  assert.is(
    healthy.members.reduce((sum, { keys }) => sum + (keys ?? 0), 0),
    300,
  )
  assert.is(
    healthy.slots.reduce((sum, { slots }) => sum + slots, 0),
    SLOT_COUNT,
  )
  assert.ok((healthy.samples[last]?.length ?? 0) >= 2)
  assert.equal(seen(first, healthy.samples[first]?.at(-1)?.[0]).samples[last], [])

  // The table shows a burst at the same time as the chart, which omits the latest step.
  for (let i = 0; i < 300; i++) cache.execute(getOf(`key ${i}`), () => {})
  for (let i = 0; i < 3; i++) {
    members.clock.advance(5000)
    const { samples, figures, members: rows } = seen(first)
    const charted = (figure: string) => samples[first]?.at(-2)?.[figures.indexOf(figure) + 1]
    assert.equal([rows[0]?.requests, rows[0]?.lagMs], [charted('resp'), charted('lagMs')])
  }

  monitors.get(last)?.close()
  members.kill(last, true)
  members.runUntil(() => seen(first).verdict.level === 'bad', 10_000, 'the failure', 250)
  const failed = seen(first)
  assert.match(failed.verdict.title, last)
  assert.not.ok(failed.verdict.update.mayStart)
  assert.is(failed.members.at(-1)?.state, 'down')
  assert.is(failed.members.at(-1)?.requests, null)
  assert.is(failed.refused, 4)
  // With two copies of each entry, two members hold as much as one.
  const { maxBytes } = members.instance(first).node.stats().store
  assert.equal([healthy.capacity.maxBytes, failed.capacity.maxBytes], [1.5 * maxBytes, maxBytes])
  // The others keep its history.
  assert.ok((failed.samples[last]?.length ?? 0) >= 2)

  members.clock.advance(5000)
  assert.match(
    textsOf(seen(first)),
    new RegExp(`${names[0]} and ${names[1]} took over [\\d,]+ slots of ${last} within [\\d.]+ s`),
  )
  members.start(last)
  monitors.set(last, monitorOf(members, last))
  members.untilReady()
  members.clock.advance(10_000)
  const back = seen(first)
  assert.is(back.verdict.level, 'ok')
  assert.match(textsOf(back), new RegExp(`${last} is back after [\\d.]+ s`))
  assert.match(textsOf(back), `${last} failed`)
  assert.not.match(textsOf(back), 'no replica')
  // The new process has its earlier history again.
  assert.equal(seen(last).samples[last]?.[0], healthy.samples[last]?.[0])
  for (const monitor of monitors.values()) monitor.close()
  members.close()
})

/** Returns the overview of `monitor`, and lets the time pass that it needs. */
function overviewFrom(members: Cluster, monitor: Monitor): Overview {
  const seen: Overview[] = []
  monitor.overview(0, (overview) => seen.push(overview))
  members.runUntil(() => seen.length > 0, 3000, 'the overview')
  return seen[0] as Overview
}

test('if two members fail together, the events give the slots of each', () => {
  const members = cluster({ nodes: 3, seed: 5 })
  members.startAll()
  members.untilReady()
  const monitor = monitorOf(members, 'jackdaw-0')
  members.clock.advance(11_000)
  const others = overviewFrom(members, monitor).members.slice(1)
  for (const { name } of others) members.kill(name, true)
  members.clock.advance(30_000)
  const texts = textsOf(overviewFrom(members, monitor))
  for (const { name, slots } of others) assert.match(texts, `took over ${slots} slots of ${name} `)
  members.close()
})

test('an event stays as it is while every member is replaced', () => {
  const members = cluster({ nodes: 3, seed: 5 })
  members.startAll()
  members.untilReady()
  const monitors = new Map([...members.instances.keys()].map((name) => [name, monitorOf(members, name)]))
  let past: string[] = []
  for (const [name, monitor] of [...monitors]) {
    monitor.close()
    members.kill(name, true)
    members.clock.advance(11_000)
    members.start(name)
    const successor = monitorOf(members, name)
    members.untilReady()
    members.clock.advance(15_000)
    const events = textsOf(overviewFrom(members, successor)).split('\n')
    assert.equal(events.slice(events.length - past.length), past)
    past = events
  }
  assert.is(past.filter((text) => text.includes('took over')).length, 3)
  members.close()
})

test('a stopped pod is absent for as long as the StatefulSet expects it', () => {
  const members = cluster({ nodes: 3, seed: 5 })
  members.startAll()
  members.untilReady()
  const monitor = monitorOf(members, 'jackdaw-0')
  const after = (ms: number): unknown[] => {
    let seen: unknown[] = []
    members.clock.advance(ms)
    monitor.overview(0, ({ absent, verdict }) => {
      seen = [absent, verdict.update.title]
    })
    members.clock.advance(3000)
    return seen
  }
  members.stop('jackdaw-2', () => {})
  assert.equal(after(60_000), [['jackdaw-2'], 'Wait'])
  members.platform.scale(2)
  assert.equal(after(1000), [[], 'May start now'])
  monitor.close()
  members.close()
})

test('an event says so if a failover has lost keys, and so does the headline for 15 minutes', () => {
  const members = cluster({ nodes: 3, seed: 5, replicas: 0 })
  members.startAll()
  members.untilReady()
  const [first = '', , last = ''] = [...members.instances.keys()]
  const monitor = monitorOf(members, first)
  members.kill(last, true)
  members.clock.advance(15_000)
  const seen: Overview[] = []
  for (const ms of [15 * 60_000, 3000]) {
    monitor.overview(0, (overview) => seen.push(overview))
    members.clock.advance(ms)
  }
  const [early, late] = seen as [Overview, Overview]
  assert.match(textsOf(early), /found no in-sync replica for [\d,]+ slots/)
  assert.match(early.verdict.title, /^Keys were lost at [\d:]+ UTC\.$/)
  assert.not.match(late.verdict.title, 'lost')
  monitor.close()
  members.close()
})

test('the requests of a member include those that got an error', () => {
  const members = cluster({ nodes: 1, seed: 5 })
  members.startAll()
  members.untilReady()
  const { node, clock } = members.instance('jackdaw-0')
  const total = (perSecond: number): number => (perSecond * clock.now()) / 1000
  const monitor = monitorOf(members, 'jackdaw-0', {
    counters: () => ({ ...countersOf(node), requests: { http: total(9), resp: 0, text: 0, grpc: 0 } }),
    refusals: {
      unexpected: 0,
      recentCauses: [],
      get faults() {
        return [
          { labels: { protocol: 'http', fault: 'server' }, value: total(52) },
          // These are among the 9 requests.
          { labels: { protocol: 'http', fault: 'client' }, value: total(2) },
          // These were refused before they counted as requests.
          { labels: { protocol: 'resp', fault: 'client' }, value: total(4) },
        ]
      },
    },
  })
  members.clock.advance(20_000)
  const requests: unknown[] = []
  monitor.overview(0, (overview) => requests.push(overview.members[0]?.requests))
  assert.equal(requests, [9 + 52 + 4])
  members.close()
})

test('an overload with short pauses has one event for its start and one for its end', () => {
  const members = cluster({ nodes: 1, seed: 5 })
  members.startAll()
  members.untilReady()
  let isOverloaded = false
  const monitor = monitorOf(members, 'jackdaw-0', { isOverloaded: () => isOverloaded })
  const shown: string[][] = []
  for (isOverloaded of [true, false, true, false, false]) {
    members.clock.advance(8000)
    monitor.overview(0, (overview) => shown.push(textsOf(overview).match(/.*overload.*/g) ?? []))
  }
  const began = ['jackdaw-0 became overloaded.']
  assert.equal(shown, [began, began, began, began, ['The overload of jackdaw-0 ended.', ...began]])
  members.close()
})

test('the wait before a copy begins does not count for its speed', () => {
  const progress = new CopyProgress()
  const update = (outOfSyncSlots: number, nowMs: number): void =>
    progress.update([{ name: 'b', lagMs: 0, backlogBytes: 0, outOfSyncSlots }], nowMs)
  update(100, 0)
  update(100, 20_000)
  update(50, 21_000)
  assert.equal(progress.running(21_000), [{ to: 'b', slots: 100, done: 50, forMs: 1000 }])
})

function textsOf({ events }: Overview): string {
  return events.map(({ text }) => text).join('\n')
}

test('the verdict names a member that gets no data through, until it is back', () => {
  const members = cluster({ nodes: 3, seed: 6 })
  members.startAll()
  members.untilReady()
  const [monitor] = [...members.instances.keys()].map((name) => monitorOf(members, name))
  const titleAfter = (ms: number): string => {
    let title = ''
    members.clock.advance(ms)
    monitor?.overview(0, ({ verdict }) => {
      title = verdict.title
    })
    members.runUntil(() => title !== '', 3000, 'the overview')
    return title
  }
  const broken = members.instance('jackdaw-2').host
  for (const name of ['jackdaw-0', 'jackdaw-1']) {
    members.network.loseLarge(members.instance(name).host, broken)
    members.network.reset(members.instance(name).host, broken)
  }
  assert.is(titleAfter(60_000), 'No data gets through to jackdaw-2.')
  members.network.joinAll()
  assert.is(titleAfter(30_000), 'Every key is served and has a replica.')
  members.close()
})

test('a store shows one primary, a shared node and a failover, and no slots', () => {
  const members = cluster({ nodes: 3, seed: 5, replicas: 2, node: { unshardedDatabases: 0xffff, partition: 'refuse' } })
  members.startAll()
  members.untilReady()
  const names = [...members.instances.keys()]
  const pods = names.map((name, i) => ({ name, node: i === 0 ? 'east' : 'west' }))
  const layout = () => ({ pods, wantedPods: 3, needsMajority: true, needsReplica: true })
  const monitors = names.map((name) => monitorOf(members, name, { isSharded: false, replicas: 2, layout }))
  const primary = names.find((name) => members.instance(name).node.isPrimary(UNSHARDED_SLOT)) ?? ''
  const seenLater = (): Overview => {
    const seen: Overview[] = []
    members.clock.advance(6000)
    monitors.find((_, i) => names[i] !== primary)?.overview(0, (overview) => seen.push(overview))
    members.runUntil(() => seen.length > 0, 3000, 'the overview')
    return seen[0] as Overview
  }
  members.instance(primary).node.cache.execute(setOf('key', 'value'), () => {})
  const shared = seenLater()
  assert.equal(
    shared.members.map(({ role, keys }) => [role, keys]),
    names.map((name) => [name === primary ? 'primary' : 'replica', 1]),
  )
  assert.is(shared.verdict.title, 'The loss of node west would stop writes.')
  assert.match(shared.verdict.text, /^jackdaw-1 and jackdaw-2 run there.*DoNotSchedule/)

  monitors[names.indexOf(primary)]?.close()
  members.kill(primary, true)
  const failed = seenLater()
  const next = failed.members.find(({ role }) => role === 'primary')?.name
  assert.is(failed.verdict.title, `${next} is the primary, but ${primary} is down.`)
  assert.match(textsOf(failed), `${next} became the primary.`)
  assert.not.match(textsOf(failed) + JSON.stringify(failed.verdict), /slot|may be lost/)
  members.close()
})

test('a failing volume is reported as refused writes in a store, but not in a cache', () => {
  const members = cluster({ nodes: 1, seed: 5 })
  members.startAll()
  members.untilReady()
  const real = members.instance('jackdaw-0').node.cache.topology
  const figures = memberStats({ volume: { usedBytes: 1, capacityBytes: 9, isFailing: true } })
  let needsMajority = false
  const monitor = monitorOf(members, real.self, {
    topology: {
      self: real.self,
      snapshot: () => real.snapshot(),
      report: (_, done) => done(clusterReport(real.snapshot(), new Map([[real.self, figures]]), [], false)),
    },
    layout: () => ({ pods: [], wantedPods: 1, needsMajority, needsReplica: false }),
  })
  const titles: string[] = []
  for (needsMajority of [true, false]) monitor.overview(0, ({ verdict }) => titles.push(verdict.title))
  assert.equal(titles, [
    'Writes are refused: a volume is full or failing.',
    'Changes are not reaching the volume of jackdaw-0.',
  ])
  members.close()
})

test.run()
