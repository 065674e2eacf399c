/**
 * A simulated cluster for scripted failures. Each step returns when it has ended, so a test reads
 * from top to bottom.
 */
import * as assert from 'uvu/assert'
import type { Operation } from '../../src/cache/operation.ts'
import { slotOf } from '../../src/model/slot.ts'
import type { SyncMode } from '../../src/persistence/disk-log.ts'
import { CALM_MS, SHARED_AFTER_MS } from '../../src/replication/options.ts'
import type { ReplicationStats } from '../../src/replication/replication.ts'
import { Cluster, type ClusterOptions, type Instance } from './cluster.ts'
import { Disks } from './disks.ts'
import { type Asked, ask, getOf, setOf } from './operations.ts'

/** After this time, both sides of a partition have taken over all slots that they may take. */
const DIVIDED_MS = 15_000

/** What a member is for a slot. */
export type Part = 'primary' | 'replica' | 'none'

export class Scene extends Cluster {
  constructor(options: ClusterOptions, volumes: 'with volumes' | 'in memory' = 'in memory', sync?: SyncMode) {
    super(options)
    if (volumes === 'with volumes') this.watcher = new Disks(options.seed, sync)
    this.startAll()
    this.untilAgreed()
  }

  get members(): Instance[] {
    return [...this.instances.values()]
  }

  /** Afterwards, every member knows that the earlier writes are part of all histories. */
  calm(): void {
    this.clock.advance(CALM_MS + SHARED_AFTER_MS)
  }

  /** Cuts the links between `side` and all other members, and lets `forMs` pass. */
  cutOff(side: readonly Instance[], forMs: number = DIVIDED_MS): void {
    for (const near of side) {
      for (const far of this.members.filter((member) => !side.includes(member))) {
        this.network.cut(near.host, far.host)
        this.network.cut(far.host, near.host)
      }
    }
    this.clock.advance(forMs)
  }

  heal(): void {
    this.network.joinAll()
    this.untilAgreed()
    this.clock.advance(1000)
  }

  /** Deletes the pods at the same time, and waits for their end. */
  stopInOrder(...names: string[]): void {
    let open = names.length
    for (const name of names) this.stop(name, () => open--)
    this.runUntil(() => open === 0, 60_000, `${names} to stop`, 100)
  }

  /** Sends the operations at once, and waits for all responses. */
  send({ node }: Instance, operations: readonly Operation[]): Asked[] {
    const all = operations.map((operation) => ask(node.cache, operation))
    this.runUntil(() => all.every(({ times }) => times > 0), 10_000, 'the responses')
    return all
  }

  /** The operations must succeed. */
  write(via: Instance, operations: readonly Operation[]): void {
    for (const { state } of this.send(via, operations)) assert.is(state, 'done')
  }

  setAll(via: Instance, keys: readonly string[], value: string): void {
    const operations = keys.map((key) => setOf(key, value))
    this.write(via, operations)
  }

  /** The different results of reading the keys, sorted: values, `missing`, and codes of errors. */
  read(via: Instance, keys: readonly string[]): string[] {
    const operations = keys.map((key) => getOf(key))
    const results = this.send(via, operations).map(({ error, told }) => error?.code ?? told?.entry?.value ?? 'missing')
    return [...new Set(results)].sort()
  }

  /** The sum of a counter over all members. */
  total(counter: keyof ReplicationStats): number {
    return this.members.reduce((sum, { node }) => sum + node.stats().replication[counter], 0)
  }
}

export function partOf({ node }: Instance, key: string): Part {
  const { replication } = node.internals
  const slot = slotOf(Buffer.from(key))
  if (replication.isPrimary(slot)) return 'primary'
  return replication.isInSync(slot) ? 'replica' : 'none'
}

/** The first hash tag that `matches`. */
export function tagWhere(matches: (tag: string) => boolean): string {
  for (let i = 0; i < 10_000; i++) if (matches(`{${i}}`)) return `{${i}}`
  throw new Error('no slot matches')
}

/** Hash tags of three slots: the member is primary of the first, and has no copy of the last. */
export function tagsOf(member: Instance): [string, string, string] {
  const of = (part: Part): string => tagWhere((tag) => partOf(member, tag) === part)
  return [of('primary'), of('replica'), of('none')]
}

export function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`)
}
