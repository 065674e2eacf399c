/**
 * Fan-out: sends a request to all members, each for the slots that it is primary of.
 *
 * A plan lists the members to ask. It is derived from their routing tables, and valid until one of
 * these changes. A request contains the version of the receiver's table. If the table has changed,
 * the receiver refuses, and a new plan is made. So every key is covered exactly once. While a slot
 * has no primary, there is no plan.
 *
 * During a series of transfers, the tables can change faster than a busy member answers. So a
 * question that supports it is then asked by slot: each member answers for those of the named slots
 * that it still has, and only the rest is asked again.
 */

import { CacheError, type Done } from '../../model/errors.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import type { Context } from '../context.ts'
import { FAN_OUT_RETRY_MS, REPLAN_MS } from '../options.ts'
import type { Reply } from './call-parts.ts'
import type { FanOutCall } from './call-table.ts'
import { gather, MemberCalls } from './member-calls.ts'

/**
 * The version in a request that names its slots. No table has it, so a member of version 0.4.0,
 * which would ignore the slots, refuses the request.
 */
const NO_VERSION = 0

interface FanOutMember {
  /** The name of the member to ask, or `null` for this member. */
  readonly name: string | null
  readonly primaryVersion: number
}

interface FanOutPlan {
  readonly routeVersion: number
  readonly members: readonly FanOutMember[]
}

/** A question that every member answers for the slots that it is primary of. */
export interface Question<Query, Response> {
  readonly call: FanOutCall<Query, Response>
  /**
   * Computes this member's response, synchronously or later. If it passes `refused` to `done`, the
   * asking member repeats the question.
   */
  readonly response: (query: Query, done: (response: Response | 'refused') => void) => void
  /** Set if the question can be asked about some of a member's slots. */
  readonly bySlot: BySlot<Query, Response> | undefined
}

interface BySlot<Query, Response> {
  narrow(query: Query, slots: SlotSet): Query
  /** The slots that the response to a narrowed query covers. `undefined`: all that it named. */
  covered(response: Response): SlotSet | undefined
}

export interface MemberResponse<Response> {
  /** The name of the member that responded, or `null` for this member. */
  readonly name: string | null
  readonly response: Response
}

export class FanOut {
  readonly #context: Context
  readonly #calls: MemberCalls
  #plan: FanOutPlan | null = null
  #unplannedFor: number | null = null
  #unplannedMs = 0
  #routes: { routeVersion: number; atMs: number; slots: Map<string | null, SlotSet> } | null = null

  constructor(context: Context) {
    this.#context = context
    this.#calls = new MemberCalls(context.calls)
  }

  /**
   * Registers the function `response` as this member's handler for a fan-out call. Returns the
   * `Question` object with which `ask` sends that call to all primaries.
   */
  serve<Query, Response>(
    call: FanOutCall<Query, Response>,
    response: Question<Query, Response>['response'],
    bySlot?: BySlot<Query, Response>,
  ): Question<Query, Response> {
    const question = { call, response, bySlot }
    this.#calls.handle(call, ({ query, primaryVersion }, respond) =>
      this.#respondHere(question, query, primaryVersion, respond),
    )
    return question
  }

  /**
   * Returns the plan: the members to ask. Returns `null` while a slot has no primary or a member's
   * routing table is missing. A plan is cached until routes change. A `null` result is cached for
   * at most `REPLAN_MS`.
   */
  #makePlan(): FanOutPlan | null {
    const { routeVersion, primaryVersion } = this.#context.ownership
    if (this.#plan?.routeVersion === routeVersion) return this.#plan
    const nowMs = this.#context.clock.now()
    if (this.#unplannedFor === routeVersion && nowMs - this.#unplannedMs < REPLAN_MS) return null
    this.#plan = null
    this.#unplannedFor = routeVersion
    this.#unplannedMs = nowMs
    const versions = new Map<string | null, number>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const route = this.#primaryOf(slot)
      if (route === null) return null
      if (route === 'here') {
        versions.set(null, primaryVersion)
        continue
      }
      const table = this.#context.ownership.peerPrimaries(route)
      if (table === undefined || !table.primary.has(slot)) return null
      versions.set(route, table.primaryVersion)
    }
    this.#plan = { routeVersion, members: [...versions].map(([name, version]) => ({ name, primaryVersion: version })) }
    return this.#plan
  }

  /** Like `route`, but `null` if this member is cut off and only serves reads from its copy. */
  #primaryOf(slot: number): string | null {
    const { ownership } = this.#context
    const route = ownership.route(slot)
    return route === 'here' && !ownership.isPrimary(slot) ? null : route
  }

  /** The slots that have a primary, by its name. Cached until routes change, or for `REPLAN_MS`. */
  #slotsByPrimary(): ReadonlyMap<string | null, SlotSet> {
    const { clock, ownership } = this.#context
    const [{ routeVersion }, atMs] = [ownership, clock.now()]
    if (this.#routes?.routeVersion === routeVersion && atMs - this.#routes.atMs < REPLAN_MS) return this.#routes.slots
    const slots = new Map<string | null, SlotSet>()
    const empty = (): SlotSet => new SlotSet()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const route = this.#primaryOf(slot)
      if (route !== null) slots.getOrInsertComputed(route === 'here' ? null : route, empty).add(slot)
    }
    this.#routes = { routeVersion, atMs, slots }
    return slots
  }

  /**
   * Asks every primary for which `isAsked` is true, and returns their responses. `isAsked` gets the
   * primary's name, or `null` for this member. If a member refuses or fails, the primaries are
   * looked up and asked again, until the timeout. `done` can be called synchronously if this member
   * has all slots.
   */
  ask<Query, Response>(
    question: Question<Query, Response>,
    query: Query,
    done: Done<readonly MemberResponse<Response>[]>,
    isAsked: (name: string | null) => boolean = () => true,
  ): void {
    const { clock, forwardTimeoutMs } = this.#context
    const deadlineMs = clock.now() + forwardTimeoutMs
    const askMember = (
      { name, primaryVersion }: FanOutMember,
      asked: (response: MemberResponse<Response> | null) => void,
      sent: Query = query,
    ): void => {
      const replied = (response: Reply<Response>): void =>
        asked(response === 'refused' || response instanceof CacheError ? null : { name, response })
      if (name === null) this.#respondHere(question, sent, primaryVersion, replied)
      else {
        this.#calls.call(name, question.call, { primaryVersion, query: sent }, forwardTimeoutMs, (failure, reply) =>
          replied(failure === null ? (reply as Reply<Response>) : 'refused'),
        )
      }
    }
    const retry = (next: () => void): void => {
      if (clock.now() < deadlineMs) clock.after(FAN_OUT_RETRY_MS, next)
      else
        done(new CacheError('TRY_AGAIN', `not every slot was served by a member within ${forwardTimeoutMs} ms`), null)
    }
    const { bySlot } = question
    let progress: { open: SlotSet; responses: MemberResponse<Response>[] } | undefined
    const askBySlot = (): void => {
      progress ??= { open: SlotSet.all(), responses: [] }
      const { open, responses } = progress
      const shares = [...this.#slotsByPrimary()]
        .map(([name, slots]) => ({ name, slots: slots.copy().retainAll(open) }))
        .filter(({ slots }) => slots.size > 0)
      const askShare = ({ name, slots }: (typeof shares)[number], asked: (hasAnswered: boolean) => void): void => {
        const keep = (answer: MemberResponse<Response> | null): void => {
          const covered = answer && (bySlot?.covered(answer.response) ?? slots)
          if (answer && covered?.size) {
            open.removeAll(covered)
            responses.push(answer)
          }
          asked(answer !== null)
        }
        if (isAsked(name)) askMember({ name, primaryVersion: NO_VERSION }, keep, bySlot?.narrow(query, slots))
        else asked(false)
      }
      gather(shares, askShare, (answered) => {
        if (open.size === 0) done(null, responses)
        // A member that refuses may run 0.4.0, which answers only according to a plan.
        else if (answered.includes(false)) attempt()
        else retry(askBySlot)
      })
    }
    const failed = (): void => retry(bySlot === undefined ? attempt : askBySlot)
    const attempt = (): void => {
      const members = this.#makePlan()?.members.filter(({ name }) => isAsked(name))
      if (members === undefined) failed()
      else
        gather(members, askMember, (responses) =>
          responses.every((response) => response !== null) ? done(null, responses) : failed(),
        )
    }
    attempt()
  }

  /**
   * Answers a question on this member. Refuses if this member is fenced, or if its set of primary
   * slots no longer has the version `primaryVersion`. Both are checked before and after the
   * response is computed. A question that names its slots needs no version.
   */
  #respondHere<Query, Response>(
    question: Question<Query, Response>,
    query: Query,
    primaryVersion: number,
    done: (response: Response | 'refused') => void,
  ): void {
    const { ownership } = this.#context
    const isBySlot = primaryVersion === NO_VERSION && question.bySlot !== undefined
    const isCurrent = (): boolean => (isBySlot || primaryVersion === ownership.primaryVersion) && !ownership.fenced
    if (isCurrent()) question.response(query, (response) => done(isCurrent() ? response : 'refused'))
    else done('refused')
  }
}
