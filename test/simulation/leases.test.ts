/** Leases in a cluster: one computation for 10,000 callers, also if members or links fail. */
import { FakeRequester } from '../support/requester.ts'
import '../support/few-slots.ts'
import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Condition, ExpiryMode, type Operation } from '../../src/cache/operation.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { slotOf } from '../../src/model/slot.ts'
import type { Version } from '../../src/model/version.ts'
import { LeaseReads, type LeaseResult } from '../../src/requests/lease-reads.ts'
import { type Cluster, cluster, get, type Instance } from '../support/cluster.ts'
import { deleteOf, setOf } from '../support/operations.ts'

const test = suite('simulation: leases')

const KEY = 'report'
const CALLERS = 10_000
const LEASE_MS = 15_000

function fillOf({ ms, counter, writer }: Version, value: string): Operation {
  const operation = setOf(KEY, value).setVersion(ms, counter, writer)
  operation.condition = Condition.IfLease
  return operation
}

/** Three members and an expired key. */
class Scene {
  readonly run: Cluster
  readonly primary: Instance
  readonly others: readonly [Instance, Instance]
  /** One for each computation. */
  readonly tokens: Version[] = []
  /** The number of other callers by what they got. */
  readonly answers: Record<string, number> = {}
  readonly #reads = new Map<Instance, LeaseReads>()

  constructor(seed: number) {
    this.run = cluster({ nodes: 3, seed })
    this.run.startAll()
    this.run.untilReady()
    this.run.clock.advance(10_000)
    const instances = [...this.run.instances.values()]
    for (const instance of instances)
      this.#reads.set(instance, new LeaseReads(instance.node.cache, instance.clock, SILENT))
    this.primary = instances.find(({ node }) =>
      node.internals.replication.executes(slotOf(Buffer.from(KEY))),
    ) as Instance
    this.others = instances.filter((instance) => instance !== this.primary) as [Instance, Instance]
    this.primary.node.cache.execute(setOf(KEY, 'expired').setExpiry(ExpiryMode.In, 50), () => {})
    this.run.clock.advance(100)
  }

  /** Starts callers, at each of the members in turn. */
  call(
    callers: number,
    instances: readonly Instance[] = [...this.others, this.primary],
    onToken = (): void => {},
  ): void {
    const request = {
      database: 0,
      key: Buffer.from(KEY),
      leaseMs: LEASE_MS,
      waitMs: 60_000,
      refreshMs: 0,
      requester: new FakeRequester(),
    }
    const done = ({ error, entry, token }: LeaseResult): void => {
      const answer = error?.code ?? String(entry?.valueBytes())
      if (token === null) this.answers[answer] = (this.answers[answer] ?? 0) + 1
      else {
        this.tokens.push(token)
        onToken()
      }
    }
    for (let i = 0; i < callers; i++) this.#reads.get(instances[i % instances.length] as Instance)?.read(request, done)
  }

  /** Waiters use promises, which run between the steps. */
  async advance(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 10) {
      this.run.clock.advance(10)
      await setImmediate()
    }
  }

  /** Returns whether the value of computation `i` was stored. */
  async fill(instance: Instance, i: number, value: string): Promise<unknown> {
    let result: unknown
    instance.node.cache.execute(fillOf(this.tokens[i] as Version, value), (error, outcome) => {
      result = error ?? outcome?.written
    })
    await this.advance(300)
    return result
  }

  async value(): Promise<unknown> {
    let result: unknown = 'no answer'
    get(this.others[0], KEY, (error, value) => {
      result = error ?? value
    })
    await this.advance(100)
    return result
  }

  isolatePrimary(): void {
    for (const { host } of this.others) {
      this.run.network.cut(host, this.primary.host)
      this.run.network.cut(this.primary.host, host)
    }
  }
}

function scenario(name: string, seed: number, body: (scene: Scene) => Promise<void>): void {
  test(name, async () => {
    const scene = new Scene(seed)
    await body(scene).finally(() => scene.run.close())
  })
}

scenario('10,000 callers cause one computation, although the primary is killed meanwhile', 1, async (scene) => {
  scene.call(CALLERS)
  await scene.advance(500)
  scene.run.kill(scene.primary.name, true)
  // Its clients connect to the other members. One of them has the lease.
  scene.call(Math.floor(CALLERS / 3) - 1, scene.others)
  await scene.advance(8000)
  assert.is(await scene.fill(scene.others[0], 0, 'new'), true)
  assert.equal([scene.tokens.length, scene.answers], [1, { new: CALLERS - 1 }])
})

scenario('a lease survives a crash right after its grant, and passes on when its time is over', 2, async (scene) => {
  scene.call(1, [scene.primary], () => scene.run.kill(scene.primary.name, true))
  scene.call(CALLERS - 1, scene.others)
  await scene.advance(LEASE_MS - 100)
  assert.is(scene.tokens.length, 1)
  await scene.advance(500)
  assert.equal(
    [await scene.fill(scene.others[0], 0, 'late'), await scene.fill(scene.others[1], 1, 'new')],
    [false, true],
  )
  assert.equal([scene.tokens.length, scene.answers], [2, { new: CALLERS - 2 }])
})

scenario('in a partition, each side computes once, and the key is missing afterwards', 3, async (scene) => {
  scene.isolatePrimary()
  scene.call(CALLERS)
  await scene.advance(10_000)
  assert.equal(
    [await scene.fill(scene.others[0], 1, 'majority'), await scene.fill(scene.primary, 0, 'minority')],
    [true, true],
  )
  assert.equal([scene.tokens.length, scene.answers], [2, { majority: 6666, minority: 3332 }])
  scene.run.network.joinAll()
  scene.run.untilAgreed()
  assert.is(await scene.value(), undefined)
})

scenario('a deletion on the other side of a partition wins against a later fill', 4, async (scene) => {
  scene.call(1)
  await scene.advance(100)
  scene.isolatePrimary()
  await scene.advance(8000)
  scene.others[0].node.cache.execute(deleteOf(KEY), () => {})
  await scene.advance(1000)
  assert.is(await scene.fill(scene.primary, 0, 'outdated'), true)
  scene.run.network.joinAll()
  scene.run.untilAgreed()
  assert.is(await scene.value(), undefined)
})

scenario('a lease moves with its slot in a planned stop', 5, async (scene) => {
  scene.call(100, scene.others)
  await scene.advance(100)
  scene.run.stop(scene.primary.name, () => {})
  await scene.advance(8000)
  assert.is(await scene.fill(scene.others[0], 0, 'new'), true)
  assert.equal([scene.tokens.length, scene.answers], [1, { new: 99 }])
})

scenario('transactions over several slots check and end leases', 6, async (scene) => {
  const transact = async (operation: Operation): Promise<void> => {
    scene.others[0].node.cache.transact(
      [operation, setOf('other', 'v')],
      () => {},
      () => {},
    )
    await scene.advance(500)
  }
  scene.call(3)
  await scene.advance(100)
  await transact(deleteOf(KEY))
  await transact(fillOf(scene.tokens[0] as Version, 'outdated'))
  await transact(fillOf(scene.tokens[1] as Version, 'new'))
  assert.equal(scene.answers, { new: 1 })
})

test.run()
