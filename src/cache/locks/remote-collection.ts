/**
 * Remote collection: a large collection that stays at its primary during a transaction over several
 * slots. The transaction works on a placeholder, and gets the results of its commands from trials
 * at the primary.
 *
 * A transaction runs in one turn and cannot wait for a result. So it gets a guess, and runs again
 * when the results have arrived. Commands that do not depend on a guess are tried together. Only a
 * run without any guess counts.
 *
 * Each round repeats the earlier commands, so a long chain of dependent ones is cheaper on a copy.
 * The collection is therefore fetched once the commands and results of all runs are as large as it
 * is. That at most doubles a cost that does not depend on its size (the ski rental problem).
 */
import { CommandRunner, isRandomCommand, isSameCommand, type TriedCommand } from '../../collections/index.ts'
import { MIN_DELTA_BYTES } from '../../model/delta.ts'
import type { Entry } from '../../model/entry.ts'
import type { ErrorCode } from '../../model/errors.ts'
import type { CollectionKind } from '../../model/item.ts'
import { PREDICTION_GROWTH, MIN_PREDICTIONS } from '../options.ts'
import type { SpeculationRequest, SpeculationResponse } from '../remote/call-table.ts'

/** A loop with up to this many commands on one key gets its last results as guesses. */
const LOOP_COMMANDS = 4
/** The lengths and flags of a command and its result in messages. */
const STEP_BYTES = 24

interface Step {
  readonly command: Buffer
  readonly tried: TriedCommand
  /** Its results were too long for the caller, so it has no effect. */
  isRefused?: boolean
}

export class RemoteCollection {
  /** The entry at the primary. Its value is the placeholder until the collection is fetched. */
  readonly entry: Entry
  /** Size of the value at the primary. */
  readonly bytes: number
  /** The commands of this run, and the following ones of the last run. */
  readonly #steps: Step[] = []
  #position = 0
  #predicted: Buffer[] = []
  #needsValue = false
  #wasRefused = false
  /** The position of the last run, and the most by which a run has exceeded the one before. */
  #lastPosition = 0
  #mostGained = 0
  /** Size of the commands and results of all runs. */
  #usedBytes = 0

  constructor(entry: Entry, bytes: number) {
    // A collection of one item, so long that a change of its expiry is a delta.
    const placeholder = Buffer.alloc(MIN_DELTA_BYTES + 1)
    placeholder.set([entry.kind, 1])
    this.entry = entry.setValue(placeholder)
    this.bytes = bytes
  }

  /** Whether this run has used a guess. */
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

  /** An operation needs all items. */
  needValue(): void {
    this.#needsValue = true
  }

  /**
   * The result of the next command, or a guess. `null`: the guess is that of a missing key.
   * `too many`: the run should end, because a loop may never end with guesses.
   */
  next(command: Buffer): TriedCommand | null | 'too many' {
    const steps = this.#steps
    const step = steps[this.#position]
    if (step !== undefined && isSameCommand(step.command, command)) {
      this.#position++
      return step.tried
    }
    steps.length = this.#position
    this.#mostGained = Math.max(this.#mostGained, this.#position - this.#lastPosition)
    if (this.#predicted.length >= MIN_PREDICTIONS + PREDICTION_GROWTH * this.#mostGained) {
      // A loop that ignores the error may wait for an empty collection.
      this.#wasRefused = !this.#wasRefused
      return this.#wasRefused ? 'too many' : null
    }
    this.#predicted.push(Buffer.from(command))
    const last = steps.slice(-LOOP_COMMANDS).findLast((one) => isSameCommand(one.command, command))
    return last?.tried ?? null
  }

  /** Notes whether the command of the last `next` was refused. Later results depend on that. */
  setRefused(isRefused: boolean): void {
    const step = this.#steps[this.#position - 1]
    if (step === undefined || this.#predicted.length > 0 || (step.isRefused === true) === isRefused) return
    step.isRefused = isRefused
    this.#steps.length = this.#position
  }

  /** What the primary must do for the next run. */
  request(): SpeculationRequest {
    const { entry } = this
    const { ms, counter, writer } = entry
    const base = { key: entry.keyBytes(), ms, counter, writer }
    if (this.#needsValue || this.#usedBytes >= this.bytes) return { ...base, earlier: [], commands: [] }
    const writes = this.#steps.filter(({ tried, isRefused }) => tried.changed && isRefused !== true)
    const earlier = writes.map(({ command, tried }) => tried.effect ?? command)
    return { ...base, earlier, commands: this.#predicted }
  }

  /** The response to `request`. It owns its bytes. */
  received({ value, tried }: SpeculationResponse): void {
    if (value !== null) this.entry.setValue(value)
    for (const [i, command] of this.#predicted.slice(0, tried.length).entries())
      this.#steps.push({ command, tried: tried[i] as TriedCommand })
    for (const step of this.#steps) this.#usedBytes += step.command.length + step.tried.results.length + STEP_BYTES
  }
}

/** Executes commands on placeholders too. */
export class RemoteCommands extends CommandRunner {
  /** By placeholder. */
  readonly collections = new Map<Buffer, RemoteCollection>()
  /** A primary has had no memory for a command. */
  lacksMemory = false
  /** The random commands on copies in this run, and the following ones of the last run. */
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
    const tried = remote.next(command.subarray(start, end))
    if (tried === 'too many') return 'TRY_AGAIN'
    if (tried === null) {
      const error = super.run(command, start, end, null)
      this.changed = false
      return error
    }
    this.lacksMemory ||= tried.error === 'OUT_OF_MEMORY'
    this.results.reset()
    this.results.raw(tried.results)
    const isRefused = tried.changed && this.isTooLongToPop(0)
    remote.setRefused(isRefused)
    if (isRefused) return 'MESSAGE_TOO_LARGE'
    this.count = tried.count
    this.changed = tried.changed
    this.event = tried.event
    this.effect = tried.effect
    if (tried.emptied) this.collection.create(found.kind as CollectionKind)
    else this.collection.open(found.value, found.valueStart, found.valueEnd)
    return tried.error
  }

  /** The command with its earlier random number. Later commands may depend on the chosen items. */
  #asInLastRound(command: Buffer): Buffer {
    const i = this.#randomCount++
    const last = this.#random[i]
    this.#random[i] = last !== undefined && isSameCommand(last, command) ? last : Buffer.from(command)
    return this.#random[i]
  }
}
