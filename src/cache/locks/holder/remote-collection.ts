/**
 * Remote collection: a large collection that stays at its primary during a transaction over several
 * slots. The transaction works on a placeholder. The primary executes its commands speculatively:
 * it returns their results and undoes their changes.
 *
 * A transaction runs synchronously and cannot wait for a result. So the transaction continues with
 * a predicted result, and is executed again in a new round when the real results have arrived. All
 * predicted commands of a round are sent together. Only a round without any prediction is
 * committed.
 *
 * Each round repeats the earlier commands, so a long chain of dependent commands is cheaper to run
 * on a local copy of the collection. The collection is therefore fetched once the commands and
 * results of all rounds are as large as the collection. That at most doubles the cost (the ski
 * rental problem).
 *
 * A string can stay at its primary too. It is fetched for every operation but a deletion.
 */
import { CommandRunner, isRandomCommand, isSameCommand, type SpeculatedCommand } from '../../../collections/index.ts'
import type { Entry } from '../../../model/entry.ts'
import type { ErrorCode } from '../../../model/errors.ts'
import type { CollectionKind } from '../../../model/item.ts'
import { MIN_PREDICTIONS, PREDICTION_GROWTH } from '../../options.ts'
import type { SpeculationRequest, SpeculationResponse } from '../../remote/lock-calls.ts'

/**
 * If a command equals one of the last `LOOP_COMMANDS` commands with known results, it is probably
 * part of a loop, and is predicted to return the same result again.
 */
const LOOP_COMMANDS = 4
/** The overhead of one command and its result in messages: lengths and flags. */
const STEP_BYTES = 24

interface Step {
  readonly command: Buffer
  readonly speculated: SpeculatedCommand
  /** The result was too large for the response, so the command failed and changed nothing. */
  isRefused?: boolean
}

export class RemoteCollection {
  /**
   * The collection's entry as its primary has sent it. The entry's value is a placeholder until the
   * whole collection is fetched.
   */
  readonly entry: Entry
  /** Size of the value at the primary. */
  readonly bytes: number
  /**
   * The commands whose real results the primary has already returned, in order of execution. Each
   * new execution of the transaction is expected to repeat them. `#position` is the index of the
   * command that should come next.
   */
  readonly #steps: Step[] = []
  #position = 0
  #predicted: Buffer[] = []
  #needsValue = false
  #wasRefused = false
  /**
   * These two fields measure how fast the transaction advances from one execution to the next.
   * `#lastPosition` is the number of commands for which the previous execution had real results.
   * `#mostGained` is the largest increase of that number between two executions.
   */
  #lastPosition = 0
  #mostGained = 0
  /**
   * The total size of the commands and results, summed over all executions of the transaction. Once
   * this sum reaches the size of the collection, fetching the whole collection is cheaper than
   * further speculative execution.
   */
  #usedBytes = 0

  constructor(entry: Entry, bytes: number) {
    // Build a placeholder for the value, which stays at the primary. The placeholder has the header
    // of a collection with one item.
    this.entry = entry.setValue(Buffer.of(entry.kind, 1, 0))
    this.bytes = bytes
  }

  /**
   * Whether the transaction's current execution has used a predicted result for this collection.
   */
  get isPredicted(): boolean {
    return this.#needsValue || this.#predicted.length > 0
  }

  beginRound(): void {
    this.#lastPosition = this.#position
    this.#position = 0
    this.#predicted = []
    this.#needsValue = false
    this.#wasRefused = false
  }

  /**
   * Records that an operation needs the whole collection. The collection is then fetched before the
   * transaction is executed again.
   */
  needValue(): void {
    this.#needsValue = true
  }

  /**
   * Returns the result of the transaction's next command: the real result if it is known, else a
   * prediction. `null` tells the caller to predict the result that a missing key would give. `too
   * many` means that this execution of the transaction has reached its limit of predictions and
   * should end, because wrong predictions could keep a script's loop running forever.
   */
  next(command: Buffer): SpeculatedCommand | null | 'too many' {
    const steps = this.#steps
    const step = steps[this.#position]
    if (step !== undefined && isSameCommand(step.command, command)) {
      this.#position++
      return step.speculated
    }
    steps.length = this.#position
    this.#mostGained = Math.max(this.#mostGained, this.#position - this.#lastPosition)
    if (this.#predicted.length >= MIN_PREDICTIONS + PREDICTION_GROWTH * this.#mostGained) {
      // The limit of predictions is reached, so the script may be in an endless loop. Try to end
      // that loop by answering alternately with an error and with "key is missing". The error alone
      // is not enough, because a script may ignore errors and loop until the collection is empty.
      this.#wasRefused = !this.#wasRefused
      return this.#wasRefused ? 'too many' : null
    }
    this.#predicted.push(Buffer.from(command))
    const last = steps.slice(-LOOP_COMMANDS).findLast((one) => isSameCommand(one.command, command))
    return last?.speculated ?? null
  }

  /**
   * Records whether the most recent command (see `next`) failed because its result was too large.
   * Such a command does not change the collection. So if the command failed in only one of this and
   * the previous execution of the transaction, the known results of all later commands are dropped:
   * they assumed another state of the collection.
   */
  setRefused(isRefused: boolean): void {
    const step = this.#steps[this.#position - 1]
    if (step === undefined || this.#predicted.length > 0 || (step.isRefused === true) === isRefused) return
    step.isRefused = isRefused
    this.#steps.length = this.#position
  }

  /**
   * Builds the request to the collection's primary. It asks either for the real results of the
   * predicted commands, or for the whole collection.
   */
  request(): SpeculationRequest {
    const { entry } = this
    const { ms, counter, writer } = entry
    const base = { key: entry.keyBytes(), ms, counter, writer }
    if (this.#needsValue || this.#usedBytes >= this.bytes) return { ...base, earlier: [], commands: [] }
    const writes = this.#steps.filter(({ speculated, isRefused }) => speculated.changed && isRefused !== true)
    const earlier = writes.map(({ command, speculated }) => speculated.effect ?? command)
    return { ...base, earlier, commands: this.#predicted }
  }

  /**
   * Stores the primary's response to `request`, for the next execution of the transaction. The
   * bytes of the response are not copied.
   */
  received({ value, speculated }: SpeculationResponse): void {
    if (value !== null) this.entry.setValue(value)
    for (const [i, command] of this.#predicted.slice(0, speculated.length).entries())
      this.#steps.push({ command, speculated: speculated[i] as SpeculatedCommand })
    for (const step of this.#steps) this.#usedBytes += step.command.length + step.speculated.results.length + STEP_BYTES
  }
}

/**
 * A command runner that also handles large collections that have stayed at their primary. A command
 * on such a collection is not executed here. It gets the result that the primary has returned for
 * it earlier, or else a predicted result.
 */
export class RemoteCommands extends CommandRunner {
  /**
   * The large collections that have stayed at their primaries. The map's key is the placeholder
   * buffer that stands in for the collection's value.
   */
  readonly collections = new Map<Buffer, RemoteCollection>()
  /** True if a primary had no memory for a command of the transaction's current execution. */
  lacksMemory = false
  /**
   * The commands with a random choice (such as SPOP) that ran on locally held collections, in
   * order. Each command includes its random number. They are kept so that the transaction makes the
   * same choices if it has to be executed again.
   */
  readonly #random: Buffer[] = []
  #randomCount = 0

  beginRound(): void {
    this.lacksMemory = false
    this.#randomCount = 0
  }

  override run(command: Buffer, start: number, end: number, found: Entry | null): ErrorCode | null {
    const remote = found === null ? undefined : this.collections.get(found.value)
    if (found === null || remote === undefined) {
      if (!isRandomCommand(command[start])) return super.run(command, start, end, found)
      const repeated = this.#asInLastRound(command.subarray(start, end))
      return super.run(repeated, 0, repeated.length, found)
    }
    const speculated = remote.next(command.subarray(start, end))
    if (speculated === 'too many') return 'TRY_AGAIN'
    if (speculated === null) {
      const error = super.run(command, start, end, null)
      this.changed = false
      return error
    }
    this.lacksMemory ||= speculated.error === 'OUT_OF_MEMORY'
    this.results.reset()
    this.results.raw(speculated.results)
    const isRefused = speculated.changed && this.isTooLongToPop(0)
    remote.setRefused(isRefused)
    if (isRefused) return 'MESSAGE_TOO_LARGE'
    this.plainBytes = remote.bytes
    this.count = speculated.count
    this.changed = speculated.changed
    this.event = speculated.event
    this.effect = speculated.effect
    if (speculated.emptied) this.collection.create(found.kind as CollectionKind)
    else this.collection.open(found.value, found.valueStart, found.valueEnd)
    return speculated.error
  }

  /**
   * Returns the command with the random number that it had in the previous execution of the
   * transaction. The command then picks the same items again, so that later commands that use these
   * items stay the same too.
   */
  #asInLastRound(command: Buffer): Buffer {
    const i = this.#randomCount++
    const last = this.#random[i]
    this.#random[i] = last !== undefined && isSameCommand(last, command) ? last : Buffer.from(command)
    return this.#random[i]
  }
}
