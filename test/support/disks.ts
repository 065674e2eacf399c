/** Volumes for the members of a simulated cluster. Every end of a process is a power cut. */
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { DiskLog, type SyncMode } from '../../src/persistence/disk-log.ts'
import type { Owner } from '../../src/persistence/records.ts'
import { type Recovered, Recovery } from '../../src/persistence/recovery.ts'
import { FakeDisk } from '../persistence/fake-disk.ts'
import type { Life } from './cluster.ts'

function ownerOf({ name }: Life): Owner {
  return { clusterId: 'simulated', name }
}

export class Disks {
  /** By member. A test may replace or delete the volume of a member that does not run. */
  readonly volumes = new Map<string, FakeDisk>()
  /** By member that runs. */
  readonly logs = new Map<string, DiskLog>()
  readonly #random: SeededRandom
  readonly #sync: SyncMode

  constructor(seed: number, sync: SyncMode = 'everysec') {
    this.#random = new SeededRandom(seed)
    this.#sync = sync
  }

  /** Loads the member's volume, as `Persistence.open` does. */
  started(life: Life): void {
    const { name, clock, node } = life
    const disk = new FakeDisk(clock, this.volumes.get(name)?.files)
    const { store } = node
    const log = new DiskLog({ clock, disk, logger: SILENT, owner: ownerOf(life), store, sync: this.#sync, ...this.recover(life, disk) })
    store.log = log
    node.restored()
    this.volumes.set(name, disk)
    this.logs.set(name, log)
  }

  recover(life: Life, disk: FakeDisk): Recovered {
    const steps = new Recovery(life.node.store, life.clock).steps(disk, ownerOf(life))
    let step = steps.next()
    while (!step.done) step = steps.next()
    return step.value
  }

  ended({ name, clock }: Life): void {
    this.volumes.set(name, (this.volumes.get(name) as FakeDisk).afterPowerCut(clock, this.#random))
    this.logs.delete(name)
  }
}
