/**
 * The controller of a StatefulSet with `podManagementPolicy: Parallel`, and the kubelets of its
 * pods, for a simulated cluster. It follows `updateStatefulSet` of Kubernetes 1.34:
 *
 * - A pod that is missing is created at once, with the newest revision.
 * - An update looks at the pods from the highest ordinal down. It deletes the first outdated one,
 *   and stops at one that is not available. It never looks at the pods below.
 *
 * The times are those of the chart.
 */
import { type Cluster, STOP_TIMEOUT_MS } from './cluster.ts'

const SYNC_MS = 100
const GRACE_MS = 165_000
const PRE_STOP_MS = 5000
const MIN_READY_MS = 5000

interface Pod {
  readonly revision: string
  isDeleted: boolean
  readySinceMs: number
}

export class StatefulSet {
  /** Returns the time for which the next new pod is pending. */
  pendingMs: () => number = () => 3000
  /** The pods that were killed at the end of their grace period. */
  readonly killed: string[] = []
  readonly #cluster: Cluster
  readonly #pods = new Map<string, Pod>()
  #revision = 'first'
  #created = 0

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    cluster.platform.revision = this.#revision
    this.#sync()
  }

  /** Whether every pod has the newest revision and is available. */
  get isSettled(): boolean {
    return this.#names().every((name) => this.#isAvailable(name) && this.#pods.get(name)?.revision === this.#revision)
  }

  /** Begins an update, or a rollback if the revision is an earlier one. */
  update(revision: string): void {
    this.#revision = revision
  }

  /** Deletes a pod if the disruption budget allows it, as a drain does. */
  evict(name: string): boolean {
    const isAllowed = this.#names().every((other) => this.#isReady(other))
    if (isAllowed) this.delete(name)
    return isAllowed
  }

  delete(name: string): void {
    const run = this.#cluster
    const pod = this.#pods.get(name)
    if (pod === undefined || pod.isDeleted) return
    pod.isDeleted = true
    const instance = run.instances.get(name)
    if (instance === undefined) {
      run.platform.deleted(name)
      this.#pods.delete(name)
      return
    }
    run.platform.stopping(name, GRACE_MS)
    const kill = run.clock.after(GRACE_MS, () => {
      this.killed.push(name)
      run.kill(name)
    })
    const ended = (): void => {
      kill.cancel()
      this.#pods.delete(name)
    }
    run.clock.after(PRE_STOP_MS, () => run.stop(name, ended, STOP_TIMEOUT_MS))
  }

  #sync(): void {
    const { clock, platform } = this.#cluster
    clock.after(SYNC_MS, () => this.#sync())
    for (const name of this.#names()) {
      const pod = this.#pods.get(name) ?? this.#create(name)
      pod.readySinceMs = this.#isReady(name) ? Math.min(pod.readySinceMs, clock.now()) : Number.POSITIVE_INFINITY
    }
    // The status has the new revision only after the first deletion.
    const revision = this.#revision
    if (platform.revision !== revision) clock.after(SYNC_MS / 2, () => (platform.revision = revision))
    for (const name of this.#names().reverse()) {
      if (this.#pods.get(name)?.revision !== revision) this.delete(name)
      if (!this.#isAvailable(name)) break
    }
  }

  #create(name: string): Pod {
    const run = this.#cluster
    const pod = { revision: this.#revision, isDeleted: false, readySinceMs: Number.POSITIVE_INFINITY }
    const uid = `pod-${++this.#created}`
    this.#pods.set(name, pod)
    run.platform.pending(name, uid, pod.revision)
    run.clock.after(this.pendingMs(), () => {
      if (!pod.isDeleted) run.start(name, { uid })
    })
    return pod
  }

  #isReady(name: string): boolean {
    return this.#pods.get(name)?.isDeleted === false && this.#cluster.platform.isReady(name)
  }

  #isAvailable(name: string): boolean {
    const sinceMs = this.#pods.get(name)?.readySinceMs ?? Number.POSITIVE_INFINITY
    return this.#isReady(name) && this.#cluster.clock.now() - sinceMs >= MIN_READY_MS
  }

  #names(): string[] {
    const { platform } = this.#cluster
    return Array.from({ length: platform.replicas }, (_, ordinal) => platform.nameOf(ordinal))
  }
}
