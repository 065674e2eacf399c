/** A release with the profile `store`, and a client that keeps writing new keys to ready pods. */
import * as assert from 'uvu/assert'
import { AckMode } from '../../src/cache/operation.ts'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import type { NodeOptions } from '../../src/node/node.ts'
import type { SyncMode } from '../../src/persistence/disk-log.ts'
import type { Instance } from './cluster.ts'
import { setOf } from './operations.ts'
import { Scene } from './scene.ts'

export const STORE = { unshardedDatabases: 0xffff, evictionPolicy: 'noeviction', partition: 'refuse' } as const
export const CONFIRMED = { ack: AckMode.Replica }
const WRITE_EVERY_MS = 100
const PRE_STOP_MS = 1000

export class StoreScene extends Scene {
  readonly acknowledged: string[] = []
  #written = 0

  constructor(nodes: number, seed: number = 1, node: Partial<NodeOptions> = {}, sync?: SyncMode) {
    const gossipedDatabasesOf = (): number => STORE.unshardedDatabases
    super({ nodes, seed, replicas: 2, node: { ...STORE, ...node }, gossipedDatabasesOf }, 'with volumes', sync)
  }

  get primary(): Instance {
    return this.members.find(({ node }) => node.isPrimary(UNSHARDED_SLOT)) as Instance
  }

  /** Starts the client, and restarts pods until the named one has this part. */
  writeWith(name: string, part: 'primary' | 'replica'): this {
    this.#write()
    if (part === 'primary') this.restart(...[...this.instances.keys()].filter((other) => other !== name))
    else this.restart(name)
    assert.is(this.primary.name === name, part === 'primary')
    return this
  }

  restart(...names: string[]): void {
    this.stopInOrder(...names)
    for (const name of names) this.start(name)
    this.settle()
  }

  /** Stops and starts pods as `kubectl scale` does, but does not wait for the new ones. */
  scale(to: number): void {
    const { instances, platform } = this
    const from = platform.replicas
    platform.scale(to)
    for (let ordinal = from; ordinal < to; ordinal++) this.start(platform.nameOf(ordinal))
    this.clock.advance(PRE_STOP_MS)
    this.stopInOrder(...[...instances.keys()].filter((name) => platform.ordinalOf(name) >= to))
  }

  settle(): void {
    this.untilAgreed()
    this.clock.advance(2000)
  }

  /** The result of one write through the named member. */
  tryWrite(name: string): string | undefined {
    return this.send(this.instance(name), [setOf('probe', '', CONFIRMED)])[0]?.state
  }

  /** The number of writes that the client gets acknowledged in the next `ms`. */
  acknowledgedIn(ms: number): number {
    const before = this.acknowledged.length
    this.clock.advance(ms)
    return this.acknowledged.length - before
  }

  assertWorks(): void {
    this.settle()
    assert.is(this.tryWrite(this.primary.name), 'done')
    assert.equal(this.read(this.primary, this.acknowledged), ['kept'])
  }

  #write(): void {
    this.clock.after(WRITE_EVERY_MS, () => this.#write())
    const ready = this.members.filter(({ accepting, clock, node }) => accepting && !clock.paused && node.ready().ok)
    const key = `key-${++this.#written}`
    ready[this.#written % ready.length]?.node.cache.execute(setOf(key, 'kept', CONFIRMED), (error, _) => {
      if (error === null) this.acknowledged.push(key)
    })
  }
}
