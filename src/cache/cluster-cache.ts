/**
 * The cache of a cluster: checks limits, finds the slot, and executes the request here or passes it
 * to the request router, a scan or a cluster command.
 */
import { NO_BYTES } from '../lib/bytes.ts'
import type { Clock } from '../lib/clock.ts'
import type { CacheError } from '../lib/errors.ts'
import type { HybridClock } from '../lib/hybrid-clock.ts'
import type { ChangeListener } from '../lib/key-event.ts'
import { slotOf } from '../lib/slot.ts'
import { forEachInSlices } from '../lib/time-slice.ts'
import type { Timing } from '../lib/timing.ts'
import type { AtomicHandler, AtomicRequest, Execute, KeyGroup, Limits, OutcomeDone, SetManyResult, SetRequest } from './cache.ts'
import type { Context } from './context.ts'
import { type BatchReplies, CommandBatchExecutor } from './execute/command-batch.ts'
import { Executor, reportOutcome, strongestAck, unchangedError } from './execute/executor.ts'
import { LargeWrites } from './execute/large-writes.ts'
import { OperationCheck, unknownAge } from './execute/operation-check.ts'
import { OperationCounters } from './execute/operation-counters.ts'
import { Operations } from './execute/operations.ts'
import { CrossSlotTransactions } from './locks/cross-slot.ts'
import { SlotLocks } from './locks/slot-locks.ts'
import {
  ACK_LOCAL,
  copyOutcome,
  EXECUTED,
  EXPIRY_IN,
  LATE_MS,
  type OnOutcome,
  OPERATION_GET,
  OPERATION_OBJECT,
  OPERATION_READ_COLLECTION,
  OPERATION_SET,
  Operation,
  type OperationBatch,
  type Outcome,
  operationRow,
} from './operation.ts'
import type { SlotOwnership } from './ownership.ts'
import { BatchSender, type RequestFor } from './remote/batch-sender.ts'
import { BatchServer } from './remote/batch-server.ts'
import { ClusterCommands } from './remote/cluster-commands.ts'
import { FanOut } from './remote/fan-out.ts'
import { FunctionCalls } from './remote/function-calls.ts'
import { keysOf, OperationRequest, TransactionRequest } from './remote/remote-request.ts'
import { CONFIRM_SHARE, type ForwarderStats, RequestRouter } from './remote/request-router.ts'
import { CursorScan } from './scan/cursor-scan.ts'
import { OrderedScan } from './scan/ordered-scan.ts'
import type { ClusterInfo } from './topology/cluster-info.ts'
import { ClusterTopology } from './topology/cluster-topology.ts'
import type { Topology } from './topology/topology.ts'

/** Operations that a replica may execute for a client that accepts stale values. */
const REPLICA_READS: readonly number[] = [OPERATION_GET, OPERATION_OBJECT, OPERATION_READ_COLLECTION]

export interface ClusterCacheOptions extends Context {
  readonly clusterInfo: ClusterInfo
}

export interface CacheStats extends ForwarderStats {
  readonly getsTotal: number
  readonly hitsTotal: number
  readonly setsTotal: number
  readonly deletesTotal: number
  /** All other operations, including those in transactions. */
  readonly otherOperationsTotal: number
  readonly transactionsTotal: number
  /**
   * Reads with a maximum staleness at members that are not primary: answered by a replica here, or
   * forwarded.
   */
  readonly replicaReadsServedTotal: number
  readonly replicaReadsForwardedTotal: number
}

export class ClusterCache {
  readonly limits: Limits
  readonly topology: Topology
  readonly orderedScan: OrderedScan
  readonly cursorScan: CursorScan
  readonly commands: ClusterCommands
  readonly #clock: Clock
  readonly #hybrid: HybridClock
  readonly #authority: SlotOwnership
  readonly #operations: Operations
  readonly #check: OperationCheck
  readonly #counters = new OperationCounters()
  readonly #runs: CommandBatchExecutor
  readonly #executor: Executor
  readonly #largeWrites: LargeWrites
  readonly #confirmMs: number
  readonly #forwarder: RequestRouter
  readonly #functions: FunctionCalls
  readonly #crossSlot: CrossSlotTransactions
  readonly #batches: BatchSender
  readonly #batchServer: BatchServer
  #transactionsTotal = 0
  #replicaReadsServedTotal = 0
  #replicaReadsForwardedTotal = 0

  constructor({ clusterInfo, ...context }: ClusterCacheOptions) {
    const { clock, hybrid, store, authority, name, forwardTimeoutMs, limits } = context
    const fanOut = new FanOut(context)
    this.#clock = clock
    this.limits = limits
    this.topology = new ClusterTopology(context, clusterInfo)
    this.#hybrid = hybrid
    this.#authority = authority
    this.#operations = new Operations(store, authority, hybrid, name, limits.maxValueBytes)
    this.#largeWrites = new LargeWrites(context)
    this.#check = new OperationCheck(context, this.topology)
    const runs = (counters: OperationCounters): CommandBatchExecutor =>
      new CommandBatchExecutor(context, this.#largeWrites, this.#operations, this.#check, counters)
    this.#runs = runs(this.#counters)
    this.#executor = new Executor(this.#operations, authority)
    this.#confirmMs = forwardTimeoutMs * CONFIRM_SHARE
    this.#forwarder = new RequestRouter(context, this.#executor, this.#largeWrites)
    this.#functions = new FunctionCalls(context, this.#forwarder, this.#executor, (entries, origin) => this.#executeWith(entries, origin))
    const locks = new SlotLocks(context, () => this.#forwarder.retryQueued())
    this.#crossSlot = new CrossSlotTransactions(context, locks)
    const requestFor: RequestFor = (operation, slot, done) => this.#remoteRequestFor(operation, slot, done)
    this.#batches = new BatchSender(context, this.#forwarder, requestFor, () => this.#counters.hits++)
    this.#batchServer = new BatchServer(context, this.#executor, runs(new OperationCounters()))
    this.orderedScan = new OrderedScan(context, fanOut)
    this.cursorScan = new CursorScan(context, fanOut)
    this.commands = new ClusterCommands(context, fanOut)
  }

  get alone(): boolean {
    return this.#authority.otherMembers().length === 0
  }

  get hasRoom(): boolean {
    return this.#operations.hasRoom
  }

  get ownerVersion(): number {
    return this.#authority.ownerVersion
  }

  get nowMs(): number {
    return this.#hybrid.physicalMs()
  }

  execute(operation: Operation, done: OutcomeDone): void {
    const refusal = this.#check.refusalOf(operation)
    if (refusal !== null) {
      done(refusal, null)
      return
    }
    const slot = slotOf(operation.key, operation.keyStart, operation.keyEnd)
    if (operationRow(operation.code)?.twoKeys && secondSlot(operation) !== slot) {
      this.#executeAcross(operation, done)
      return
    }
    this.#counters.count(operation.code)
    const here = this.#isWhollyHere(slot) || this.#mayReadHere(operation, slot)
    if (!here || !this.#largeWrites.mayBegin(operation.bytes)) {
      this.#forward(operation, slot, done)
      return
    }
    if (operation.ack !== ACK_LOCAL) {
      operation.batch = EXECUTED
      this.#executor.run(operation, slot, this.#confirmMs, done)
      return
    }
    const outcome = this.#operations.run(operation, slot)
    if (operation.code === OPERATION_GET && outcome.existed) this.#counters.hits++
    reportOutcome(outcome, done)
  }

  /** RENAME and COPY between two slots. */
  #executeAcross(operation: Operation, done: OutcomeDone): void {
    operation.batch = 0
    let result: Outcome | null = null
    const save: OnOutcome = (_index, outcome) => {
      result = outcome
    }
    this.transact([operation], save, (error) => {
      if (error === null) reportOutcome(result as unknown as Outcome, done)
      else done(error, null)
    })
  }

  keepsOrder(operation: Operation): boolean {
    const { batch, key, keyStart, keyEnd } = operation
    if (batch <= 0) return batch === EXECUTED
    if (this.#isLate(operation)) return false
    const route = this.#authority.route(slotOf(key, keyStart, keyEnd))
    return route !== null && route !== 'here' && this.#batches.takes(operation, route)
  }

  executeRun(run: OperationBatch, answers: BatchReplies, each: OnOutcome): number {
    return this.#runs.execute(run, answers, each)
  }

  transact(operations: readonly Operation[], each: OnOutcome, done: (error: CacheError | null) => void): void {
    const slots = new Set<number>()
    for (const operation of operations) {
      const refusal = this.#check.refusalOf(operation)
      if (refusal !== null) {
        done(refusal)
        return
      }
      slots.add(slotOf(operation.key, operation.keyStart, operation.keyEnd))
      if (operationRow(operation.code)?.twoKeys) slots.add(secondSlot(operation))
    }
    const [slot] = slots
    if (slot === undefined) {
      done(null)
      return
    }
    this.#transactionsTotal++
    for (const operation of operations) this.#counters.count(operation.code)
    const counted: OnOutcome = (index, outcome) => {
      if (operations[index]?.code === OPERATION_GET && outcome.existed) this.#counters.hits++
      each(index, outcome)
    }
    const mayRunHere =
      slots.size === 1
        ? this.#isWhollyHere(slot) || operations.every((operation) => this.#mayReadHere(operation, slot))
        : strongestAck(operations) === ACK_LOCAL && [...slots].every((other) => this.#isWhollyHere(other))
    if (mayRunHere && operations.every(({ bytes }) => this.#largeWrites.mayBegin(bytes))) {
      this.#executor.runAll(operations, slot, this.#confirmMs, counted, done)
      return
    }
    const list = operations.map((operation) => this.#received(operation))
    if (slots.size === 1) this.#forwarder.run(new TransactionRequest(list, slot, this.#executor, counted, done))
    else this.#transactAcross(list, counted, done)
  }

  /** Executes operations on several slots, with locks. They own their bytes. */
  #transactAcross(list: readonly Operation[], each: OnOutcome, done: (error: CacheError | null) => void): void {
    let outcomes: [number, Outcome][] = []
    let refusal: ReturnType<Operations['refusalOf']> = null
    this.#crossSlot.run({
      keys: list.flatMap(keysOf),
      ack: strongestAck(list),
      requester: list[0]?.requester ?? null,
      timing: list[0]?.timing ?? null,
      run: (entries) => {
        outcomes = []
        refusal = entries.refusalOf(list)
        if (refusal === null) entries.runAll(list, (index, outcome) => outcomes.push([index, copyOutcome(outcome)]))
      },
      done: (error) => {
        if (error === null) for (const [index, outcome] of outcomes) each(index, outcome)
        done(refusal === null ? error : unchangedError(refusal))
      },
    })
  }

  atomically(request: AtomicRequest): void {
    this.#transactionsTotal++
    const { keys, ack, requester, timing = null, origin, run, done } = request
    if (this.#authority.wasPaused) {
      done(unknownAge())
      return
    }
    if (ack === ACK_LOCAL && keys.every((key) => this.#isWhollyHere(slotOf(key, 0, key.length)))) {
      run(this.#executeWith(this.#operations, origin))
      done(null)
      return
    }
    const slots = new Set(keys.map((key) => slotOf(key, 0, key.length)))
    const [slot] = slots
    if (slots.size === 1 && slot !== undefined) this.#functions.run(request, slot)
    else this.#crossSlot.run({ keys, ack, requester, timing, run: (entries) => run(this.#executeWith(entries, origin)), done })
  }

  handleAtomic(handler: AtomicHandler): void {
    this.#functions.handler = handler
  }

  #executeWith(entries: Operations, origin: string): Execute {
    return (operation) => {
      operation.origin = origin
      const refusal = this.#check.refusalOf(operation)
      if (refusal !== null) throw refusal
      this.#counters.count(operation.code)
      return entries.run(operation, slotOf(operation.key, operation.keyStart, operation.keyEnd))
    }
  }

  setMany(
    requests: readonly SetRequest[],
    done: (error: CacheError | null, result: SetManyResult | null) => void,
    timing: Timing | null = null,
  ): void {
    const scratch = new Operation()
    let refusal: CacheError | null = null
    const check = (request: SetRequest): boolean => {
      refusal = this.#check.refusalOf(setOf(scratch, request))
      return refusal === null
    }
    forEachInSlices(this.#clock, requests, check, () => {
      if (refusal === null) this.#setChecked(requests, done, timing)
      else done(refusal, null)
    })
  }

  #setChecked(
    requests: readonly SetRequest[],
    done: (error: CacheError | null, result: SetManyResult | null) => void,
    timing: Timing | null,
  ): void {
    let open = requests.length
    let set = 0
    let firstError: CacheError | null = null
    const errors: (CacheError | null)[] = []
    const keysOf = (of: (error: CacheError) => boolean): Buffer[] =>
      requests.filter((_, i) => errors[i] != null && of(errors[i])).map(({ key }) => key)
    const finish = (): void => {
      if (open > 0) return
      const unconfirmed = keysOf(({ code }) => code === 'NOT_CONFIRMED')
      done(null, { set, failed: keysOf(() => true), unconfirmed, error: firstError })
    }
    finish()
    const execute = ([i, request]: [number, SetRequest]): boolean => {
      const operation = setOf(new Operation(), request)
      operation.timing = timing
      this.execute(operation, (error) => {
        errors[i] = error
        if (error === null) set++
        else firstError ??= error
        open--
        finish()
      })
      return true
    }
    forEachInSlices(this.#clock, requests.entries(), execute, () => {})
  }

  /** Why the keys cannot be invalidated or counted, or `null`. */
  refusalOfGroup(group: KeyGroup): CacheError | null {
    return this.#check.refusalOfGroup(group)
  }

  /** See `Cache.observe`. */
  observe(listener: ChangeListener, ready: () => void): () => void {
    return this.#authority.observe(listener, ready)
  }

  /** Routes may have changed, so waiting requests are tried again. */
  routesChanged(): void {
    this.#forwarder.retryQueued()
  }

  close(): void {
    this.#forwarder.close()
    this.#batches.close()
  }

  stats(): CacheStats {
    const forwarder = this.#forwarder.stats()
    const { gets, hits, sets, deletes, others } = this.#counters
    return {
      ...forwarder,
      forwardedTotal: forwarder.forwardedTotal + this.#batches.sentTotal,
      refusedTotal: forwarder.refusedTotal + this.#batchServer.refusedTotal,
      getsTotal: gets,
      hitsTotal: hits,
      setsTotal: sets,
      deletesTotal: deletes,
      otherOperationsTotal: others,
      transactionsTotal: this.#transactionsTotal,
      replicaReadsServedTotal: this.#replicaReadsServedTotal,
      replicaReadsForwardedTotal: this.#replicaReadsForwardedTotal,
    }
  }

  #forward(operation: Operation, slot: number, done: OutcomeDone): void {
    const route = this.#authority.route(slot)
    if (route !== null && route !== 'here' && !this.#isLate(operation) && this.#batches.send(operation, slot, route, done)) return
    operation.batch = 0
    this.#forwarder.run(this.#remoteRequestFor(this.#received(operation), slot, done))
  }

  /**
   * A late operation is sent alone, because a batch contains only the waiting time of its first
   * operation.
   */
  #isLate({ receivedMs }: Operation): boolean {
    return receivedMs !== 0 && this.#clock.now() - receivedMs >= LATE_MS
  }

  /** A copy with the time of receipt. */
  #received(operation: Operation): Operation {
    const copy = operation.copy()
    copy.receivedMs ||= this.#clock.now()
    return copy
  }

  /** `operation` must own its bytes. */
  #remoteRequestFor(operation: Operation, slot: number, done: OutcomeDone): OperationRequest {
    const counted: OutcomeDone = (error, outcome) => {
      if (operation.code === OPERATION_GET && outcome?.existed) this.#counters.hits++
      done(error, outcome)
    }
    return new OperationRequest(operation, slot, this.#executor, counted)
  }

  /** Whether this member is primary and has all entries of the slot. */
  #isWhollyHere(slot: number): boolean {
    return this.#authority.admission(slot) === 'execute'
  }

  /**
   * Whether the replica of the slot here may answer in place of the primary. It hides expired
   * entries until the primary removes them.
   */
  #mayReadHere({ code, maxStaleMs, batch }: Operation, slot: number): boolean {
    // A read after an operation that is on its way to the primary must follow it.
    if (maxStaleMs === 0 || batch > 0 || !REPLICA_READS.includes(code)) return false
    if (this.#authority.staleMs(slot) > maxStaleMs) {
      this.#replicaReadsForwardedTotal++
      return false
    }
    this.#replicaReadsServedTotal++
    return true
  }
}

function secondSlot({ value, valueStart, valueEnd }: Operation): number {
  return slotOf(value, valueStart, valueEnd)
}

function setOf(
  operation: Operation,
  { key, value, kind, ttlMs, tags = NO_BYTES, ack = ACK_LOCAL, requester = null }: SetRequest,
): Operation {
  operation.reset(OPERATION_SET).setKey(key).setValue(value).setTags(tags)
  operation.kind = kind
  operation.ack = ack
  operation.requester = requester
  return ttlMs === null ? operation : operation.setExpiry(EXPIRY_IN, ttlMs)
}
