/**
 * One run of the simulation: a cluster on virtual time, its clients, and the faults that the seed
 * has planned. Then all faults end, and the members must converge in bounded time. The outcome has
 * the violated invariants and the hash of the trace.
 */

import { AssertionError } from 'node:assert'
import { FEATURE_LEVEL } from '../../../src/model/peer-protocol.ts'
import { SLOT_COUNT, setUnshardedDatabases } from '../../../src/model/slot.ts'
import { cluster } from '../../support/cluster.ts'
import { DataWatch } from './data-watch.ts'
import { Exemptions } from './exemptions.ts'
import { Faults } from './faults.ts'
import { History } from './history/history.ts'
import { watchLabels } from './label-watch.ts'
import { loseAnyMember } from './lost-member.ts'
import { overlaps } from './overlaps.ts'
import { OwnershipWatch } from './ownership-watch.ts'
import { describePlan, planOf } from './plan.ts'
import { restarts } from './restarts.ts'
import { StreamWatch } from './stream-watch.ts'
import { Timeline } from './timeline.ts'
import { Trace } from './trace.ts'
import { type Outcome, Verdict } from './verdict.ts'
import { Volumes } from './volumes.ts'
import { Clients } from './workloads/clients.ts'
import { Collections } from './workloads/collections.ts'
import { ExpiringKeys } from './workloads/expiring-keys.ts'
import { Fillers } from './workloads/fillers.ts'
import { LeasedFills } from './workloads/leased-fills.ts'
import { NearCaches } from './workloads/near-caches.ts'
import { Pairs } from './workloads/pairs.ts'
import { Pipelines } from './workloads/pipelines.ts'
import { Scripts } from './workloads/scripts.ts'
import { Transfers } from './workloads/transfers.ts'
import { Watchers } from './workloads/watchers.ts'
import { WriterWatch } from './writer-watch.ts'

export interface RunOptions {
  /** Prints the logs of the members and all requests. */
  readonly print?: boolean
  /** After the first violation, the run waits for nothing more. Later violations mean nothing. */
  readonly endsEarly?: boolean
}

/** One of 23 seeds runs `restarts.ts` instead of its plan. */
const [RESTART_SEED, RESTART_SEEDS] = [13, 23]
/** One of 61 seeds runs `overlaps.ts`, and so does every seed from `ALL_OVERLAPS_FROM`. */
const [OVERLAP_SEED, OVERLAP_SEEDS] = [39, 61]
export const ALL_OVERLAPS_FROM = 100_000_000
const QUIET_MS = 1500
const FILL_MS = 60_000
const AFTER_HEAL_MS = 2000
const AGREED_MS = 3000
/**
 * Time to replace the copies of absent members and to move slots back to their preferred owners.
 */
const CONVERGE_MS = 90_000
const MOVES_MS = 400_000
/** `QUORUM_TERM_AFTER_MS` and a margin. */
const QUORUM_TERMS_MS = 15_000
/** Time for a primary to release the replicas that stood in for others. */
const RELEASE_MS = 15_000

/** Runs one seed. Violations and failed assertions are part of the outcome and are not thrown. */
export function chaos(seed: number, options: RunOptions = {}): Outcome {
  try {
    if (seed >= ALL_OVERLAPS_FROM || seed % OVERLAP_SEEDS === OVERLAP_SEED) return overlaps(seed, options.print)
    return seed % RESTART_SEEDS === RESTART_SEED ? restarts(seed, options.print) : runSeed(seed, options)
  } catch (error) {
    if (!(error instanceof AssertionError)) throw error
    // The member would have crashed, and its state is undefined, so the run ends here.
    const story = [`an assertion failed: ${error.stack}`]
    const plan = describePlan(planOf(seed))
    return {
      seed,
      violations: [],
      failed: true,
      story,
      plan,
      trace: 'none',
      events: 0,
      virtualMs: 0,
      answers: {},
      exemptions: {},
    }
  } finally {
    // Members set this for the whole process.
    setUnshardedDatabases(0)
  }
}

function runSeed(seed: number, { print = false, endsEarly = false }: RunOptions): Outcome {
  const plan = planOf(seed)
  const { maxMemoryBytes, evictionPolicy, unshardedDatabases, partition } = plan
  // The gossip about level 1 would change the course of the pinned seeds.
  const maxFeatureLevel = plan.pipelines ? FEATURE_LEVEL : 0
  const run = cluster({
    nodes: plan.nodes,
    seed,
    replicas: plan.replicas,
    zones: plan.zones,
    network: { loss: plan.loss, duplication: plan.duplication, maxDelayMs: plan.maxDelayMs },
    node: { maxMemoryBytes, evictionPolicy, unshardedDatabases, partition, maxFeatureLevel, ...plan.lifetimes },
    gossipedDatabasesOf: () => unshardedDatabases,
    verbose: print,
  })
  const verdict = new Verdict(() => run.clock.now())
  const trace = new Trace(run, print)
  const faults = new Faults(run, plan, trace)
  const timeline = new Timeline(run, faults)
  const exemptions = new Exemptions(plan, timeline)
  const history = new History(run, plan, timeline, verdict)
  const clients = new Clients(run, plan, { history, timeline, exemptions, trace, verdict })
  const expiringKeys = new ExpiringKeys(run, plan, { timeline, exemptions, trace, verdict })
  const transfers = new Transfers(run, plan, { exemptions, trace, verdict })
  const pairs = new Pairs(run, plan, verdict)
  const scripts = new Scripts(run, plan, { exemptions, trace, verdict })
  const pipelines = new Pipelines(run, plan, exemptions, verdict)
  const collections = new Collections(run, plan, { exemptions, trace, verdict })
  const nearCaches = new NearCaches(run, plan, { trace, verdict })
  const leasedFills = new LeasedFills(run, plan, { exemptions, trace, verdict })
  const watchers = new Watchers(run, plan, { leasedFills, verdict })
  const fillers = new Fillers(run, plan, verdict)
  const streams = new StreamWatch(verdict)
  const ownership = new OwnershipWatch(run, plan, faults, verdict)
  const data = new DataWatch(run, plan, { timeline, faults, trace, verdict })
  const volumes = plan.disks ? new Volumes(run, plan, { timeline, trace, verdict }) : null
  const writers = plan.partition === 'refuse' ? new WriterWatch(run, faults, verdict) : null
  run.platform.allowsLabels = true
  watchLabels(run, timeline, verdict)
  const watchOwnership = run.clock.observer
  run.clock.observer = () => {
    watchOwnership?.()
    timeline.afterEvent()
    pairs.afterEvent()
  }
  run.watcher = {
    started(instance) {
      const stop = instance.node.stop.bind(instance.node)
      instance.node.stop = (ms, done) => {
        timeline.ended(instance)
        stop(ms, () => {
          timeline.findDivisions()
          done()
        })
      }
      // First, because the recovery of a full store can evict entries.
      timeline.started(instance)
      volumes?.started(instance)
      ownership.started(instance)
      writers?.started(instance)
      history.started(instance)
      data.started(instance)
      streams.started(instance)
      if (plan.scripts) scripts.started(instance)
      pipelines.started(instance)
      transfers.started(instance)
    },
    closing: (instance, done) => (volumes === null ? done() : volumes.closing(instance, done)),
    ended(instance) {
      volumes?.ended(instance)
      ownership.ended(instance)
      writers?.ended(instance)
      timeline.ended(instance)
      data.ended(instance)
    },
  }
  const within = (ms: number, done: () => boolean, stepMs: number): boolean => {
    const endMs = run.clock.now() + ms
    while (!done() && run.clock.now() < endMs && !(endsEarly && verdict.failed)) run.clock.advance(stepMs)
    return done()
  }
  faults.startAll()
  if (plan.dividedMs === 0 && !within(60_000, () => run.disagreement() === null, 100)) {
    verdict.broken('members converge', `after the start: ${run.disagreement()}`)
  }
  clients.start()
  expiringKeys.start()
  transfers.start()
  pairs.start()
  scripts.start()
  pipelines.start()
  collections.start()
  nearCaches.start()
  leasedFills.start()
  watchers.start()
  fillers.start()
  run.clock.advance(QUIET_MS)
  if (!within(FILL_MS, () => !fillers.isFilling, 100))
    verdict.broken('stores become full', `not after ${FILL_MS} ms\n${run.describe()}`)
  faults.begin()
  if (!(endsEarly && verdict.failed)) run.clock.advance(plan.chaosMs)
  faults.heal()
  fillers.healed()
  if (!within(MOVES_MS, () => faults.settled, 100))
    verdict.broken('members converge', `a planned change does not end\n${run.describe()}`)
  run.clock.advance(AFTER_HEAL_MS)
  clients.stop()
  expiringKeys.stop()
  transfers.stop()
  pairs.stop()
  scripts.stop()
  pipelines.stop()
  collections.stop()
  nearCaches.stop()
  leasedFills.stop()
  fillers.stop()
  // All members may agree during a transfer: the target has taken the slots, and the former owner
  // does not know yet.
  const moving = (): boolean =>
    [...run.instances.values()].some(({ node }) => node.stats().replication.migratingSlots > 0)
  const agreed = (): boolean =>
    clients.underWay === 0 &&
    transfers.idle &&
    pairs.idle &&
    scripts.idle &&
    pipelines.idle &&
    collections.idle &&
    nearCaches.idle &&
    leasedFills.idle &&
    fillers.idle &&
    !moving() &&
    run.disagreement() === null &&
    membershipDisagreement(run.instances.values()) === null
  // The agreement must last, because slots may still move back to their preferred owners.
  let agreedSinceMs = Number.POSITIVE_INFINITY
  const settled = (): boolean => {
    agreedSinceMs = agreed() ? Math.min(agreedSinceMs, run.clock.now()) : Number.POSITIVE_INFINITY
    return run.clock.now() - agreedSinceMs >= AGREED_MS
  }
  if (within(CONVERGE_MS, settled, 250)) {
    data.judge()
    clients.readAll()
    expiringKeys.judge()
    transfers.judge()
    scripts.judge()
    collections.judge()
    nearCaches.judge()
    leasedFills.judge()
    if (!within(QUORUM_TERMS_MS, () => minoritySlots(run.instances.values()) === 0, 250)) {
      verdict.broken(
        'minority terms end',
        `${minoritySlots(run.instances.values())} slots have minority terms ${QUORUM_TERMS_MS} ms after all agreed`,
      )
    }
    const surplus = (): number => surplusReplicas(run.instances.values(), plan.replicas)
    if (!within(RELEASE_MS, () => surplus() <= 0, 250))
      verdict.broken('surplus replicas are released', `${surplus()} are left ${RELEASE_MS} ms after all agreed`)
  } else {
    const why =
      run.disagreement() ??
      membershipDisagreement(run.instances.values()) ??
      (moving() ? 'transferring slots are not taken' : `${clients.underWay} requests are not answered`)
    verdict.broken(
      why.includes('differs') ? 'copies converge' : 'members converge',
      `${why} ${CONVERGE_MS} ms after the last fault\n${run.describe()}`,
    )
  }
  clients.judge()
  streams.judge()
  if (!plan.full) loseAnyMember(run, verdict)
  verdict.close()
  const virtualMs = run.clock.now()
  run.watcher = null
  run.close()
  return {
    seed,
    violations: verdict.violations,
    failed: verdict.failed,
    story: verdict.describe(),
    plan: describePlan(plan),
    trace: trace.digest(),
    events: trace.events,
    virtualMs,
    answers: Object.fromEntries(clients.answers),
    exemptions: exemptions.used,
  }
}

type Instances = Iterable<{ readonly name: string; readonly node: import('../../../src/node/node.ts').Node }>

function minoritySlots(instances: Instances): number {
  let count = 0
  for (const { node } of instances) {
    const { replication } = node.internals
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (replication.isPrimary(slot) && replication.term(slot)?.hasQuorum === false) count++
  }
  return count
}

/** Counts the copies of all slots that are kept up to date, beyond the configured number. */
function surplusReplicas(instances: Instances, replicas: number): number {
  let copies = 0
  for (const { node } of instances) {
    const { inSyncSlots, replicaSlotsOutOfSync } = node.stats().replication
    copies += inSyncSlots + replicaSlotsOutOfSync
  }
  return copies - (replicas + 1) * SLOT_COUNT
}

/** Each running member must see all others as alive, with their present generation. */
function membershipDisagreement(instances: Instances): string | null {
  const all = [...instances]
  for (const { name, node } of all) {
    for (const other of all) {
      if (other.name === name) continue
      const member = node.internals.membership.member(other.name)
      const { generation } = other.node.internals.membership.self()
      if (member?.state === 'alive' && member.generation === generation) continue
      return `to ${name}, ${other.name} of generation ${generation} is ${member?.state ?? 'unknown'} with generation ${member?.generation}`
    }
    for (const { name: stranger, state } of node.internals.membership.members()) {
      if ((state === 'alive' || state === 'suspect') && !all.some((other) => other.name === stranger))
        return `to ${name}, ${stranger} is ${state}`
    }
  }
  return null
}
