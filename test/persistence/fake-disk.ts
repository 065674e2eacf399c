/**
 * A disk in memory, whose files lose what was not synced in a power cut. Any call can fail or
 * stall. Calls that change nothing return at once, so that a simulated start takes no time.
 */
import type { Clock } from '../../src/lib/clock.ts'
import { type Random, randomBelow } from '../../src/lib/random.ts'
import type { Disk, DiskDone, DiskFile, DiskResult, Space } from '../../src/persistence/disk.ts'

interface Content {
  bytes: Buffer
  syncedBytes: number
}

/** Longer than the interval of writes. */
const DELAY_MS = 30
const NAME_MS = 1

export class FakeDisk implements Disk {
  /** Writes beyond this size fail. */
  capacityBytes = 2 ** 40
  /** A write takes longer by its size divided by this. */
  bytesPerMs = Number.POSITIVE_INFINITY
  /** The same for a sync and the bytes that it saves, as with a page cache. */
  syncedBytesPerMs = Number.POSITIVE_INFINITY
  syncsTotal = 0
  callsTotal = 0
  /** Decides the fate of a call by its number: an error, or an additional delay in ms. */
  fault: (number: number, call: string) => Error | number = () => 0
  /** Batches are divided anywhere. */
  readBytes = 1000
  readonly files = new Map<string, Content>()
  /** The files that have had an urgent write. */
  readonly urgentFiles = new Set<string>()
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

  get usedBytes(): number {
    return this.files.values().reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  list(done: DiskResult<ReadonlyMap<string, number>>): void {
    this.#call('list', 0, done, () => new Map([...this.files].map(([name, { bytes }]) => [name, bytes.length])))
  }

  read(name: string, position: number, into: Buffer, done: DiskResult<number>): void {
    this.#call(`read ${name}`, 0, done, () => this.#find(name).bytes.copy(into, 0, position, position + this.readBytes))
  }

  space(done: DiskResult<Space>): void {
    const { capacityBytes } = this
    this.#call('measure', 0, done, () => ({ capacityBytes, freeBytes: Math.max(0, capacityBytes - this.usedBytes) }))
  }

  create(name: string, header: Buffer, done: DiskResult<DiskFile>): void {
    this.#call(`create ${name}`, NAME_MS, done, () => {
      if (this.files.has(name)) throw Object.assign(new Error(`EEXIST: ${name}`), { code: 'EEXIST' })
      const content: Content = { bytes: Buffer.alloc(0), syncedBytes: 0 }
      this.#append(content, header)
      this.files.set(name, content)
      return this.#fileOf(name, content)
    })
  }

  rename(from: string, to: string, done: DiskDone): void {
    this.#call(`rename ${from}`, DELAY_MS, done, () => {
      this.files.set(to, this.#find(from))
      this.files.delete(from)
      return null
    })
  }

  remove(name: string, done: DiskDone): void {
    this.#call(`remove ${name}`, NAME_MS, done, () => {
      this.files.delete(name)
      return null
    })
  }

  #fileOf(name: string, content: Content): DiskFile {
    let end = content.bytes.length
    return {
      write: (parts, done, isUrgent) => {
        if (isUrgent) this.urgentFiles.add(name)
        const bytes = parts.reduce((sum, { length }) => sum + length, 0)
        // The parts are read late, so that a buffer that is reused too early shows.
        this.#call(`write ${name}`, DELAY_MS + bytes / this.bytesPerMs, done, () => {
          content.bytes = content.bytes.subarray(0, end)
          content.syncedBytes = Math.min(content.syncedBytes, end)
          this.#append(content, Buffer.concat(parts))
          end += bytes
          return null
        })
      },
      sync: (done) => {
        const { length } = content.bytes
        this.#call(`sync ${name}`, DELAY_MS + (length - content.syncedBytes) / this.syncedBytesPerMs, done, () => {
          this.syncsTotal++
          content.syncedBytes = Math.max(length, content.syncedBytes)
          return null
        })
      },
      close: () => {},
    }
  }

  #find(name: string): Content {
    const content = this.files.get(name)
    if (content === undefined) throw new Error(`ENOENT: ${name}`)
    return content
  }

  #append(content: Content, bytes: Buffer): null {
    const freeBytes = Math.max(0, this.capacityBytes - this.usedBytes)
    content.bytes = appended(content.bytes, bytes.subarray(0, freeBytes))
    if (bytes.length > freeBytes) throw new Error('ENOSPC: no space left on device')
    return null
  }

  #call<T>(call: string, ms: number, done: DiskResult<T>, act: () => T): void {
    const fault = this.fault(++this.callsTotal, call)
    const attempt = (): T | Error => {
      try {
        return fault instanceof Error ? fault : act()
      } catch (error) {
        return error as Error
      }
    }
    const delayMs = ms + (fault instanceof Error ? 0 : fault)
    if (delayMs === 0) done(attempt())
    else this.#clock.after(delayMs, () => this.#isOff || done(attempt()))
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
