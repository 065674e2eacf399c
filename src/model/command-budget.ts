/**
 * Command budget: bounds the time and the temporary memory of one command.
 *
 * A command runs without interruption, and a member that is silent for too long is deposed. So code
 * whose work grows with a value or with the arguments reports that work here, and allocates its
 * arrays here. A command that exceeds the budget is refused, unless it has changed something.
 *
 * Work is reported as an estimated time. The estimates say when to read the real CPU time, and
 * stand in for work that is still to come, such as the reply. Without a clock, as in tests, they
 * stand in for all work. CPU time is used so that a busy machine refuses no more than an idle one.
 */
import { CacheError, ERRORS } from './errors.ts'

/**
 * The CPU time of a command, or of all commands of a transaction or script together. Higher: larger
 * commands succeed, but a member that pauses for a second is fenced.
 */
export const MAX_COMMAND_NS = 800e6
/** The budget is checked after this much work. So a shorter command is never refused. */
const CHECK_NS = 4e6
/**
 * The temporary memory of a command. It is outside the heap and outside the store. Earlier results
 * that still wait for replicas count too, but leave a command at least `MIN_BYTES`.
 */
const MAX_BYTES = 128 * 1024 * 1024
const MIN_BYTES = 32 * 1024 * 1024
/** Smaller buffers are left to the garbage collector. */
const COUNTED_BYTES = 64 * 1024

/** The estimated time of each kind of work, in ns. */
export const Cost = {
  /** A byte is hashed, compared or combined. */
  byte: 1,
  /** A byte is copied into new memory. */
  copiedByte: 0.5,
  /** A byte of a result is copied on its way to the client, or to the replicas and the disk. */
  sentByte: 8,
  /** A search passes over an item. */
  skip: 2,
  /** A loop reads or moves an item. */
  visit: 10,
  /** An item is read at a random place, or looked up in a hash table. */
  probe: 50,
  /** A string is written to a reply. */
  reply: 80,
  /** An argument is parsed and encoded, before the command begins. */
  argument: 250,
  /** A number or an ID is converted to text or parsed. */
  number: 250,
  /** An item is looked up in its leaf, inserted or removed. */
  change: 300,
  /** A key is looked up in the store, or an item by binary search. */
  key: 600,
  /** A group, consumer or pending entry of a stream is decoded or encoded. */
  record: 400,
  /** A key is deleted, and that is replicated. A value adds half as much. */
  write: 4000,
  /** One of the IDs of a command such as XACK is parsed and looked up. */
  id: 5000,
} as const

/** One object for all refusals, so that callers can compare with it. */
export const TOO_COSTLY: CacheError = new CacheError('COMMAND_TOO_COSTLY', ERRORS.COMMAND_TOO_COSTLY.meaning)

class CommandBudget {
  #spentNs = 0
  #cpuNs = (): number => this.#spentNs
  #backlogBytes = (): number => 0
  /** The time of the first check. A short command never reads the clock. */
  #startNs: number | null = null
  #reservedNs = 0
  #uncheckedNs = 0
  #depth = 0
  #isShared = false
  #mayRefuse = false
  #isOverdrawn = false
  #bytes = 0
  readonly #allocated = new Set<ArrayBuffer>()

  /** Sets the sources for the CPU time of this thread, and for the backlog of all replicas. */
  watch(cpuNs: () => number, backlogBytes: () => number = () => 0): void {
    this.#backlogBytes = backlogBytes
    this.#cpuNs = cpuNs
  }

  /** Calls `run`, whose commands share one budget. */
  share<T>(run: () => T): T {
    if (this.#isShared || this.#depth > 0) return run()
    this.#isShared = true
    this.#startNs = null
    try {
      return run()
    } finally {
      this.#isShared = false
    }
  }

  /** Begins a command, or a part of the running one. `end` must follow in the same call. */
  begin(): void {
    if (this.#depth++ > 0) return
    if (!this.#isShared) this.#startNs = null
    this.#reservedNs = 0
    this.#uncheckedNs = 0
    this.#mayRefuse = true
  }

  /** Ends what `begin` has begun. The end of a command frees its memory. */
  end(): void {
    if (--this.#depth > 0) return
    this.#mayRefuse = false
    this.#isOverdrawn = false
    if (this.#bytes > 0) for (const buffer of this.#allocated) this.free({ buffer })
  }

  /** Calls `run` between `begin` and `end`. */
  run<T>(run: () => T): T {
    this.begin()
    try {
      return run()
    } finally {
      this.end()
    }
  }

  /** Like `run`, but returns `TOO_COSTLY` instead of throwing it. */
  attempt<T>(run: () => T): T | CacheError {
    try {
      return this.run(run)
    } catch (error) {
      if (error === TOO_COSTLY) return TOO_COSTLY
      throw error
    }
  }

  /** Declares that the command writes now, and can no longer be refused. */
  commit(): void {
    this.#mayRefuse = false
  }

  get mayRefuse(): boolean {
    return this.#mayRefuse
  }

  /** Whether the running command has exceeded the budget after `commit`. */
  get isOverdrawn(): boolean {
    return this.#isOverdrawn
  }

  /** Reports work that is done now. Throws `TOO_COSTLY`, but never outside a command. */
  spend(ns: number): void {
    this.#uncheckedNs += ns
    if (this.#uncheckedNs > CHECK_NS) this.#check(ns)
    this.#spentNs += ns
  }

  /** Like `spend`, for work that follows when the command can no longer be refused. */
  reserve(ns: number): void {
    this.#reservedNs += ns
    this.#uncheckedNs += ns
    if (this.#uncheckedNs > CHECK_NS) this.#check(0)
  }

  /** Gives the running command more time. */
  extend(ns: number): void {
    this.#reservedNs -= ns
  }

  /** Returns zeroed memory that is valid until the command ends. Throws `TOO_COSTLY`. */
  allocate(bytes: number): Buffer {
    if (bytes < COUNTED_BYTES || this.#depth === 0) return Buffer.allocUnsafe(bytes).fill(0)
    const totalBytes = this.#bytes + bytes
    if (this.#mayRefuse && totalBytes > MIN_BYTES && totalBytes + this.#backlogBytes() > MAX_BYTES) throw TOO_COSTLY
    this.spend(bytes * Cost.copiedByte)
    const buffer = new ArrayBuffer(bytes)
    this.#allocated.add(buffer)
    this.#bytes += bytes
    return Buffer.from(buffer)
  }

  /** Returns a copy of results that will be sent. It is valid until the command ends. */
  copyForReply(results: Buffer): Buffer {
    this.reserve(results.length * Cost.sentByte)
    const copy = this.allocate(results.length)
    copy.set(results)
    return copy
  }

  integers(count: number): Uint32Array {
    if (count * 4 < COUNTED_BYTES) return new Uint32Array(count)
    return new Uint32Array(this.allocate(count * 4).buffer, 0, count)
  }

  doubles(count: number): Float64Array {
    if (count * 8 < COUNTED_BYTES) return new Float64Array(count)
    return new Float64Array(this.allocate(count * 8).buffer, 0, count)
  }

  /** Frees the memory of an array before the command ends. */
  free(array: { readonly buffer: ArrayBufferLike }): void {
    if (this.#bytes === 0) return
    const buffer = array.buffer as ArrayBuffer
    if (!this.#allocated.delete(buffer)) return
    this.#bytes -= buffer.byteLength
    buffer.transfer(0)
  }

  #check(comingNs: number): void {
    this.#uncheckedNs = 0
    if (this.#depth === 0) return
    const nowNs = this.#cpuNs()
    this.#startNs ??= nowNs
    this.#isOverdrawn = nowNs - this.#startNs + this.#reservedNs + comingNs > MAX_COMMAND_NS
    if (this.#isOverdrawn && this.#mayRefuse) throw TOO_COSTLY
  }
}

/** The budget of the running command. Commands are synchronous, so a process needs only one. */
export const budget: CommandBudget = new CommandBudget()
