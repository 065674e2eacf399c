/**
 * One set of cases for discovery by Kubernetes and for `Platform`, its fake in the simulation. Both
 * must report the same facts, or the simulation would test a system that does not exist.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ApiSource, WatchHandlers } from '../../src/discovery/api-source.ts'
import type { Candidate, Discovery, DiscoverySnapshot, PodLabel } from '../../src/discovery/index.ts'
import { KubernetesDiscovery } from '../../src/discovery/kubernetes.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { FakeClock, HostClock } from '../support/fake-clock.ts'
import { Platform } from '../support/platform.ts'
import { podObject, statefulSetObject } from './fake-api-server.ts'

const test = suite('discovery contract')

const [SELF, OTHER] = ['jackdaw-0', 'jackdaw-1']

type Kubernetes = Pick<
  Platform,
  'pending' | 'create' | 'setReady' | 'failed' | 'resize' | 'stopping' | 'deleted' | 'scale' | 'revision' | 'discovery'
>

interface PodObject {
  metadata: { uid: string; labels: Record<string, string | null> }
  spec?: object
  status: object
}

/** Has the objects that Kubernetes would have after the same calls as `Platform`. */
class Api implements Kubernetes {
  readonly #usesEvents: boolean
  readonly #pods = new Map<string, PodObject>()
  readonly #watches = new Map<string, WatchHandlers>()
  #replicas = 2
  #revision: string | undefined

  /** Without events, each change ends the watch, and discovery must list the objects again. */
  constructor(usesEvents: boolean) {
    this.#usesEvents = usesEvents
  }

  pending(name: string, uid: string, revision: string): void {
    const labels = { 'controller-revision-hash': revision, service: 'true', primary: 'true' }
    const status = { phase: 'Pending', podIP: undefined, containerStatuses: [] }
    this.#pods.set(name, podObject(name, uid, { metadata: { labels }, status }) as unknown as PodObject)
    this.#change(name, 'status', {})
  }

  create(name: string, _uid: string, address: string): void {
    this.#change(name, 'status', { phase: 'Running', podIP: address.split(':')[0] })
  }

  setReady(name: string, isReady: boolean): void {
    const ready = { type: 'Ready', status: isReady ? 'True' : 'False' }
    this.#change(name, 'status', { conditions: [{ type: 'PodScheduled', status: 'True' }, ready] })
  }

  /** The fake keeps the address of a stopped pod, which Kubernetes does only for a pending one. */
  failed(name: string): void {
    this.#change(name, 'status', { phase: 'Pending' })
  }

  resize(name: string, memory: number): void {
    this.#change(name, 'spec', { containers: [{ resources: { limits: { memory: String(memory) } } }] })
  }

  stopping(name: string, graceMs: number): void {
    const deletionTimestamp = '2027-01-01T00:00:00Z'
    this.#change(name, 'metadata', { deletionTimestamp, deletionGracePeriodSeconds: graceMs / 1000 })
  }

  deleted(name: string): void {
    const pod = this.#pods.get(name) as PodObject
    this.#pods.delete(name)
    this.#tell('pods', 'DELETED', pod)
  }

  scale(replicas: number): void {
    this.#replicas = replicas
    this.#tell('statefulsets', 'MODIFIED', this.#statefulSet)
  }

  set revision(revision: string | undefined) {
    const last = this.#statefulSet
    this.#revision = revision
    if (revision === undefined) this.#tell('statefulsets', 'DELETED', last)
    else this.#tell('statefulsets', 'MODIFIED', this.#statefulSet)
  }

  discovery(clock: HostClock): Discovery {
    const last = (path: string): string => path.split('/').at(-1) as string
    const later = (respond: () => void) => ({ abort: clock.after(1, respond).cancel })
    const source: ApiSource = {
      list: ({ path }, _limit, _token, done) =>
        later(() => {
          const sets = this.#revision === undefined ? [] : [this.#statefulSet]
          done({
            items: last(path) === 'pods' ? [...this.#pods.values()] : sets,
            resourceVersion: '1',
            continueToken: '',
          })
        }),
      watch: ({ path }, _version, _seconds, handlers) => {
        this.#watches.set(last(path), handlers)
        return later(handlers.opened)
      },
      patch: (path, patch, done) =>
        later(() => {
          const [sent, { metadata }] = [(patch as PodObject).metadata, this.#pods.get(last(path)) as PodObject]
          if (sent.uid !== metadata.uid) return done({ status: 422, message: 'the UID is immutable' })
          this.#change(last(path), 'metadata', { labels: { ...metadata.labels, ...sent.labels } })
          done(null)
        }),
    }
    return new KubernetesDiscovery({
      ...{ clock, source, random: new SeededRandom(1), logger: SILENT },
      ...{ namespace: 'shop', selector: 'app=jackdaw', statefulSet: 'jackdaw', selfUid: 'uid-0', gossipPort: 7946 },
      ...{ serviceLabel: 'service', primaryLabel: 'primary' },
    })
  }

  get #statefulSet() {
    return { ...statefulSetObject(this.#replicas), status: { updateRevision: this.#revision } }
  }

  #change(name: string, part: keyof PodObject, fields: object): void {
    const pod = this.#pods.get(name) as PodObject
    Object.assign(pod, { [part]: { ...pod[part], ...fields } })
    this.#tell('pods', 'MODIFIED', pod)
  }

  #tell(collection: string, type: string, object: { metadata: object }): void {
    const watch = this.#watches.get(collection)
    if (this.#usesEvents)
      watch?.event({ type, object: { ...object, metadata: { ...object.metadata, resourceVersion: '1' } } })
    else if (this.#watches.delete(collection)) watch?.ended({ status: 410, message: 'too old' })
  }
}

/** The discovery of `SELF`, which runs. `OTHER` is pending. */
function scene(kubernetes: Kubernetes) {
  const clock = new FakeClock()
  const discovery = kubernetes.discovery(new HostClock(clock))
  const seen = { snapshot: {} as DiscoverySnapshot, gone: [] as string[] }
  kubernetes.revision = 'first'
  kubernetes.pending(SELF, 'uid-0', 'first')
  kubernetes.create(SELF, 'uid-0', '10.0.0.1:7946')
  kubernetes.pending(OTHER, 'uid-1', 'first')
  discovery.start({ changed: (snapshot) => (seen.snapshot = snapshot), gone: (...pod) => seen.gone.push(pod.join()) })
  /** Makes a change, and returns the state that discovery has reported last. */
  const after = (change: () => unknown): DiscoverySnapshot => {
    change()
    clock.advance(15_000)
    return seen.snapshot
  }
  const label = (uid: string, which: PodLabel, isSet: boolean): boolean | null => {
    let isDone: boolean | null = null
    after(() => discovery.labels?.set({ name: SELF, uid }, which, isSet, (failure) => (isDone = failure === null)))
    return isDone
  }
  return { first: after(() => {}), gone: seen.gone, after, label }
}

const RUNNING = {
  name: SELF,
  uid: 'uid-0',
  address: '10.0.0.1:7946',
  isStopped: false,
  stopping: false,
  revision: 'first',
}
const PENDING = { ...RUNNING, name: OTHER, uid: 'uid-1', address: null, isStopped: true }
const FIRST = { candidates: [RUNNING, PENDING], wanted: [SELF, OTHER], revision: 'first', isLoaded: true }

type Step = (kubernetes: Kubernetes, label: ReturnType<typeof scene>['label']) => unknown

/**
 * For each fact about a pod, steps that change it, and how `SELF` then differs from `RUNNING`. The
 * type requires a case for each new fact. The simulation has no nodes.
 */
const FACTS: Record<Exclude<keyof Candidate, 'name' | 'uid' | 'revision' | 'node'>, [Step, Partial<Candidate>][]> = {
  address: [[(k) => k.create(SELF, 'uid-0', '10.0.0.9:7946'), { address: '10.0.0.9:7946' }]],
  isStopped: [[(k) => k.failed(SELF), { isStopped: true }]],
  isReady: [
    [(k) => k.setReady(SELF, true), { isReady: true }],
    [(k) => k.setReady(SELF, false), {}],
  ],
  stopping: [[(k) => k.stopping(SELF, 0), { stopping: true, graceMs: 0 }]],
  graceMs: [
    [(k) => k.stopping(SELF, 165_000), { stopping: true, graceMs: 165_000 }],
    [(k) => k.stopping(SELF, 1000), { stopping: true, graceMs: 1000 }],
  ],
  lacksLabel: [
    [(_, label) => assert.is(label('uid-0', 'service', false), true), { lacksLabel: true }],
    [(_, label) => assert.is(label('earlier', 'service', true), false), { lacksLabel: true }],
    [(_, label) => label('uid-0', 'service', true), {}],
  ],
  lacksPrimaryLabel: [
    [(_, label) => label('uid-0', 'primary', false), { lacksPrimaryLabel: true }],
    [(_, label) => label('uid-0', 'primary', true), {}],
  ],
  memoryLimitBytes: [
    [(k) => k.resize(SELF, 1000), { memoryLimitBytes: 1000 }],
    [(k) => k.resize(SELF, 2000), { memoryLimitBytes: 2000 }],
  ],
}

for (const [kind, newKubernetes] of Object.entries<() => Kubernetes>({
  fake: () => Object.assign(new Platform(2), { allowsLabels: true, hasPrimaryLabel: true }),
  watch: () => new Api(true),
  list: () => new Api(false),
})) {
  for (const [fact, steps] of Object.entries(FACTS))
    test(`${kind}: each change of ${fact} is reported`, () => {
      const kubernetes = newKubernetes()
      const { after, label } = scene(kubernetes)
      for (const [step, changes] of steps)
        assert.equal(
          after(() => step(kubernetes, label)),
          { ...FIRST, candidates: [{ ...RUNNING, ...changes }, PENDING] },
        )
    })

  test(`${kind}: a deleted pod is gone, and its successor has its own UID and revision`, () => {
    const kubernetes = newKubernetes()
    const { first, gone, after } = scene(kubernetes)
    assert.equal([first, gone], [FIRST, []])
    assert.equal(after(() => kubernetes.deleted(OTHER)).candidates, [RUNNING])
    const { candidates } = after(() => kubernetes.pending(OTHER, 'next', 'second'))
    assert.equal([candidates[1], gone], [{ ...PENDING, uid: 'next', revision: 'second' }, ['jackdaw-1,uid-1']])
  })

  test(`${kind}: a StatefulSet has a size and a revision, and keeps only the size when it is deleted`, () => {
    const kubernetes = newKubernetes()
    const { after } = scene(kubernetes)
    assert.is(after(() => (kubernetes.revision = 'second')).revision, 'second')
    assert.equal(after(() => kubernetes.scale(1)).wanted, [SELF])
    const last = after(() => (kubernetes.revision = undefined))
    assert.equal(last, { candidates: FIRST.candidates, wanted: [SELF], isLoaded: true })
  })
}

test.run()
