/**
 * A simulated Kubernetes: it reports the pods of a StatefulSet to each member, with different
 * delays, and nothing during an outage of its API.
 */
import type { Discovery, DiscoveryEvents, DiscoverySnapshot, PodLabels } from '../../src/discovery/index.ts'
import type { HostClock } from './fake-clock.ts'

/**
 * The grace period of a deletion that names none. It is shorter than the chart's, so that a script
 * that deletes several pods and replaces none sees them end within a minute.
 */
export const GRACE_MS = 70_000

interface Pod {
  readonly name: string
  readonly uid: string
  readonly address: string | null
  readonly revision?: string
  stopping: boolean
  graceMs?: number
  isStopped: boolean
  lacksLabel: boolean
  lacksPrimaryLabel: boolean
  isReady: boolean
  memoryLimitBytes?: number
}

export class Platform {
  replicas: number
  /** Members may list the volume claims. They learn of a change with the next list of pods. */
  allowsClaims = true
  /** Members may change the label that the client Services select. */
  allowsLabels = false
  /** There is also a Service of the primary. */
  hasPrimaryLabel = false
  /** The readiness that the API reports for these pods, whatever their probes say. */
  readonly #fixedReadiness = new Map<string, boolean>()
  /** The time until a change of a label takes effect, and again until its response. */
  patchMs = 40
  /** Called when the process with the clock `by` asks for the removal. */
  onLabelRemoved: ((pod: string, by: HostClock) => void) | null = null
  #revision: string | undefined
  #away = false
  #lags = false
  readonly #pods = new Map<string, Pod>()
  readonly #watchers = new Set<Watcher>()
  readonly #disconnected = new Set<HostClock>()
  readonly #withVolume: () => readonly string[]

  constructor(replicas: number, withVolume: () => readonly string[] = () => []) {
    this.#withVolume = withVolume
    this.replicas = replicas
  }

  nameOf(ordinal: number): string {
    return `jackdaw-${ordinal}`
  }

  ordinalOf(name: string): number {
    return Number(name.slice(name.lastIndexOf('-') + 1))
  }

  /** Creates a pod that does not run yet. */
  pending(name: string, uid: string, revision: string): void {
    const flags = { stopping: false, isStopped: true, lacksLabel: false, lacksPrimaryLabel: false, isReady: false }
    this.#pods.set(name, { name, uid, address: null, revision, ...flags })
    this.#tell()
  }

  create(name: string, uid: string, address: string): void {
    const known = this.#pods.get(name)
    const lacksLabel = known?.uid === uid && known.lacksLabel
    const lacksPrimaryLabel = known?.uid === uid && known.lacksPrimaryLabel
    const isReady = known?.uid === uid && known.isReady
    this.#pods.set(name, {
      name,
      uid,
      address,
      stopping: false,
      isStopped: false,
      lacksLabel,
      lacksPrimaryLabel,
      isReady,
      ...(known?.uid === uid && known.revision !== undefined ? { revision: known.revision } : {}),
    })
    this.#tell()
  }

  /** Deletes a pod. As in Kubernetes, a second deletion can only shorten the grace period. */
  stopping(name: string, graceMs: number = this.#pods.get(name)?.graceMs ?? GRACE_MS): void {
    const pod = this.#pods.get(name)
    if (pod !== undefined) {
      pod.stopping = true
      pod.graceMs = Math.min(pod.graceMs ?? graceMs, graceMs)
    }
    this.#tell()
  }

  /** Reports whether the pod has failed. The process may run all the same. */
  failed(name: string, isStopped: boolean = true): void {
    const pod = this.#pods.get(name)
    if (pod !== undefined) pod.isStopped = isStopped
    this.#tell()
  }

  /** Changes the memory limit in the spec of a pod. */
  resize(name: string, memoryLimitBytes: number): void {
    const pod = this.#pods.get(name)
    if (pod !== undefined) pod.memoryLimitBytes = memoryLimitBytes
    this.#tell()
  }

  deleted(name: string): void {
    const pod = this.#pods.get(name)
    if (pod === undefined) return
    this.#pods.delete(name)
    for (const watcher of this.#watchers) if (!this.#away) watcher.gone(pod.name, pod.uid)
    this.#tell()
  }

  scale(replicas: number): void {
    this.replicas = replicas
    this.#tell()
  }

  isReady(name: string): boolean {
    return this.#pods.get(name)?.isReady === true
  }

  /** The revision in the status of the StatefulSet. `undefined`: the StatefulSet is deleted. */
  get revision(): string | undefined {
    return this.#revision
  }

  set revision(revision: string | undefined) {
    this.#revision = revision
    this.#tell()
  }

  /** Whether the Services leave out a pod that is not being deleted. */
  isOutOfService(name: string): boolean {
    const pod = this.#pods.get(name)
    return pod?.lacksLabel === true && !pod.stopping
  }

  /** The pods that the Service of the primary selects, also unready ones and those that stop. */
  primaryPods(): string[] {
    return [...this.#pods.values()].filter((pod) => !pod.lacksLabel && !pod.lacksPrimaryLabel).map(({ name }) => name)
  }

  /** Runs the readiness probe of each pod. `undefined`: its kubelet reports nothing. */
  probe(isReady: (name: string) => boolean | undefined): void {
    const changed = [...this.#pods.values()].filter((pod) => isReady(pod.name) === !pod.isReady)
    for (const pod of changed) pod.isReady = !pod.isReady
    if (changed.length > 0) this.#tell()
  }

  /** From now on, the API ignores the probes of this pod. */
  setReady(name: string, isReady: boolean): void {
    this.#fixedReadiness.set(name, isReady)
    this.#tell()
  }

  get away(): boolean {
    return this.#away
  }

  set away(away: boolean) {
    this.#away = away
    this.#tell()
  }

  /** While it lags, the API does not report running containers. */
  set lags(lags: boolean) {
    this.#lags = lags
    this.#tell()
  }

  /** The process with this clock gets no further lists of pods. */
  disconnect(clock: HostClock): void {
    this.#disconnected.add(clock)
  }

  reconnect(clock: HostClock): void {
    this.#disconnected.delete(clock)
    this.#tell()
  }

  discovery(clock: HostClock): Discovery {
    const snapshot = (): DiscoverySnapshot | null => (this.#reaches(clock) ? this.#snapshot() : null)
    return new Watcher(clock, this.#watchers, snapshot, this.allowsLabels ? this.#labels(clock) : undefined)
  }

  #reaches(clock: HostClock): boolean {
    return !this.#away && !this.#disconnected.has(clock)
  }

  #labels(clock: HostClock): PodLabels {
    return {
      hasPrimary: this.hasPrimaryLabel,
      set: ({ name, uid }, label, isSet, done) => {
        if (!isSet && label === 'service') this.onLabelRemoved?.(name, clock)
        clock.after(this.patchMs, () => {
          const pod = this.#pods.get(name)
          const isDone = this.#reaches(clock) && pod?.uid === uid
          if (isDone) pod[label === 'service' ? 'lacksLabel' : 'lacksPrimaryLabel'] = !isSet
          if (isDone) this.#tell()
          clock.after(this.patchMs, () => done(isDone ? null : { status: 0, message: 'no response' }))
        })
      },
    }
  }

  #snapshot(): DiscoverySnapshot {
    const withVolume = this.#withVolume()
    return {
      isLoaded: true,
      ...(withVolume.length === 0 ? {} : { withVolume: this.allowsClaims ? withVolume : null }),
      ...(this.#revision === undefined ? {} : { revision: this.#revision }),
      wanted: Array.from({ length: this.replicas }, (_, ordinal) => this.nameOf(ordinal)),
      candidates: [...this.#pods.values()].map(({ name, uid, address, stopping, isStopped, ...pod }) => ({
        name,
        uid,
        address: this.#lags ? null : address,
        stopping,
        isStopped: isStopped || this.#lags,
        ...(pod.graceMs === undefined ? {} : { graceMs: pod.graceMs }),
        ...(pod.revision === undefined ? {} : { revision: pod.revision }),
        ...(pod.lacksLabel ? { lacksLabel: true } : {}),
        ...(pod.lacksPrimaryLabel ? { lacksPrimaryLabel: true } : {}),
        ...((this.#fixedReadiness.get(name) ?? pod.isReady) ? { isReady: true } : {}),
        ...(pod.memoryLimitBytes === undefined ? {} : { memoryLimitBytes: pod.memoryLimitBytes }),
      })),
    }
  }

  #tell(): void {
    for (const watcher of this.#watchers) watcher.tell()
  }
}

const TELL_AFTER_MS = 30

class Watcher implements Discovery {
  readonly labels: PodLabels | undefined
  readonly #clock: HostClock
  readonly #watchers: Set<Watcher>
  readonly #snapshot: () => DiscoverySnapshot | null
  #events: DiscoveryEvents | null = null

  constructor(
    clock: HostClock,
    watchers: Set<Watcher>,
    snapshot: () => DiscoverySnapshot | null,
    labels: PodLabels | undefined,
  ) {
    this.labels = labels
    this.#clock = clock
    this.#watchers = watchers
    this.#snapshot = snapshot
  }

  start(events: DiscoveryEvents): void {
    this.#events = events
    this.#watchers.add(this)
    this.tell()
  }

  close(): void {
    this.#watchers.delete(this)
    this.#events = null
  }

  tell(): void {
    this.#clock.after(TELL_AFTER_MS, () => {
      const snapshot = this.#snapshot()
      if (snapshot !== null) this.#events?.changed(snapshot)
    })
  }

  gone(name: string, uid: string): void {
    this.#clock.after(TELL_AFTER_MS, () => this.#events?.gone(name, uid))
  }
}
