/**
 * Databases: what the protocol servers see of the cache. Each of the 16 databases of Redis has keys
 * of its own (see `model/stored-key.ts`). The text protocol and gRPC use database 0.
 *
 * The slot of a stored key is the slot of the client's key, so a key can be moved between databases
 * within its slot. Databases that are not sharded share one slot (`model/slot.ts`).
 */

import { type Bytes, NO_BYTES } from '../lib/bytes.ts'
import type { Clock } from '../lib/clock.ts'
import { TimeSlice } from '../lib/time-slice.ts'
import { afterPartialEffect, type CacheError, type Done, mapDone } from '../model/errors.ts'
import type { HybridClock } from '../model/hybrid-clock.ts'
import { isSharded, UNSHARDED_SLOT } from '../model/slot.ts'
import { SlotSet } from '../model/slot-set.ts'
import { BELOW_DATABASE_0, clientKey, DATABASES, PREFIX_BYTES, storedKey } from '../model/stored-key.ts'
import { hashTag } from '../model/tags.ts'
import type { Timing } from '../model/timing.ts'
import type { Store } from '../store/index.ts'
import type {
  AtomicHandler,
  AtomicRequest,
  Cache,
  Cluster,
  Execute,
  FlushResult,
  InvalidationResult,
  KeyGroup,
  Limits,
  PartedRequest,
  Scan,
  ScannedKey,
  ScanQuery,
  SetManyResult,
  SetRequest,
  SlotPage,
} from './cache.ts'
import type { ClusterCache } from './cluster-cache.ts'
import type { BatchResponses } from './execute/batch-runner.ts'
import { unchangedError } from './execute/executor.ts'
import type { OperationCheck } from './execute/operation-check.ts'
import { LocalDatabase } from './local-database.ts'
import { wayOf } from './locks/way.ts'
import { executeMany, type Failure, operationsOf, worstOf } from './many-operations.ts'
import {
  AckMode,
  ExpiryMode,
  type OnOutcome,
  Op,
  Operation,
  type OperationBatch,
  type Outcome,
  type PipelinedUnit,
} from './operation.ts'
import { MAX_ATOMIC_PAIRS } from './options.ts'
import type { ClusterCommands } from './remote/cluster-commands.ts'
import type { CursorScan } from './scan/cursor-scan.ts'
import type { OrderedScan } from './scan/ordered-scan.ts'
import type { Topology } from './topology/topology.ts'

/** One database of the cache, as its clients see it. */
export class Database implements Cache {
  readonly database: number
  readonly local: LocalDatabase
  readonly limits: Limits
  readonly maxStaleMs: number
  readonly ack: AckMode
  readonly topology: Topology
  readonly cluster: Cluster
  readonly #cache: ClusterCache
  readonly #clock: Clock
  readonly #hybrid: HybridClock
  readonly #store: Store
  readonly #check: OperationCheck
  readonly #commands: ClusterCommands
  readonly #orderedScan: OrderedScan
  readonly #cursorScan: CursorScan
  /**
   * The `Database` objects that `select` has returned, by database number. They accept the empty
   * string as a key, unlike the initial `Database` object on which `select` is first called.
   */
  readonly #selected: Database[]
  readonly #isSelected: boolean
  /** A scratch operation that `setMany` reuses to check each request against the limits. */
  readonly #checked = new Operation()
  readonly #checkSlice: TimeSlice

  constructor(cache: ClusterCache, index: number = 0, selected: Database[] | null = null) {
    const { limits, clock, hybrid, store } = cache.context
    this.limits = limits
    this.maxStaleMs = cache.maxStaleMs
    this.ack = cache.ack
    this.topology = cache.topology
    this.cluster = cache.commands
    this.#cache = cache
    this.#clock = clock
    this.#checkSlice = new TimeSlice(clock)
    this.#hybrid = hybrid
    this.#store = store
    this.#check = cache.check
    this.#commands = cache.commands
    this.#orderedScan = cache.orderedScan
    this.#cursorScan = cache.cursorScan
    this.database = index
    this.local = new LocalDatabase(cache.context, cache.invalidation, index)
    this.#selected = selected ?? []
    this.#isSelected = selected !== null
  }

  get hasSpace(): boolean {
    return this.#store.hasSpace(this.nowMs)
  }

  get nowMs(): number {
    return this.#hybrid.physicalMs()
  }

  get stampLeadMs(): number {
    return this.#hybrid.leadMs
  }

  select(database: number): Cache {
    this.#selected[database] ??= new Database(this.#cache, database, this.#selected)
    return this.#selected[database]
  }

  execute(operation: Operation, done: Done<Outcome>): void {
    this.#storeKeys(operation)
    this.#cache.execute(operation, done)
  }

  keepsOrder(operation: Operation): boolean {
    this.#storeKeys(operation)
    return this.#cache.keepsOrder(operation)
  }

  keepsUnitOrder(unit: PipelinedUnit): boolean {
    return this.#cache.keepsUnitOrder(unit)
  }

  hasCaughtUp(sinceMs: number): boolean {
    return this.#cache.hasCaughtUp(sinceMs)
  }

  executeBatch(batch: OperationBatch, responses: BatchResponses, each: OnOutcome): number {
    if (this.database !== 0) return 0
    const { buffer, count, keyStart, keyEnd } = batch
    let plain = 0
    while (plain < count && buffer[keyStart[plain] as number] !== 0 && keyEnd[plain] !== keyStart[plain]) plain++
    if (batch.isUnit && plain < count) return 0
    batch.count = plain
    const executed = this.#cache.executeBatch(batch, responses, each)
    batch.count = count
    return executed
  }

  transact(
    operations: readonly Operation[],
    each: OnOutcome,
    done: (error: CacheError | null) => void,
    unit?: PipelinedUnit,
  ): void {
    for (const operation of operations) this.#storeKeys(operation)
    this.#cache.transact(operations, each, done, unit)
  }

  atomically(request: AtomicRequest, unit?: PipelinedUnit): void {
    const { storedKeys } = request
    const own = request.keys.map((key) => storedKey(this.database, key))
    const keys = storedKeys === undefined ? own : own.length === 0 ? storedKeys : own.concat(storedKeys)
    this.#cache.atomically(
      { ...request, keys, run: (execute, attempt) => request.run(this.#executeStored(execute), attempt) },
      unit,
    )
  }

  executeParts(request: PartedRequest): void {
    this.#cache.executeParts({
      ...request,
      run: (execute, attempt) => request.run(this.#executeStored(execute), attempt),
    })
  }

  handleAtomic(handler: AtomicHandler): void {
    this.#cache.handleAtomic((request, keys, execute, index, attempt) => {
      const database = this.select(index) as Database
      return handler(request, keys.map(clientKey), database.#executeStored(execute), index, attempt)
    })
  }

  #executeStored(execute: Execute): Execute {
    return (operation) => {
      this.#storeKeys(operation)
      return execute(operation)
    }
  }

  setMany(requests: readonly SetRequest[], done: Done<SetManyResult>, timing: Timing | null = null): void {
    // `transact` finds out whether the keys are in one slot.
    const way = wayOf({ isSpread: true, isExempt: requests.length > MAX_ATOMIC_PAIRS, isDivisible: true })
    if (requests.length === 1 || way === 'by-slot') {
      this.#checkAndSet(requests, 0, done, timing)
      return
    }
    const operations = requests.map((request) => setOf(new Operation(), request))
    for (const operation of operations) {
      operation.timing = timing
      this.#storeKeys(operation)
      const refusal = this.#check.refusalOf(operation)
      if (refusal === null) continue
      done(refusal, null)
      return
    }
    const failures: Failure[] = []
    const each: OnOutcome = (index, { error }) => {
      if (error !== null) failures.push({ index, error: unchangedError(error) })
    }
    this.#cache.transact(operations, each, (error) =>
      done(null, resultOf(requests, error === null ? failures : requests.map((_, index) => ({ index, error })))),
    )
  }

  /**
   * Checks the requests against the size limits, in time slices, starting at index `from`. If every
   * request passes, writes them all.
   */
  #checkAndSet(requests: readonly SetRequest[], from: number, done: Done<SetManyResult>, timing: Timing | null): void {
    const slice = this.#checkSlice.begin()
    const operation = this.#checked
    let refusal: CacheError | null = null
    let to = from
    while (to < requests.length && refusal === null && !slice.over()) {
      this.#storeKeys(setOf(operation, requests[to++] as SetRequest))
      refusal = this.#check.refusalOf(operation)
    }
    operation.reset(Op.Set)
    if (refusal !== null) done(refusal, null)
    else if (to < requests.length) this.#clock.queue.add(() => this.#checkAndSet(requests, to, done, timing))
    else this.#set(requests, done, timing)
  }

  #set(requests: readonly SetRequest[], done: Done<SetManyResult>, timing: Timing | null): void {
    const operations = operationsOf(requests, (operation, request) => {
      setOf(operation, request).timing = timing
    })
    const finish = (failures: readonly Failure[]): void => done(null, resultOf(requests, failures))
    // Most requests have one pair. `executeMany` would add about 4 % to their CPU time.
    if (requests.length === 1)
      this.execute(operations.at(0) as Operation, (error, _) => finish(error === null ? [] : [{ index: 0, error }]))
    else executeMany(this, this.#clock, operations, ignore, (_error, failures) => finish(failures))
  }

  scan(query: ScanQuery): Scan {
    const { prefix, after } = query
    const wholeDatabase = prefix.length === 0 && this.database === 0
    const stored = {
      ...query,
      prefix: wholeDatabase ? prefix : this.#bytes(prefix),
      after: after === null ? (wholeDatabase ? BELOW_DATABASE_0 : null) : this.#bytes(after),
    }
    return this.#orderedScan.scan(stored, isSharded(this.database) ? undefined : SlotSet.of([UNSHARDED_SLOT]))
  }

  scanSlots(cursor: number, count: number, done: Done<SlotPage<ScannedKey>>, clientPrefix: Buffer = NO_BYTES): void {
    const { database } = this
    const prefix = clientPrefix.length === 0 ? undefined : storedKey(database, clientPrefix)
    this.#cursorScan.page({ cursor, count, database, prefix }, mapDone(done, restoreKeys))
  }

  exportSlots(cursor: number, done: Done<SlotPage>, image: number = 0): void {
    this.#cursorScan.exportPage(cursor, image, done)
  }

  size(done: Done<number>): void {
    this.#commands.sizes(mapDone(done, (sizes) => sizes[this.database]?.keys ?? 0))
  }

  randomKey(done: Done<Buffer | null>): void {
    this.#commands.randomKey(
      this.database,
      mapDone(done, (key) => (key === null ? null : clientKey(key))),
    )
  }

  flush(done: Done<FlushResult>): void {
    this.#cache.invalidation.flush(this.database, done)
  }

  flushAll(done: Done<FlushResult>): void {
    this.#cache.invalidation.flush(DATABASES, done)
  }

  invalidate(group: KeyGroup, done: Done<InvalidationResult>): void {
    const refusal = this.#check.refusalOfGroup(group)
    if (refusal !== null) done(refusal, null)
    else if ('tags' in group) this.#cache.invalidation.invalidateTags(this.#hashes(group.tags), done)
    else this.#cache.invalidation.invalidate(storedKey(this.database, group), done)
  }

  count(group: KeyGroup, done: Done<number>): void {
    const refusal = this.#check.refusalOfGroup(group)
    if (refusal !== null) done(refusal, null)
    else if ('tags' in group) this.#commands.count({ prefix: NO_BYTES, hashes: this.#hashes(group.tags) }, done)
    else this.#commands.count({ prefix: storedKey(this.database, group), hashes: [] }, done)
  }

  #hashes(tags: readonly Buffer[]): number[] {
    return tags.map((tag) => hashTag(this.database, tag))
  }

  /** Adds this database's prefix to the keys of an operation, where they need one. Idempotent. */
  #storeKeys(operation: Operation): void {
    const { code, key, keyStart, keyEnd } = operation
    const hasTwoKeys = code === Op.Rename || code === Op.Copy
    const isPlain = this.database === 0 && !hasTwoKeys && key[keyStart] !== 0 && keyEnd > keyStart
    if (isPlain) return
    // The empty string is a valid key only in a database that `select` has returned. In any other
    // database, an empty key gets no prefix here, so that it stays empty and the cache refuses it.
    const hasEmptyKey = keyEnd === keyStart || (hasTwoKeys && operation.valueEnd === operation.valueStart)
    if (this.#isSelected || !hasEmptyKey) operation.storeKeys(this.database)
  }

  #bytes(key: Bytes): Buffer {
    return storedKey(this.database, Buffer.from(key))
  }
}

function restoreKeys(page: SlotPage<ScannedKey>): SlotPage<ScannedKey> {
  for (const entry of page.entries) if (entry.key[entry.keyStart] === 0) entry.keyStart += PREFIX_BYTES
  return page
}

function ignore(): void {}

function resultOf(requests: readonly SetRequest[], failures: readonly Failure[]): SetManyResult {
  const error = worstOf(failures.map((failure) => failure.error))
  if (error === null) return { set: requests.length, failed: [], unconfirmed: [], error: null }
  const inOrder = failures.toSorted((a, b) => a.index - b.index)
  const keyOf = ({ index }: Failure): Buffer => {
    const { key, keyStart, keyEnd } = requests[index] as SetRequest
    return key.subarray(keyStart, keyEnd)
  }
  return {
    set: requests.length - failures.length,
    failed: inOrder.map(keyOf),
    unconfirmed: inOrder.filter(({ error }) => error.code === 'NOT_CONFIRMED').map(keyOf),
    error: failures.length < requests.length ? afterPartialEffect(error) : error,
  }
}

function setOf(operation: Operation, request: SetRequest): Operation {
  const { kind, ttlMs, tags = NO_BYTES, ack = AckMode.Local, requester = null } = request
  operation.reset(Op.Set).setKey(request.key, request.keyStart, request.keyEnd)
  operation.setValue(request.value, request.valueStart, request.valueEnd).setTags(tags)
  operation.kind = kind
  operation.ack = ack
  operation.requester = requester
  return ttlMs === null ? operation : operation.setExpiry(ExpiryMode.In, ttlMs)
}
