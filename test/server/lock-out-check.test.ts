/** The check of a new pod against the earlier ones, with a model of the Kubernetes API. */
import { rejects } from 'node:assert/strict'
import { existsSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ApiSource } from '../../src/discovery/api-source.ts'
import { checkLockOut } from '../../src/server/lock-out-check.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('lock-out check')

const OPEN = { volumes: [{ secret: { secretName: 'jackdaw-members' } }] }
const CLOSED = { volumes: [{ secret: { secretName: 'jackdaw-auth' } }] }

interface Cluster {
  /** The pod template that the update replaces. */
  readonly template: object
  /** The spec of the ready pod `jackdaw-0`. */
  readonly neighbour?: object
}

/** `cluster` is `null` if the API server is away. */
function start(cluster: Cluster | null, lockOutCheckFile: string | null): Promise<void> {
  const clock = new FakeClock()
  const status = { conditions: [{ type: 'Ready', status: 'True' }] }
  const objects: Record<string, object | undefined> = {
    pods: cluster?.neighbour && { spec: cluster.neighbour, status },
    statefulsets: { status: { currentRevision: 'jackdaw-1' } },
    controllerrevisions: { data: { spec: { template: { spec: cluster?.template } } } },
  }
  const source: ApiSource = {
    list({ path }, _limit, _token, done) {
      const items = [objects[path.split('/').at(-1) as string]].filter((item) => item !== undefined)
      setImmediate(() => (cluster ? done({ items, resourceVersion: '1', continueToken: '' }) : clock.advance(5000)))
      return { abort() {} }
    },
    watch: () => assert.unreachable() as never,
    patch: () => assert.unreachable() as never,
  }
  const pod = { name: 'jackdaw-2', kubernetesNamespace: 'shop', kubernetesStatefulSet: 'jackdaw' }
  return checkLockOut({ ...pod, kubernetesPasswordSecret: 'jackdaw-auth', lockOutCheckFile }, clock, async () => source)
}

test('only the first start of a pod needs the API server', async () => {
  using folder = mkdtempDisposableSync(`${tmpdir()}/jackdaw-check-`)
  const file = `${folder.path}/passed`
  await rejects(start(null, file), /no response in time/)
  await start({ template: CLOSED, neighbour: CLOSED }, file)
  await start(null, file)
})

test('a password that no value has asked for stops the update of open pods', async () => {
  using folder = mkdtempDisposableSync(`${tmpdir()}/jackdaw-check-`)
  const file = `${folder.path}/passed`
  for (const cluster of [{ template: OPEN }, { template: CLOSED, neighbour: OPEN }]) {
    await rejects(start(cluster, file), /auth.enabled=false.*auth.enabled=true/)
    assert.not.ok(existsSync(file))
    await start(cluster, null)
  }
})

test.run()
