/** A disk in memory, whose files lose what was not synced in a power cut. */
import type { Clock } from '../../src/lib/clock.ts'
import { type Random, randomBelow } from '../../src/lib/random.ts'
import type { Disk, DiskDone, DiskFile } from '../../src/persistence/disk.ts'

interface Content {
  bytes: Buffer
  syncedBytes: number
}

/** Longer than the interval of writes. */
const DELAY_MS = 30

export class FakeDisk implements Disk {
  /** Writes beyond this size fail. */
  capacityBytes = 2 ** 40
  /** A write takes longer by its size divided by this. */
  bytesPerMs = Number.POSITIVE_INFINITY
  syncsTotal = 0
  readonly files = new Map<string, Content>()
  readonly #clock: Clock
  #isOff = false

  constructor(clock: Clock, files: ReadonlyMap<string, Content> = new Map()) {
    this.#clock = clock
    for (const [name, { bytes }] of files) this.files.set(name, { bytes, syncedBytes: bytes.length })
  }

  /** The disk after a power cut: each file ends anywhere behind its synced part. */
  afterPowerCut(clock: Clock, random: Random): FakeDisk {
    this.#isOff = true
    const files = new Map<string, Content>()
    for (const [name, { bytes, syncedBytes }] of this.files) {
      const length = syncedBytes + randomBelow(random, bytes.length - syncedBytes + 1)
      files.set(name, { bytes: Buffer.from(bytes.subarray(0, length)), syncedBytes: length })
    }
    return new FakeDisk(clock, files)
  }

  list(): readonly string[] {
    return [...this.files.keys()]
  }

  create(name: string, header: Buffer): DiskFile {
    if (this.files.has(name)) throw new Error(`EEXIST: ${name}`)
    const content: Content = { bytes: Buffer.alloc(0), syncedBytes: 0 }
    const append = (bytes: Buffer): void => {
      if (bytes.length > this.freeBytes) throw new Error('ENOSPC: no space left on device')
      if (!this.#isOff) content.bytes = appended(content.bytes, bytes)
    }
    append(header)
    this.files.set(name, content)
    const later = (act: () => void, done: DiskDone, bytes = 0): void => {
      this.#clock.after(DELAY_MS + bytes / this.bytesPerMs, () => {
        if (this.#isOff) return
        try {
          act()
          done(null)
        } catch (error) {
          done(error as Error)
        }
      })
    }
    return {
      write: (bytes, done) => later(() => append(bytes), done, bytes.length),
      sync: (done) => {
        const { length } = content.bytes
        later(() => {
          content.syncedBytes = Math.max(length, content.syncedBytes)
        }, done)
      },
      writeNow: append,
      syncNow: () => {
        this.syncsTotal++
        content.syncedBytes = content.bytes.length
      },
      close: () => {},
    }
  }

  *readParts(name: string): Iterable<Buffer> {
    const { bytes } = this.files.get(name) as Content
    // Batches are divided anywhere.
    for (let at = 0; at < bytes.length; at += 1000) yield bytes.subarray(at, at + 1000)
  }

  get freeBytes(): number {
    return this.capacityBytes - this.usedBytes
  }

  get usedBytes(): number {
    return this.files.values().reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  rename(from: string, to: string, done: DiskDone): void {
    this.#clock.after(DELAY_MS, () => {
      const content = this.files.get(from)
      if (this.#isOff || content === undefined) return
      this.files.delete(from)
      this.files.set(to, content)
      done(null)
    })
  }

  remove(name: string): void {
    this.files.delete(name)
  }

  removeSoon(name: string): void {
    this.remove(name)
  }
}

/** Uses the free memory after the first buffer, so that long files do not take quadratic time. */
function appended(held: Buffer, more: Buffer): Buffer {
  const length = held.length + more.length
  let { buffer } = held
  if (held.byteOffset > 0 || buffer.byteLength < length) {
    buffer = new ArrayBuffer(2 * length)
    held.copy(Buffer.from(buffer))
  }
  more.copy(Buffer.from(buffer), held.length)
  return Buffer.from(buffer, 0, length)
}
