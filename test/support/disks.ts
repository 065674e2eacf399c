/** Volumes for the members of a simulated cluster. Every end of a process is a power cut. */
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { DiskLog, type SyncMode } from '../../src/persistence/disk-log.ts'
import { Recovery } from '../../src/persistence/recovery.ts'
import { FakeDisk } from '../persistence/fake-disk.ts'
import type { Life } from './cluster.ts'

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
  started({ name, clock, node }: Life): void {
    const disk = new FakeDisk(clock, this.volumes.get(name)?.files)
    const owner = { clusterId: 'simulated', name }
    const { store } = node
    const steps = new Recovery(store, clock).steps(disk, owner)
    let step = steps.next()
    while (!step.done) step = steps.next()
    const log = new DiskLog({ clock, disk, logger: SILENT, owner, store, sync: this.#sync, ...step.value })
    store.log = log
    node.restored()
    this.volumes.set(name, disk)
    this.logs.set(name, log)
  }

  ended({ name, clock }: Life): void {
    this.volumes.set(name, (this.volumes.get(name) as FakeDisk).afterPowerCut(clock, this.#random))
    this.logs.delete(name)
  }
}
