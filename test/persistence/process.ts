/** One process with a store and a log, on a disk in memory. */
import * as assert from 'uvu/assert'
import { Background } from '../../src/lib/background.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Entry, ValueKind } from '../../src/model/entry.ts'
import { DiskLog, type SyncMode } from '../../src/persistence/disk-log.ts'
import { type Recovered, Recovery } from '../../src/persistence/recovery.ts'
import { createStore, type Store } from '../../src/store/index.ts'
import type { EvictionPolicy } from '../../src/store/store.ts'
import type { FakeClock } from '../support/fake-clock.ts'
import type { FakeDisk } from './fake-disk.ts'

export const OWNER = { clusterId: 'c', name: 'm' }

export function storeOf(maxMemoryBytes: number = 256 * 2 ** 20, evictionPolicy: EvictionPolicy = 'allkeys-lru'): Store {
  return createStore({ maxMemoryBytes, evictionPolicy, tombstoneMs: 900_000 }, new SeededRandom(1))
}

export class Process {
  readonly clock: FakeClock
  readonly disk: FakeDisk
  readonly store: Store
  readonly log: DiskLog
  readonly recovered: Recovered

  private constructor(
    clock: FakeClock,
    disk: FakeDisk,
    store: Store,
    recovered: Recovered,
    sync: SyncMode,
    isDurable: boolean,
  ) {
    this.clock = clock
    this.disk = disk
    this.store = store
    this.recovered = recovered
    this.log = new DiskLog({
      background: new Background(clock),
      clock,
      disk,
      isDurable,
      logger: SILENT,
      owner: OWNER,
      store,
      sync,
      recovered,
    })
    store.log = this.log
  }

  static async start(
    clock: FakeClock,
    disk: FakeDisk,
    sync: SyncMode = 'everysec',
    store: Store = storeOf(),
    isDurable: boolean = false,
  ): Promise<Process> {
    return new Process(
      clock,
      disk,
      store,
      await new Recovery(store, clock, isDurable).run(disk, OWNER),
      sync,
      isDurable,
    )
  }

  /** `null` deletes the key. Returns false if the store is full. */
  tryWrite(key: string, value: string | null, ms: number): boolean {
    const entry = new Entry().setKey(Buffer.from(key)).setVersion(ms, 0, 'm')
    entry.kind = ValueKind.String
    entry.tombstone = value === null
    if (value !== null) entry.setValue(Buffer.from(value))
    return this.store.apply(entry, 1) === 'applied'
  }

  write(key: string, value: string | null, ms: number): void {
    assert.ok(this.tryWrite(key, value, ms))
  }

  /** Also of a tombstone. 0: the key is unknown. */
  versionOf(key: string): number {
    const found = new Entry()
    return this.store.peek(Buffer.from(key), 0, key.length, found) ? found.ms : 0
  }

  /** Returns whether the files have every change. */
  stop(): boolean {
    let result: boolean | null = null
    this.log.close((isComplete) => {
      result = isComplete
    })
    this.clock.runUntilTrue(() => result !== null, 600_000, 'the log is closed', 10)
    return result === true
  }
}
