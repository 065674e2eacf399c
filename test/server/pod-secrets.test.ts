/** The secrets that pods create, against a model of the Kubernetes API. */
import { rejects } from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ApiSource } from '../../src/discovery/api-source.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { openPodSecrets, type PodSecretsOptions } from '../../src/server/pod-secrets.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { rounds } from '../support/rounds.ts'

const test = suite('pod secrets')

const MOUNTED = import.meta.filename
const KEYLESS = { containers: [{ env: [] }], volumes: [{ secret: { secretName: 'jackdaw-members' } }] }
const CURRENT = {
  containers: [{ env: [{ name: 'JACKDAW_KUBERNETES_KEYS_SECRET' }] }],
  volumes: [{ secret: { secretName: 'jackdaw-auth' } }],
}

/**
 * Each call takes a random time. Server-side apply rejects a field that another manager has set.
 */
class Cluster {
  readonly clock = new FakeClock()
  readonly secrets = new Map<string, { data: Record<string, string>; manager: string }>()
  /** The spec of the ready pod `jackdaw-0`. */
  neighbour: object | undefined
  isAway = false
  readonly #random: SeededRandom
  readonly #template: object

  constructor(template: object, seed = 1) {
    this.#template = template
    this.#random = new SeededRandom(seed)
  }

  readonly #source: ApiSource = {
    list: ({ path, fieldSelector = '' }, _limit, _token, done) =>
      this.#later(() => {
        const item = {
          pods: this.neighbour && { spec: this.neighbour, status: { conditions: [{ type: 'Ready', status: 'True' }] } },
          statefulsets: { status: { currentRevision: 'jackdaw-1' } },
          controllerrevisions: { data: { spec: { template: { spec: this.#template } } } },
          secrets: this.secrets.get(fieldSelector.replace('metadata.name=', '')),
        }[path.split('/').at(-1) as string]
        done({ items: item === undefined ? [] : [item], resourceVersion: '1', continueToken: '' })
      }),
    apply: (path, object, manager, done) =>
      this.#later(() => {
        const name = path.split('/').at(-1) as string
        if ((this.secrets.get(name)?.manager ?? manager) !== manager) return done({ status: 409, message: 'conflict' })
        this.secrets.set(name, { ...(object as { data: Record<string, string> }), manager })
        done(null)
      }),
    watch: () => assert.unreachable() as never,
    patch: () => assert.unreachable() as never,
  }

  #later(respond: () => void) {
    return { abort: this.isAway ? () => {} : this.clock.after(100 * this.#random.next(), respond).cancel }
  }

  async start(changes: Partial<PodSecretsOptions> = {}) {
    const options = {
      kubernetesNamespace: 'shop',
      kubernetesStatefulSet: 'jackdaw',
      kubernetesKeysSecret: 'jackdaw-members',
      kubernetesPasswordSecret: 'jackdaw-auth',
      memberKeysFile: '/not/mounted',
      passwordFile: '/not/mounted',
      name: 'jackdaw-2',
      lockOutCheckFile: null,
      ...changes,
    } as const
    const turns = setInterval(() => this.clock.advance(this.isAway ? 1000 : 20), 0)
    const parts = { clock: this.clock, logger: SILENT, openApi: async () => this.#source }
    return openPodSecrets(options, parts).finally(() => clearInterval(turns))
  }
}

test('pods that start together agree on one key and one password, which later pods keep', async () => {
  const seen = new Set()
  const seeds = rounds(10, 100)
  for (let seed = 1; seed <= seeds; seed++) {
    const cluster = new Cluster(CURRENT, seed)
    const [first, ...others] = await Promise.all([cluster.start(), cluster.start(), cluster.start()])
    for (const other of [...others, await cluster.start()]) assert.equal(other, first, `seed ${seed}`)
    assert.match(first.keys ?? '', /^[\w+/]{43}=\n$/)
    assert.match(first.password ?? '', /^[0-9a-f]{32}$/)
    seen.add(first.keys).add(first.password)
  }
  assert.is(seen.size, 2 * seeds)
})

test('the first key of running pods says until when members without it are accepted', async () => {
  const adopting = new Cluster(CURRENT)
  adopting.neighbour = KEYLESS
  for (const cluster of [new Cluster(KEYLESS), adopting]) {
    const { keys } = await cluster.start({ kubernetesPasswordSecret: null })
    assert.match(keys ?? '', /=\n# Members without a key are accepted until \d{4}-.*Z\n$/)
  }
})

test('a restart with mounted secrets needs no API server, but a first check or a missing secret does', async () => {
  using folder = mkdtempDisposableSync(`${tmpdir()}/jackdaw-check-`)
  const cluster = new Cluster(CURRENT)
  const mounted = { memberKeysFile: MOUNTED, passwordFile: MOUNTED, lockOutCheckFile: `${folder.path}/passed` }
  cluster.isAway = true
  await rejects(cluster.start(mounted), /no response in time/)
  cluster.isAway = false
  await cluster.start(mounted)
  cluster.isAway = true
  assert.equal(await cluster.start(mounted), {})
  await rejects(cluster.start({ passwordFile: MOUNTED }), /no response in time/)
})

test('a password that no value has asked for stops the update of open pods, even if its secret exists', async () => {
  using folder = mkdtempDisposableSync(`${tmpdir()}/jackdaw-check-`)
  const lockOutCheckFile = `${folder.path}/passed`
  const adopting = new Cluster(CURRENT)
  adopting.neighbour = KEYLESS
  for (const cluster of [new Cluster(KEYLESS), adopting]) {
    for (const passwordFile of ['/not/mounted', MOUNTED])
      await rejects(cluster.start({ passwordFile, lockOutCheckFile }), /auth.enabled=false.*auth.enabled=true/)
    assert.is(cluster.secrets.size, 0)
    assert.ok((await cluster.start()).password)
  }
  assert.ok((await new Cluster(CURRENT).start({ lockOutCheckFile })).password)
})

test('a deleted password that running pods use is not replaced', async () => {
  const cluster = new Cluster(CURRENT)
  cluster.neighbour = CURRENT
  await rejects(cluster.start(), /jackdaw-auth is gone/)
  assert.not.ok(cluster.secrets.has('jackdaw-auth'))
})

test('an empty value that somebody else has set is never used', async () => {
  const cluster = new Cluster(CURRENT)
  cluster.secrets.set('jackdaw-auth', { data: { password: '' }, manager: 'kubectl' })
  await rejects(cluster.start(), /password in the secret jackdaw-auth is empty/)
})

test.run()
