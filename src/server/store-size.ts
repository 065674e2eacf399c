/**
 * Store size: keeps the limit of the store in step with the memory limit of the container, which
 * can change while the process runs.
 *
 * The container's limit is read from two places, and the lower value counts: the control group, and
 * the spec of the pod. The spec is needed because the kubelet does not lower the control group's
 * limit below the memory in use, so the store must shrink first.
 *
 * A higher limit applies at once. A lower one is approached in steps, and each step waits for the
 * evictions of the last one. If the limit fell at once, the member would drop whole replicas to
 * meet it. The limit never falls below the size of the entries that may not be evicted: the store
 * then refuses writes, and its limit falls as keys are deleted.
 */
import type { ContainerMemory } from '../config/index.ts'
import { type Clock, type Timer, untilNext } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Node } from '../node/node.ts'

export interface StoreSizeParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly node: Pick<Node, 'store' | 'maxMemoryBytes' | 'setMaxMemory' | 'podLimitBytes'>
  readonly container: ContainerMemory
}

/** Interval in which the memory limits of the container and of the pod are read again. */
const READ_MS = 5000
const STEP_MS = 100
/**
 * The store shrinks in steps. Each step lowers its memory limit by this share, but by at most
 * `MAX_STEP_BYTES`. Such a step uses at most a quarter of the memory that the store keeps free for
 * incoming writes. A step is larger if the store has more unused memory beyond that reserve.
 */
const STEP_SHARE = 1 / 128
const MAX_STEP_BYTES = 32 * 2 ** 20

export class StoreSize {
  /** The memory limit of the control group, or `null` if there is none. */
  containerLimitBytes: number | null = null
  /** The size that the store has, or is shrinking to. */
  targetBytes: number
  readonly #parts: StoreSizeParts
  readonly #startBytes: number
  /**
   * True after a client has set the store's size with `CONFIG SET maxmemory`. The size then no
   * longer follows the container's memory limit.
   */
  #isOverridden = false
  /** True once the warning was logged that the entries do not fit into `targetBytes`. */
  #hasWarned = false
  #readTimer: Timer | null = null
  #stepTimer: Timer | null = null

  constructor(parts: StoreSizeParts) {
    this.#parts = parts
    this.#startBytes = this.targetBytes = parts.node.maxMemoryBytes
  }

  /** Whether the store is resized when the memory limit of the container changes. */
  get followsLimit(): boolean {
    return !this.#parts.container.isStoreFixed && !this.#isOverridden
  }

  readonly start = (): void => {
    const { clock } = this.#parts
    this.#readTimer = clock.after(untilNext(clock, READ_MS), this.start)
    this.#read()
  }

  close(): void {
    this.#readTimer?.cancel()
    this.#stepTimer?.cancel()
  }

  /**
   * Sets the memory limit of the store at once, until the process restarts. `null` restores the
   * limit that the options define.
   */
  override(bytes: number | null): void {
    this.#isOverridden = bytes !== null
    this.targetBytes = bytes ?? this.#derivedBytes() ?? this.#startBytes
    this.#parts.node.setMaxMemory(this.targetBytes)
  }

  /**
   * Returns the size that the store should have under the current memory limits of the container
   * and the pod. Returns `null` if neither has a limit, or if an operator has fixed the size.
   */
  #derivedBytes(): number | null {
    const { container, node } = this.#parts
    const limits = [this.containerLimitBytes, node.podLimitBytes].filter((limit) => limit !== null)
    return this.followsLimit && limits.length > 0 ? container.storeBytesFor(Math.min(...limits)) : null
  }

  #read(): void {
    const { container, logger, node } = this.#parts
    // Keep the last value if the cgroup files cannot be read, as when the process has no free file
    // descriptor.
    this.containerLimitBytes = container.readLimit() ?? this.containerLimitBytes
    const bytes = this.#derivedBytes()
    if (bytes === null || bytes === this.targetBytes) return
    logger.info({ fromBytes: node.maxMemoryBytes, toBytes: bytes }, 'the memory limit has changed: resizing')
    this.targetBytes = bytes
    this.#hasWarned = false
    this.#step()
  }

  readonly #step = (): void => {
    const { clock, node } = this.#parts
    this.#stepTimer?.cancel()
    const bytes = node.maxMemoryBytes
    const nextBytes =
      bytes <= this.targetBytes ? this.targetBytes : Math.max(this.targetBytes, bytes - this.#spareBytes())
    if (nextBytes !== bytes) node.setMaxMemory(nextBytes)
    if (nextBytes > this.targetBytes) this.#stepTimer = clock.after(STEP_MS, this.#step)
  }

  /**
   * The store shrinks in steps. Returns by how many bytes the next step may lower the store's
   * memory limit. Returns 0 while the evictions that the previous step has caused are unfinished.
   */
  #spareBytes(): number {
    const { logger, node } = this.#parts
    const { freeBytes, headroomBytes, availableBytes } = node.store
    const { allocatedBytes, maxBytes } = node.store.stats()
    if (availableBytes <= 0 && !this.#hasWarned) {
      this.#hasWarned = true
      logger.warn(
        { targetBytes: this.targetBytes },
        'the entries do not fit into the memory limit, and nothing may be evicted: writes are refused',
      )
    }
    if (freeBytes < 0 && allocatedBytes > maxBytes) return 0
    const stepBytes = Math.max(Math.min(MAX_STEP_BYTES, maxBytes * STEP_SHARE), freeBytes - headroomBytes)
    return Math.floor(Math.max(0, Math.min(stepBytes, availableBytes + headroomBytes)))
  }
}
