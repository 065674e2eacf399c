/**
 * Monitor: what the console shows of the cluster. Each member keeps the figures of its last 15
 * minutes and a log of events. The member that serves the console asks the others for theirs.
 */

import {
  type CacheCalls,
  type ClusterInfo,
  type MemberRole,
  rangesInUse,
  roleOf,
  type Topology,
} from '../../cache/index.ts'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { type Clock, type Timer, untilNext } from '../../lib/clock.ts'
import { decode, encode } from '../../lib/protobuf.ts'
import { isLive } from '../../model/member-state.ts'
import type { MissProjection } from '../../model/miss-projection.ts'
import type { ResizeCommand } from '../memory-advice.ts'
import { MONITOR_RESPONSE } from '../messages.ts'
import type { RefusalLog } from '../refusal-log.ts'
import type { StopWait } from './concerns.ts'
import { CopyProgress } from './copy-progress.ts'
import { EventLog, NOTICE_MS } from './events.ts'
import { type Counters, History, KEPT_SAMPLES, STEP_MS } from './history.ts'
import { type NodeLayout, type NodeRisk, nodeRisksOf } from './node-risks.ts'
import { overviewOf } from './overview.ts'
import type { MemberFigures, Overview } from './overview-types.ts'

/**
 * How often a member fetches the monitoring figures of the other members, so that a member's
 * history is still available after that member fails.
 */
const GATHER_MS = STEP_MS
const ASK_MS = 1000
/**
 * The console's `full` event says that a member began to evict entries. A new such event is
 * recorded only after this much time without evictions.
 */
const EVICTION_PAUSE_MS = 10 * 60_000
/** An overload that returns within this time counts as the same one in the console's events. */
const OVERLOAD_PAUSE_MS = 10_000

/**
 * Three slot counts since this member's start: the slots that it has taken over in a failover,
 * those that it has taken over without their data, and those that it has transferred to others.
 */
export interface SlotCounters {
  /** By the name of the previous primary. */
  readonly failedOver: ReadonlyMap<string, number>
  readonly lost: number
  readonly transferred: number
}

export interface MonitorParts {
  readonly clock: Clock
  /** Returns the cluster time in ms since 1970. */
  readonly nowMs: () => number
  readonly calls: Pick<CacheCalls, 'call' | 'handle'>
  readonly clusterInfo: Pick<ClusterInfo, 'version' | 'members' | 'replicas' | 'ready'>
  readonly topology: Pick<Topology, 'self' | 'snapshot' | 'report'>
  readonly version: string
  /** The number of replicas that each slot should have. */
  readonly replicas: number
  /**
   * The option `maxStaleMs`: how stale a replica may be to answer a read, unless the client says
   * otherwise.
   */
  readonly maxStaleMs: number
  readonly profile: string
  /** False if no database is sharded. */
  readonly isSharded: boolean
  /** Upper bounds of the buckets of `Counters.durations`, in seconds. */
  readonly bounds: readonly number[]
  readonly counters: () => Counters
  readonly slots: () => SlotCounters
  readonly projection: () => MissProjection
  readonly resizeCommand: ResizeCommand
  /**
   * Returns the members that answer gossip probes but cannot be sent any data. The usual cause is a
   * wrong MTU, which makes the network drop large packets.
   */
  readonly stalled: () => readonly string[]
  readonly awaited: () => readonly string[]
  readonly waitingPods: () => readonly StopWait[]
  readonly needsTakeover: () => boolean
  readonly isOverloaded: () => boolean
  readonly refusals: Pick<RefusalLog, 'unexpected' | 'recentCauses' | 'faults'>
  readonly protectedShare: () => number
  readonly layout: () => NodeLayout
  /** Whether this member is the primary of the databases that are not sharded. */
  readonly isPrimary: () => boolean
  readonly primaryService: string | null
}

export class Monitor {
  readonly #parts: MonitorParts
  readonly #history: History
  readonly #events = new EventLog()
  readonly #copies = new CopyProgress()
  /**
   * The generation (process start time) and state of each member at the last check, by member name.
   * They are kept to detect changes.
   */
  #members = new Map<string, string>()
  #clusterInfoVersion = ''
  #ready = false
  #isPrimary = false
  #slots: SlotCounters = { failedOver: new Map(), lost: 0, transferred: 0 }
  #evicted = 0
  #evictedMs = Number.NEGATIVE_INFINITY
  /** The cluster time at which this member was last overloaded. `null` once that has ended. */
  #overloadedMs: number | null = null
  #timer: Timer | null = null
  #gatheredMs = Number.NEGATIVE_INFINITY
  /**
   * The latest monitoring figures of the other members, by member name. A member's figures are kept
   * while it is down.
   */
  readonly #others = new Map<string, MemberFigures>()

  constructor(parts: MonitorParts) {
    this.#parts = parts
    this.#history = new History(parts.bounds)
    parts.calls.handle(CallKind.MONITOR, (from, body, respond) => {
      const { afterStep } = decode(proto.MonitorRequest, body)
      const yours = afterStep === 0 ? (this.#others.get(from.name)?.samples ?? []) : []
      respond?.(MONITOR_RESPONSE.encode({ ...this.#ownFigures(afterStep), yours }))
    })
  }

  start(): void {
    this.#tick()
  }

  close(): void {
    this.#timer?.cancel()
  }

  /**
   * Builds the overview of the cluster, which takes up to 2 s. Of the history, it includes
   * only the samples whose step number (time divided by `STEP_MS`) is above `afterStep`.
   */
  overview(afterStep: number, done: (overview: Overview) => void): void {
    const { topology, profile, isSharded, replicas, maxStaleMs, nowMs, resizeCommand } = this.#parts
    this.#gather(() =>
      topology.report(false, (report) => {
        const figures = new Map([[topology.self, this.#ownFigures(0)], ...this.#others])
        const { ranges, members } = topology.snapshot()
        const respPort = members[0]?.ports.resp ?? 0
        done(
          overviewOf({
            report,
            respPort,
            ranges,
            figures,
            records: this.#events.records,
            profile,
            isSharded,
            replicas,
            maxStaleMs,
            nowMs: nowMs(),
            afterStep,
            resizeCommand,
            primaryService: this.#parts.primaryService,
            needsVolume: this.#parts.layout().needsMajority,
            nodeRisks: this.nodeRisks(),
            waitingPods: this.#parts.waitingPods(),
          }),
        )
      }),
    )
  }

  /** The role of this member, if no database is sharded. */
  role(): MemberRole | undefined {
    const { members, ranges } = this.#parts.topology.snapshot()
    return members[0] && roleOf(members[0], ranges)
  }

  nodeRisks(): NodeRisk[] {
    const { members, ranges } = this.#parts.topology.snapshot()
    return nodeRisksOf(this.#parts.layout(), members, rangesInUse(ranges))
  }

  /** Fetches the current figures and the new samples of all other live members. */
  #gather(done: () => void): void {
    const { clock, calls, clusterInfo, topology } = this.#parts
    this.#gatheredMs = clock.now()
    const members = clusterInfo.members()
    for (const name of this.#others.keys())
      if (!members.some((member) => member.name === name)) this.#others.delete(name)
    const names = members.filter((member) => member.name !== topology.self && isLive(member)).map(({ name }) => name)
    let open = names.length
    if (open === 0) done()
    for (const name of names) {
      const known = this.#others.get(name)?.samples ?? []
      const request = encode(proto.MonitorRequest, { afterStep: known.at(-1)?.[0] ?? 0 })
      calls.call(name, CallKind.MONITOR, request, ASK_MS, (_failure, body) => {
        if (body !== null) {
          const { yours, ...figures } = MONITOR_RESPONSE.decode(body)
          this.#history.restore(yours)
          this.#events.merge(figures.events)
          const samples = [...known, ...figures.samples].slice(-KEPT_SAMPLES)
          this.#others.set(name, { ...figures, events: [], samples })
        }
        if (--open === 0) done()
      })
    }
  }

  #ownFigures(afterStep: number): MemberFigures {
    return {
      version: this.#parts.version,
      samples: this.#history.after(afterStep),
      events: this.#events.records,
      copies: this.#copies.running(this.#parts.clock.now()),
      refused: this.#parts.refusals.unexpected,
      projection: this.#parts.projection(),
      stalled: this.#parts.stalled(),
      awaited: this.#parts.awaited(),
      needsTakeover: this.#parts.needsTakeover(),
      protectedShare: this.#parts.protectedShare(),
      refusedWrites: this.#parts.refusals.recentCauses,
      isOverloaded: this.#parts.isOverloaded(),
    }
  }

  readonly #tick = (): void => {
    const { clock, nowMs, counters, clusterInfo } = this.#parts
    this.#timer = clock.after(untilNext(clock, NOTICE_MS), this.#tick)
    this.#history.tick(nowMs(), () => {
      const now = counters()
      this.#noticeEvictions(now.evicted)
      return { ...now, faults: this.#parts.refusals.faults }
    })
    this.#copies.update(clusterInfo.replicas(), clock.now())
    this.#noticeMembers()
    this.#noticeSlots()
    this.#noticeOverload()
    if (clock.now() - this.#gatheredMs >= GATHER_MS) this.#gather(() => {})
  }

  #noticeMembers(): void {
    const { clusterInfo, nowMs } = this.#parts
    if (clusterInfo.version === this.#clusterInfoVersion) return
    this.#clusterInfoVersion = clusterInfo.version
    const members = new Map<string, string>()
    for (const { name, generation, state } of clusterInfo.members()) {
      // Treat a suspected member as alive, so that a refuted suspicion causes no event.
      const id = `${generation} ${state === 'suspect' ? 'alive' : state}`
      members.set(name, id)
      const before = this.#members.get(name)
      if (before === id) continue
      // Use the member's generation as the time of the `started` event, because the generation is
      // the start time of its process. All members then report the same time for this start.
      if (isLive({ state })) this.#events.add('started', name, generation)
      else if (before !== undefined) this.#events.add(state === 'dead' ? 'failed' : 'stopped', name, nowMs())
    }
    this.#members = members
  }

  #noticeSlots(): void {
    const { clusterInfo, topology, slots, nowMs } = this.#parts
    const last = this.#slots
    const now = slots()
    this.#slots = now
    for (const [previous, total] of now.failedOver) {
      const took = total - (last.failedOver.get(previous) ?? 0)
      if (took > 0) this.#events.add('took-over', topology.self, nowMs(), took, previous)
    }
    const gave = now.transferred - last.transferred
    if (now.lost > last.lost) this.#events.add('lost', topology.self, nowMs(), now.lost - last.lost)
    if (gave > 0) this.#events.add('transferred', topology.self, nowMs(), gave)
    const wasPrimary = this.#isPrimary
    this.#isPrimary = !this.#parts.isSharded && this.#parts.isPrimary()
    if (this.#isPrimary && !wasPrimary) this.#events.add('primary', topology.self, nowMs())
    const wasReady = this.#ready
    this.#ready = clusterInfo.ready()
    if (this.#ready && !wasReady) this.#events.add('ready', topology.self, nowMs())
  }

  #noticeOverload(): void {
    const { isOverloaded, topology, nowMs } = this.#parts
    const lastMs = this.#overloadedMs
    if (isOverloaded()) {
      this.#overloadedMs = nowMs()
      if (lastMs === null) this.#events.add('overloaded', topology.self, nowMs())
    } else if (lastMs !== null && nowMs() - lastMs > OVERLOAD_PAUSE_MS) {
      this.#overloadedMs = null
      this.#events.add('relieved', topology.self, lastMs)
    }
  }

  #noticeEvictions(evicted: number): void {
    const { clock, topology, nowMs } = this.#parts
    if (evicted === this.#evicted) return
    this.#evicted = evicted
    if (clock.now() - this.#evictedMs > EVICTION_PAUSE_MS) this.#events.add('full', topology.self, nowMs())
    this.#evictedMs = clock.now()
  }
}
