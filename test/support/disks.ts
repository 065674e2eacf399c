/** Volumes for the members of a simulated cluster. Every kill is a power cut. */
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { DiskLog, type SyncMode } from '../../src/persistence/disk-log.ts'
import type { Owner } from '../../src/persistence/records.ts'
import { type Recovered, Recovery } from '../../src/persistence/recovery.ts'
import { FakeDisk } from '../persistence/fake-disk.ts'
import type { Instance } from './cluster.ts'

function ownerOf({ name }: Instance): Owner {
  return { clusterId: 'simulated', name }
}

export class Disks {
  /** By member. A test may replace or delete the volume of a member that does not run. */
  readonly volumes = new Map<string, FakeDisk>()
  /** By member that runs. */
  readonly logs = new Map<string, DiskLog>()
  /** Whether the end of a process is a power cut. Otherwise its kernel keeps what it has got. */
  cutsPower = true
  readonly #random: SeededRandom
  readonly #sync: SyncMode

  constructor(seed: number, sync: SyncMode = 'everysec') {
    this.#random = new SeededRandom(seed)
    this.#sync = sync
  }

  /** Loads the member's volume, as `Persistence.open` does. */
  started(instance: Instance): void {
    const { name, clock, node } = instance
    const disk = new FakeDisk(clock, this.volumes.get(name)?.files)
    const { store } = node
    const log = new DiskLog({
      background: node.background,
      clock,
      disk,
      isDurable: instance.partition === 'refuse',
      logger: SILENT,
      owner: ownerOf(instance),
      store,
      sync: this.#sync,
      recovered: this.recover(instance, disk),
    })
    store.log = log
    node.restored()
    this.volumes.set(name, disk)
    this.logs.set(name, log)
  }

  recover(instance: Instance, disk: FakeDisk): Recovered {
    const { clock, node, partition } = instance
    const steps = new Recovery(node.store, clock, partition === 'refuse').steps(disk, ownerOf(instance))
    let step = steps.next()
    for (; !step.done; step = steps.next()) step.value(() => {})
    return step.value
  }

  closing({ name }: Instance, done: () => void): void {
    this.logs.get(name)?.close(done)
  }

  ended({ name, clock }: Instance): void {
    const disk = this.volumes.get(name) as FakeDisk
    this.volumes.set(name, this.cutsPower ? disk.afterPowerCut(clock, this.#random) : new FakeDisk(clock, disk.files))
    this.logs.delete(name)
  }
}
