/**
 * Volumes: each member restarts with what a power cut has left of its files. One member of a run
 * may also get an earlier state of its volume, an empty volume, or the volume of another member.
 * The other volumes stay as they are, so every slot keeps a copy of what was synced.
 */
import { PROFILES } from '../../../src/config/profiles.ts'
import { type Random, randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { FakeDisk } from '../../persistence/fake-disk.ts'
import type { Cluster, Instance } from '../../support/cluster.ts'
import { Disks } from '../../support/disks.ts'
import type { Plan } from './plan.ts'
import type { Timeline } from './timeline.ts'
import type { Trace } from './trace.ts'
import type { Verdict } from './verdict.ts'

/** Period of copies of the volume, and of snapshots, after which a disk has no old tombstones. */
const IMAGE_MS = 4000
const VOLUMES = ['own', 'own', 'earlier', 'earlier', 'empty', 'foreign'] as const

export class Volumes {
  readonly #disks: Disks
  readonly #random: Random
  readonly #timeline: Timeline
  readonly #trace: Trace
  readonly #verdict: Verdict
  /** The member whose volume is replaced, and earlier states of this volume. */
  readonly #name: string
  readonly #images: FakeDisk[] = []

  constructor(
    { clock, instances, platform }: Cluster,
    { seed, partition }: Plan,
    { timeline, trace, verdict }: { readonly timeline: Timeline; readonly trace: Trace; readonly verdict: Verdict },
  ) {
    this.#disks = new Disks(seed, partition === 'refuse' ? PROFILES.store.persistSync : 'everysec')
    this.#random = new SeededRandom(seed)
    this.#timeline = timeline
    this.#trace = trace
    this.#verdict = verdict
    this.#name = platform.nameOf(randomBelow(this.#random, 2))
    const takeImage = (): void => {
      const volume = this.#disks.volumes.get(this.#name)
      if (volume !== undefined) this.#images.push(new FakeDisk(clock, volume.files))
      for (const log of this.#disks.logs.values()) if (this.#random.next() < 0.3) log.rewrite()
      // An operator answers a store that asks for a takeover, but only after the loss of a volume.
      const asking = instances.values().find((one) => !one.clock.paused && one.node.needsTakeover)
      if (timeline.hasLostVolume) asking?.node.cache.topology.forceFailover()
      clock.after(IMAGE_MS, takeImage)
    }
    clock.after(IMAGE_MS, takeImage)
  }

  started(instance: Instance): void {
    if (instance.name === this.#name && this.#images.length > 0) this.#replace(instance)
    this.#disks.started(instance)
  }

  closing(instance: Instance, done: () => void): void {
    this.#disks.closing(instance, done)
  }

  ended(instance: Instance): void {
    this.#disks.ended(instance)
  }

  #replace(instance: Instance): void {
    const { volumes } = this.#disks
    const which = this.#pick(VOLUMES)
    this.#trace.effect(`${instance.name} gets its ${which} volume`)
    this.#timeline.hasLostVolume ||= which === 'earlier' || which === 'empty'
    if (which === 'earlier') volumes.set(instance.name, this.#pick(this.#images))
    else if (which === 'empty') volumes.delete(instance.name)
    else if (which === 'foreign') this.#offerForeign(instance)
  }

  /** The member must refuse the volume, and read nothing of it. Then it gets its own. */
  #offerForeign(instance: Instance): void {
    const [name, volume] = this.#pick([...this.#disks.volumes].filter(([other]) => other !== instance.name))
    try {
      this.#disks.recover(instance, volume)
    } catch (error) {
      if (!(error as Error).message.includes(`belongs to the member '${name}'`)) throw error
    }
    if (instance.node.store.highestStamp.ms > 0)
      this.#verdict.broken('foreign volumes are refused', `${instance.name} has read that of ${name}`)
  }

  #pick<T>(items: readonly T[]): T {
    return items[randomBelow(this.#random, items.length)] as T
  }
}
