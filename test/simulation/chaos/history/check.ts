/**
 * Checks the history of one key.
 *
 * 1. Each write and each response is what the model of its command makes of the state that it
 *    found. A refused request has written nothing, and no request has taken effect twice.
 * 2. The state that a request found accounts for every change that a client knew of when the
 *    request was sent. For a write, also for the acknowledged writes that were executed before it.
 *    A read with max-stale may lack recent changes, except those made through its own member.
 * 3. An item does not return after a removal that did not find it, and so has written nothing.
 *
 * Without exemptions, the order of execution then is a linearization (Herlihy and Wing, 1990). Each
 * missing change needs an exemption of its own. The invariants only name the kind of a violation.
 */
import type { Exemptions, Omission } from '../exemptions.ts'
import type { Plan } from '../plan.ts'
import { type Span, sameOwner, seconds, type Timeline } from '../timeline.ts'
import type { Invariant, Verdict } from '../verdict.ts'
import { type Change, Changes, isConfirmed, isFromMissing, type State } from './changes.ts'
import { DEL, LPOP } from './commands.ts'
import type { KeyHistory, Request, Write } from './history.ts'

export interface CheckParts {
  readonly plan: Plan
  readonly timeline: Timeline
  readonly exemptions: Exemptions
  readonly verdict: Verdict
}

interface Finding {
  readonly invariant: Invariant
  readonly request: Request
  readonly what: string
  /** Other requests that explain it. */
  readonly marked?: readonly Request[]
}

/** An acknowledged request whose result depends on the state of its key. */
interface Observation {
  readonly request: Request
  readonly state: State
  readonly own: Change | undefined
}

/** Reports the first violation of the key. */
export function checkKey(history: KeyHistory, parts: CheckParts): void {
  const finding = new KeyCheck(history, parts).findings().next().value
  if (finding === undefined) return
  const { invariant, request, what, marked = [] } = finding
  const { key, slot } = history
  parts.verdict.broken(
    invariant,
    `#${request.n} ${request.command.name} of ${key} in slot ${slot} ${what}${history.story(request, marked)}` +
      `\n    ${parts.timeline.describe(slot)}`,
    request.toMs,
  )
}

/** Whether a member had acknowledged `write` before `read` was sent to it. */
function precedes(write: Request, read: Request): boolean {
  return write.fate === 'acknowledged' && write.through === read.through && write.toMs <= read.fromMs
}

class KeyCheck {
  readonly #history: KeyHistory
  readonly #parts: CheckParts
  readonly #changes: Changes

  constructor(history: KeyHistory, parts: CheckParts) {
    this.#history = history
    this.#parts = parts
    this.#changes = new Changes(history)
  }

  *findings(): Generator<Finding, undefined> {
    for (const write of this.#history.writes) yield* this.#checkWrite(write)
    const observations: Observation[] = []
    for (const request of this.#history.requests) yield* this.#checkResponse(request, observations)
    for (const { request, state } of observations)
      for (const change of this.#changes.among(state.value?.lineage ?? 0n))
        change.knownMs = Math.min(change.knownMs, request.toMs)
    for (const write of this.#history.writes) yield* this.#checkRepetition(write)
    for (const observation of observations) yield* this.#checkObservation(observation)
    for (const observation of observations) yield* this.#checkRemoval(observation, observations)
  }

  /** Clients remove only items that were written before, and no item is written twice. */
  *#checkRemoval(observed: Observation, observations: readonly Observation[]): Generator<Finding> {
    const { request: removal, own } = observed
    const { item } = removal.command
    if (item === undefined || own !== undefined) return
    for (const { request, state } of observations) {
      const seen = { fromMs: request.fromMs - request.maxStaleMs, toMs: request.toMs }
      if (seen.fromMs <= removal.toMs || state.value?.write?.content?.includes(item) !== true) continue
      const fate = removal.isConfirmed ? 'confirmed' : 'acknowledged'
      if (this.#parts.exemptions.excuses({ key: this.#history.key, write: removal, seen, missingMs: null, fate }))
        continue
      const what = `has found ${item} after its removal by #${removal.n}`
      yield { invariant: 'deleted stays deleted', request, what, marked: [removal] }
    }
  }

  *#checkWrite(write: Write): Generator<Finding> {
    const { request, found, content } = write
    const { writes } = this.#history
    const invariant = 'no phantom writes'
    if (request.fate === 'refused') yield { invariant, request, what: 'was refused, and has written' }
    const expected = request.command.apply(found?.content ?? null, request.n)
    if (String(expected) !== String(content)) yield { invariant, request, what: `should have written [${expected}]` }
    const previous = writes.findLast((other) => other.request === request.follows && other.atMs < write.atMs)
    if (previous !== undefined && found !== (previous.content === null ? null : previous))
      yield { invariant: 'transactions are atomic', request, what: 'has not found what its transaction wrote' }
  }

  /** A SET or DEL may be sent again between members, as long as no client can tell. */
  *#checkRepetition(write: Write): Generator<Finding> {
    const { request, found } = write
    const first = this.#changes.of(this.#history.writes.find((other) => other.request === request) as Write)
    if (first.write === write) return
    const before = this.#changes.before(write)
    const isSame = found === null ? write.content === null : found.request === request
    const isChanged = ((before.value?.lineage ?? 0n) & first.bit) !== 0n
    const isReplaced =
      first.knownMs < write.atMs &&
      (this.#changes.accountsOf(before) & first.bit) !== 0n &&
      !this.#mayHaveMissed(write, first)
    if (request.command.effect !== 'replace' || (!isSame && (isChanged || isReplaced)))
      yield { invariant: 'no phantom writes', request, what: 'was executed twice' }
  }

  /** Whether the primary may have missed all changes since the first execution of the write. */
  #mayHaveMissed(write: Write, first: Change): boolean {
    const { request, atMs, found } = write
    if (found !== null && found.atMs > first.atMs) return false
    const [state, seen] = [this.#changes.before(write), { fromMs: atMs, toMs: atMs }]
    return this.#changes
      .deletionsUntil(atMs)
      .every(
        (one) => one.atMs < first.atMs || this.#parts.exemptions.excuses(this.#omission(one, request, state, seen)),
      )
  }

  #omission(change: Change, request: Request, { value, atMs }: State, seen: Span): Omission {
    const { key, requests, writes } = this.#history
    const { write } = change
    const missingMs = value === null ? atMs : isFromMissing(value) ? value.base.atMs : Number.NEGATIVE_INFINITY
    const isWrite = (one: Request): boolean =>
      one.command.effect !== 'read' && one.fate !== 'refused' && one.said !== 'NOT_CONFIRMED'
    const isOfMajority = (one: Request, sinceMs: number): boolean => {
      const own = writes.filter((other) => other.request === one)
      return own.length > 0 && own.every((other) => other.isInMajority && other.atMs > sinceMs)
    }
    return {
      key,
      write: write === null ? change.request : { fromMs: change.atMs, toMs: change.atMs },
      seen,
      missingMs: missingMs > change.atMs ? missingMs : null,
      fate: isConfirmed(change) ? 'confirmed' : change.isAcknowledged ? 'acknowledged' : 'failed',
      writer: write?.instance,
      isOfMajority: write?.isInMajority === true,
      isSeenOnSameSide: request.replicaTerm !== null && sameOwner(request.replicaTerm, write?.term ?? null),
      wasWritten: ({ fromMs, toMs }, majorityMs) =>
        requests.some(
          (one) => isWrite(one) && one.fromMs <= toMs && one.toMs >= fromMs && !isOfMajority(one, majorityMs),
        ),
    }
  }

  /** Also adds what the request has found to `observations`. */
  *#checkResponse(request: Request, observations: Observation[]): Generator<Finding> {
    const { command, response, n, toMs } = request
    if (response === null) return
    if (command.effect === 'replace' && (command !== DEL || response.existed)) return
    const invariant = 'no phantom writes'
    const own = this.#changes.all.find((change) => change.request === request && change.isAcknowledged)
    const read = response.existed && !own?.write ? this.#history.writeOf(response.version) : null
    if (read === undefined) {
      yield { invariant, request, what: 'has found a version that nobody wrote' }
      return
    }
    const state = own?.write ? this.#changes.before(own.write) : { value: read && this.#changes.of(read), atMs: toMs }
    const before = state.value?.write?.content ?? null
    const reply = command.reply?.(before) ?? []
    if (String(reply) !== String(response.reply))
      yield { invariant, request, what: `has returned [${response.reply}] instead of [${reply}]` }
    if (own === undefined && command.apply(before, n) !== undefined)
      yield { invariant: 'histories are linearizable', request, what: 'was acknowledged, and has written nothing' }
    observations.push({ request, state, own })
  }

  *#checkObservation({ request, state, own }: Observation): Generator<Finding> {
    const changes = this.#changes
    const limitMs = request.fromMs - request.maxStaleMs
    for (const change of changes.among(~changes.accountsOf(state))) {
      const isLostUpdate =
        own?.write && change.isAcknowledged && change.atMs < own.atMs && change.request.command.effect === 'derive'
      const isOwn = request.maxStaleMs > 0 && change.knownMs >= limitMs && precedes(change.request, request)
      if (change.knownMs >= limitMs && !isLostUpdate && !isOwn) continue
      const seen = { fromMs: isOwn ? Math.max(limitMs, change.request.fromMs) : limitMs, toMs: request.toMs }
      if (this.#parts.exemptions.excuses(this.#omission(change, request, state, seen))) continue
      const { value } = state
      const found = value === null ? 'no value' : `the value of #${value.request.n}`
      yield {
        invariant: isOwn ? 'clients read their own writes' : this.#invariantOf(request, state, change),
        request,
        what: `has found ${found}, without #${change.request.n} of ${seconds(change.atMs)} s`,
        marked: [change.request, change.base.request, ...(value === null ? [] : [value.request, value.base.request])],
      }
    }
  }

  #invariantOf(request: Request, { value }: State, change: Change): Invariant {
    const { plan, timeline } = this.#parts
    const since = { fromMs: change.request.fromMs, toMs: request.toMs }
    const hasEnds = timeline.ends.some(({ atMs }) => atMs >= since.fromMs && atMs <= since.toMs)
    const wasDivided = timeline.isDivided(this.#history.slot, since)
    const { command } = change.request
    if (request.maxStaleMs > 0) return 'stale reads keep their limit'
    if (plan.strict.flawless) return 'planned changes lose nothing'
    if (command === LPOP && request.command === LPOP) return 'elements are popped once'
    if (wasDivided && value !== null && (isFromMissing(value) || command.effect === 'derive'))
      return 'values stay whole'
    if (!hasEnds && !wasDivided) return 'histories are linearizable'
    if (value !== null && command.effect === 'replace' && (isConfirmed(change) || !hasEnds))
      return 'deleted stays deleted'
    if (plan.kind === 'blackout') return 'synced writes survive'
    if (isConfirmed(change)) return 'ack=replica survives'
    return hasEnds ? 'crashes undo little' : 'values stay whole'
  }
}
