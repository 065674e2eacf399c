/**
 * Faults: executes a plan on a cluster. Partitions apply to names, so they also affect a member
 * that restarts. Rolling updates and scaling work as in Kubernetes: one pod at a time, and only
 * while the others are ready.
 */
import type { Cluster, Instance } from '../../support/cluster.ts'
import type { Fault, FaultKind, Plan } from './plan.ts'
import type { Trace } from './trace.ts'

type Cut = (from: string, to: string) => boolean

/** A fault that keeps running members from hearing each other in time. */
export interface Disturbance {
  readonly kind: FaultKind
  /** The members that the fault has selected. */
  readonly names: readonly string[]
  /** The number of members that ran when it began. */
  readonly members: number
  readonly fromMs: number
  readonly toMs: number
}

const DISTURBING: readonly FaultKind[] = [
  'pause',
  'split',
  'deaf',
  'one-way',
  'pair',
  'exile',
  'sidecar',
  'storm',
  'blackout',
]
/** The share of exiles in which the member is paused instead of cut off. */
const PAUSED_EXILES = 0.3
/** The stall of a member whose sidecar restarts is up to twice as long. */
const MIN_STALL_MS = 300
const LOOK_MS = 100
/** The kubelet restarts a container that has exited after this time. */
const RESTART_MS = 1000
/**
 * After this time, a pod that is not ready no longer delays a stop. The checks at the end report
 * it.
 */
const PATIENCE_MS = 90_000
const HOUR_MS = 3_600_000
/** So many jumps change the clocks of all machines. */
const ALL_CLOCKS_SHARE = 1 / 4

export class Faults {
  readonly disturbances: Disturbance[] = []
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #trace: Trace
  readonly #cuts = new Set<Cut>()
  readonly #paused = new Set<Instance>()
  /** When a process was last resumed, in virtual time. */
  readonly #resumedMs = new Map<Instance, number>()
  /** Number of rolling updates, stops and changes of scale in progress. */
  #moves = 0
  #healed = false
  #stormUntilMs = 0
  #refusesUntilMs = 0

  constructor(cluster: Cluster, plan: Plan, trace: Trace) {
    this.#cluster = cluster
    this.#plan = plan
    this.#trace = trace
    cluster.network.rejects = plan.rejects
    cluster.onExit = (instance) => cluster.clock.after(RESTART_MS, () => this.#startIfWanted(instance.name, instance))
  }

  /** Starts all members, with the delays and the partition of the plan. */
  startAll(): void {
    const { nodes, staggerMs, dividedMs, wallOffsetsMs } = this.#plan
    if (dividedMs > 0) {
      const side = (name: string): boolean => Number(name.at(-1)) % 2 === 0
      this.#note('split', [], dividedMs)
      this.#cutFor(dividedMs, (from, to) => side(from) !== side(to))
    }
    for (let ordinal = 0; ordinal < nodes; ordinal++) {
      this.#cluster.clock.after(ordinal * staggerMs, () =>
        this.#start(this.#cluster.platform.nameOf(ordinal), wallOffsetsMs[ordinal]),
      )
    }
    this.#cluster.clock.advance(nodes * staggerMs)
  }

  begin(): void {
    for (const fault of this.#plan.faults) {
      this.#cluster.clock.after(fault.atMs, () => {
        this.#trace.effect(`fault ${fault.kind}`)
        this.#carryOut(fault)
      })
    }
  }

  /** Ends all faults and starts the expected members. Planned changes continue. */
  heal(): void {
    this.#healed = true
    this.#trace.effect('heal')
    this.#cuts.clear()
    this.#cluster.network.joinAll()
    this.#calm(0)
    this.#cluster.platform.away = false
    for (const instance of [...this.#paused]) this.#resume(instance)
    for (let ordinal = 0; ordinal < this.#cluster.platform.replicas; ordinal++) {
      const name = this.#cluster.platform.nameOf(ordinal)
      if (!this.#cluster.instances.has(name)) this.#start(name)
    }
  }

  /** Whether all planned changes have ended. */
  get settled(): boolean {
    return this.#moves === 0
  }

  /** Whether the process is paused, or was within the last `ms`. */
  wasPaused(instance: Instance, ms: number): boolean {
    const resumedMs = this.#resumedMs.get(instance) ?? Number.NEGATIVE_INFINITY
    return instance.clock.paused || this.#cluster.clock.now() - resumedMs < ms
  }

  get storms(): boolean {
    return this.#cluster.clock.now() < this.#stormUntilMs
  }

  /** The member, and those that it can call and hear from, also through others. */
  sideOf(instance: Instance): Instance[] {
    const awake = [...this.#cluster.instances.values()].filter(({ clock }) => !clock.paused)
    const spread = (passes: (one: string, other: string) => boolean): Set<Instance> => {
      const reached = new Set([instance])
      for (const one of reached) for (const other of awake) if (passes(one.name, other.name)) reached.add(other)
      return reached
    }
    if (instance.clock.paused) return [instance]
    const heard = spread((one, other) => !this.isCut(other, one))
    return [...spread((one, other) => !this.isCut(one, other))].filter((other) => heard.has(other))
  }

  /** Whether a running member is paused, or a cut or a storm is between two of them. */
  get separates(): boolean {
    const instances = [...this.#cluster.instances.values()]
    if (this.storms || this.#cluster.clock.now() < this.#refusesUntilMs) return true
    return instances.some(
      (from) => from.clock.paused || instances.some((to) => from !== to && this.isCut(from.name, to.name)),
    )
  }

  isCut(from: string, to: string): boolean {
    for (const cut of this.#cuts) if (cut(from, to)) return true
    return false
  }

  #note(kind: FaultKind, members: readonly (Instance | undefined)[], forMs: number): void {
    const fromMs = this.#cluster.clock.now()
    const names = members.flatMap((one) => one?.name ?? [])
    this.disturbances.push({ kind, names, members: this.#cluster.instances.size, fromMs, toMs: fromMs + forMs })
  }

  #carryOut(fault: Fault): void {
    const { clock, network, platform } = this.#cluster
    const victim = this.#pick(fault.draw, [])
    const other = victim === undefined ? undefined : this.#pick(fault.secondDraw, [victim])
    const until = (fn: () => void): void => {
      clock.after(fault.forMs, () => {
        if (!this.#healed) fn()
      })
    }
    if (DISTURBING.includes(fault.kind)) {
      const isGeneral = ['split', 'storm', 'blackout'].includes(fault.kind)
      const kind = fault.kind === 'exile' && fault.secondDraw < PAUSED_EXILES ? 'pause' : fault.kind
      this.#note(kind, isGeneral ? [] : fault.kind === 'pair' ? [victim, other] : [victim], fault.forMs)
    }
    switch (fault.kind) {
      case 'roll':
        this.#roll()
        break
      case 'scale-up':
        this.#scaleUp(fault.draw < 0.5 ? 1 : 2)
        break
      case 'scale-down':
        this.#scaleDown(fault.draw < 0.5 ? 1 : 2)
        break
      case 'stop':
        if (victim !== undefined) this.#move((done) => this.#stop(victim.name, true, done))
        break
      case 'crash':
      case 'silent-crash':
        if (victim === undefined) break
        this.#cluster.kill(victim.name, fault.kind === 'silent-crash')
        if (this.#plan.reportsFailures) platform.failed(victim.name)
        until(() => this.#startIfWanted(victim.name))
        break
      case 'crash-in-place':
        if (victim === undefined) break
        this.#cluster.kill(victim.name)
        clock.after(100 + fault.secondDraw * 1500, () => {
          if (!this.#healed) this.#startIfWanted(victim.name, victim)
        })
        break
      case 'blackout':
        for (const name of [...this.#cluster.instances.keys()]) this.#cluster.kill(name, true)
        for (let ordinal = 0; ordinal < platform.replicas; ordinal++)
          clock.after(this.#cluster.random.next() * fault.forMs, () => this.#startIfWanted(platform.nameOf(ordinal)))
        break
      case 'pause':
        if (victim !== undefined) this.#pauseFor(victim, fault.forMs)
        break
      case 'split': {
        const side = (name: string): boolean => ((Number(name.at(-1)) + 1) * (1 + Math.floor(fault.draw * 30))) % 7 < 3
        this.#cutFor(fault.forMs, (from, to) => side(from) !== side(to))
        break
      }
      case 'deaf':
        if (victim !== undefined) this.#cutFor(fault.forMs, (_from, to) => to === victim.name)
        break
      case 'one-way':
        if (victim !== undefined) this.#cutFor(fault.forMs, (from) => from === victim.name)
        break
      case 'exile':
        if (victim === undefined) break
        if (this.#plan.reportsFailures) {
          platform.failed(victim.name)
          clock.after(fault.forMs, () => platform.failed(victim.name, false))
        }
        if (fault.secondDraw < PAUSED_EXILES) this.#pauseFor(victim, fault.forMs)
        else this.#cutFor(fault.forMs, (from, to) => from === victim.name || to === victim.name)
        break
      case 'pair':
        if (victim === undefined || other === undefined) break
        this.#cutFor(fault.forMs, (from, to) => [from, to].includes(victim.name) && [from, to].includes(other.name))
        break
      case 'reset':
        this.#note('reset', [victim], 0)
        for (const instance of this.#cluster.instances.values())
          if (victim !== undefined) network.reset(victim.host, instance.host)
        break
      case 'sidecar':
        if (victim !== undefined) this.#restartSidecar(victim, fault)
        break
      case 'storm': {
        const worst = this.#plan.strict.flawless ? 0.1 : 1
        this.#calm(fault.draw * worst)
        this.#stormUntilMs = Math.max(this.#stormUntilMs, clock.now() + fault.forMs)
        until(() => this.#calm(0))
        break
      }
      case 'jump': {
        // Cluster time ignores one wrong machine, and follows if all change their time.
        const machines = fault.draw < ALL_CLOCKS_SHARE ? [...this.#cluster.instances.values()] : [victim]
        const offsetMs = Math.floor((fault.secondDraw - 0.5) * 2 * HOUR_MS)
        for (const machine of machines) if (machine !== undefined) this.#cluster.setWallOffset(machine.name, offsetMs)
        break
      }
      case 'platform-away':
        platform.away = true
        until(() => {
          platform.away = false
        })
        break
    }
  }

  /** TCP is reset and refused, gossip passes, and the member stalls for less than a second. */
  #restartSidecar(victim: Instance, { forMs, secondDraw }: Fault): void {
    const { clock, instances, network } = this.#cluster
    this.#pauseFor(victim, MIN_STALL_MS * (1 + secondDraw))
    for (const { host } of instances.values()) {
      if (host === victim.host) continue
      network.refuseConnections(host, victim.host)
      network.refuseConnections(victim.host, host)
      network.reset(host, victim.host)
    }
    this.#refusesUntilMs = clock.now() + forMs
    clock.after(forMs, () => network.joinAll())
  }

  #pauseFor(instance: Instance, ms: number): void {
    if (this.#cluster.isStopping(instance)) return
    instance.clock.pause()
    this.#paused.add(instance)
    this.#cluster.clock.after(ms, () => {
      if (!this.#healed) this.#resume(instance)
    })
  }

  #resume(instance: Instance): void {
    this.#paused.delete(instance)
    this.#resumedMs.set(instance, this.#cluster.clock.now())
    instance.clock.resume()
  }

  #pick(draw: number, not: readonly Instance[]): Instance | undefined {
    const instances = [...this.#cluster.instances.values()].filter((instance) => !not.includes(instance))
    return instances[Math.floor(draw * instances.length)]
  }

  /** Sets the quality of the network: as planned, and worse by `storm`, 0 to 1. */
  #calm(storm: number): void {
    const { loss, duplication, maxDelayMs } = this.#plan
    this.#cluster.network.options = {
      minDelayMs: 0.2,
      maxDelayMs: maxDelayMs + storm * 200,
      loss: this.#healed ? 0 : Math.min(0.9, loss + storm * 0.4),
      duplication,
    }
  }

  #cutFor(ms: number, cut: Cut): void {
    this.#cuts.add(cut)
    this.#applyCuts()
    this.#cluster.clock.after(ms, () => {
      if (this.#cuts.delete(cut)) this.#applyCuts()
    })
  }

  #applyCuts(): void {
    const { instances, network } = this.#cluster
    for (const from of instances.values()) {
      for (const to of instances.values()) {
        if (from !== to && this.isCut(from.name, to.name)) network.cut(from.host, to.host)
        else network.join(from.host, to.host)
      }
    }
  }

  #start(name: string, wallOffsetMs?: number, inPlaceOf?: Instance): void {
    this.#cluster.start(name, {
      ...(wallOffsetMs === undefined ? {} : { wallOffsetMs }),
      ...(inPlaceOf === undefined ? {} : { inPlaceOf }),
    })
    this.#applyCuts()
  }

  #startIfWanted(name: string, inPlaceOf?: Instance): void {
    const { instances, platform } = this.#cluster
    const wanted = Array.from({ length: platform.replicas }, (_, ordinal) => platform.nameOf(ordinal)).includes(name)
    if (wanted && !instances.has(name)) this.#start(name, undefined, inPlaceOf)
  }

  #move(begin: (done: () => void) => void): void {
    this.#moves++
    begin(() => {
      this.#moves--
    })
  }

  /**
   * Calls `then` when all expected members are ready and none is paused, or after `PATIENCE_MS`.
   */
  #whenReady(then: () => void): void {
    const { clock, instances, platform } = this.#cluster
    const untilMs = clock.now() + PATIENCE_MS
    const look = (): void => {
      const all = Array.from({ length: platform.replicas }, (_, ordinal) => instances.get(platform.nameOf(ordinal)))
      const ready = all.every(
        (instance) =>
          instance !== undefined &&
          !this.#cluster.isStopping(instance) &&
          !instance.clock.paused &&
          instance.node.ready().ok,
      )
      if (ready || clock.now() > untilMs) then()
      else clock.after(LOOK_MS, look)
    }
    look()
  }

  /** Stops a pod when the others are ready. With `again`, starts its successor. */
  #stop(name: string, again: boolean, done: () => void): void {
    this.#whenReady(() => {
      const instance = this.#cluster.instances.get(name)
      if (
        instance === undefined ||
        this.#cluster.isStopping(instance) ||
        instance.clock.paused ||
        this.#cluster.instances.size < 2
      ) {
        done()
        return
      }
      this.#cluster.stop(name, () => {
        if (again) this.#startIfWanted(name)
        done()
      })
    })
  }

  #roll(): void {
    this.#move((done) => {
      const next = (ordinal: number): void => {
        if (ordinal < 0) done()
        else this.#stop(this.#cluster.platform.nameOf(ordinal), true, () => next(ordinal - 1))
      }
      next(this.#cluster.platform.replicas - 1)
    })
  }

  #scaleUp(by: number): void {
    const { platform } = this.#cluster
    const replicas = Math.min(platform.replicas + by, this.#plan.nodes + 2)
    const before = platform.replicas
    platform.scale(replicas)
    for (let ordinal = before; ordinal < replicas; ordinal++) {
      const name = platform.nameOf(ordinal)
      if (!this.#cluster.instances.has(name)) this.#start(name, this.#plan.wallOffsetsMs[ordinal])
    }
  }

  #scaleDown(by: number): void {
    this.#move((done) => {
      this.#whenReady(() => {
        const { instances, platform } = this.#cluster
        const replicas = Math.max(2, platform.replicas - by)
        const before = platform.replicas
        platform.scale(replicas)
        let open = 1
        const finish = (): void => {
          if (--open === 0) done()
        }
        for (let ordinal = replicas; ordinal < before; ordinal++) {
          const name = platform.nameOf(ordinal)
          const instance = instances.get(name)
          if (instance === undefined || this.#cluster.isStopping(instance)) continue
          open++
          this.#cluster.stop(name, finish)
        }
        finish()
      })
    })
  }
}
