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
 * Each round repeats the earlier commands, so a long chain of dependent commands is cheaper on a
 * copy. The collection is therefore fetched once the commands and results of all rounds are as
 * large as the collection. That at most doubles the cost (the ski rental problem).
 */
import { CommandRunner, isRandomCommand, isSameCommand, type SpeculatedCommand } from '../../collections/index.ts'
import { MIN_DELTA_BYTES } from '../../model/delta.ts'
import type { Entry } from '../../model/entry.ts'
import type { ErrorCode } from '../../model/errors.ts'
import type { CollectionKind } from '../../model/item.ts'
import { MIN_PREDICTIONS, PREDICTION_GROWTH } from '../options.ts'
import type { SpeculationRequest, SpeculationResponse } from '../remote/call-table.ts'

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
  /** The entry at the primary. Its value is the placeholder until the collection is fetched. */
  readonly entry: Entry
  /** Size of the value at the primary. */
  readonly bytes: number
  /**
   * The commands whose real results are known, in order of execution. `#position` is the index of
   * the next one that the current round is expected to repeat.
   */
  readonly #steps: Step[] = []
  #position = 0
  #predicted: Buffer[] = []
  #needsValue = false
  #wasRefused = false
  /**
   * `#lastPosition` is the number of known results that the previous round used. `#mostGained` is
   * the largest increase of that number from one round to the next.
   */
  #lastPosition = 0
  #mostGained = 0
  /**
   * The total size of the commands and results of all rounds. Once it reaches the size of the
   * collection, fetching the whole collection is cheaper than further speculative execution.
   */
  #usedBytes = 0

  constructor(entry: Entry, bytes: number) {
    // The placeholder value has the header of a collection with one item. It is longer than
    // `MIN_DELTA_BYTES`, so that EXPIRE writes a delta instead of storing the placeholder as the
    // value.
    const placeholder = Buffer.alloc(MIN_DELTA_BYTES + 1)
    placeholder.set([entry.kind, 1])
    this.entry = entry.setValue(placeholder)
    this.bytes = bytes
  }

  /** Whether this round has used a predicted result. */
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
   * Records that an operation needs the whole collection, which is then fetched for the next round.
   */
  needValue(): void {
    this.#needsValue = true
  }

  /**
   * Returns the result of the transaction's next command: the real result if it is known, else a
   * prediction. `null` tells the caller to predict the result that a missing key would give.
   * `too many` means that this round has made too many predictions and should end, because wrong
   * predictions could keep a script's loop running forever.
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
      // Try to end the script's loop by alternating between an error and "key is missing". The
      // error alone is not enough, because a script may ignore errors and loop until the collection
      // is empty.
      this.#wasRefused = !this.#wasRefused
      return this.#wasRefused ? 'too many' : null
    }
    this.#predicted.push(Buffer.from(command))
    const last = steps.slice(-LOOP_COMMANDS).findLast((one) => isSameCommand(one.command, command))
    return last?.speculated ?? null
  }

  /**
   * Records whether the command of the last `next` call failed because its result was too large. If
   * the command fared differently in the previous round, the known results of all later commands
   * are dropped, because they assumed another state of the collection.
   */
  setRefused(isRefused: boolean): void {
    const step = this.#steps[this.#position - 1]
    if (step === undefined || this.#predicted.length > 0 || (step.isRefused === true) === isRefused) return
    step.isRefused = isRefused
    this.#steps.length = this.#position
  }

  /**
   * Builds the request for the primary: to execute the predicted commands, or to send the value.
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

  /** Stores the primary's response to `request` for the next round. Its bytes are not copied. */
  received({ value, speculated }: SpeculationResponse): void {
    if (value !== null) this.entry.setValue(value)
    for (const [i, command] of this.#predicted.slice(0, speculated.length).entries())
      this.#steps.push({ command, speculated: speculated[i] as SpeculatedCommand })
    for (const step of this.#steps) this.#usedBytes += step.command.length + step.speculated.results.length + STEP_BYTES
  }
}

/**
 * A command runner that also handles large collections that have stayed at their primary. A command
 * on such a collection gets its result from an earlier round, or a predicted result.
 */
export class RemoteCommands extends CommandRunner {
  /** The remote collections, by the buffer of their placeholder. */
  readonly collections = new Map<Buffer, RemoteCollection>()
  /** True if a primary had no memory for a command of this round. */
  lacksMemory = false
  /**
   * The commands with a random choice (such as SPOP) that ran on locally held collections, in
   * order. They include their random number, and are kept so that the next round makes the same
   * choices.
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
    this.count = speculated.count
    this.changed = speculated.changed
    this.event = speculated.event
    this.effect = speculated.effect
    if (speculated.emptied) this.collection.create(found.kind as CollectionKind)
    else this.collection.open(found.value, found.valueStart, found.valueEnd)
    return speculated.error
  }

  /**
   * Returns the command with the random number that it had in the previous round. The command then
   * picks the same items again, so that later commands that use these items stay the same too.
   */
  #asInLastRound(command: Buffer): Buffer {
    const i = this.#randomCount++
    const last = this.#random[i]
    this.#random[i] = last !== undefined && isSameCommand(last, command) ? last : Buffer.from(command)
    return this.#random[i]
  }
}
