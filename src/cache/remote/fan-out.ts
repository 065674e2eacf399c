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
 * that it still has, and only the rest is asked again. A query that names its slots is always asked
 * by slot, and waits for no other slot.
 */

import { CacheError, type Done } from '../../model/errors.ts'
import { SLOT_COUNT, UNSHARDED_SLOT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import type { Context } from '../context.ts'
import { isCutOff, writesRefused } from '../execute/operation-check.ts'
import { FAN_OUT_RETRY_MS, MOVING_MS, REPLAN_MS } from '../options.ts'
import type { Reply } from './call-codecs.ts'
import type { FanOutCall } from './call-table.ts'
import { gather, MemberCalls } from './member-calls.ts'

/** No routing table has this version. */
const NO_VERSION = 0

/** The slots of one primary, as far as this member knows. */
interface Share {
  /** The name of the member to ask, or `null` for this member. */
  readonly name: string | null
  readonly slots: SlotSet
  /** The version of the member's routing table. `NO_VERSION` if a peer's table has other slots. */
  readonly primaryVersion: number
}

interface Routes {
  readonly version: number
  /** When the routes were computed, by `Clock.now`. */
  readonly atMs: number
  readonly shares: readonly Share[]
  /** The same as `shares`, or `null` if a slot has no primary or a share has no version. */
  readonly plan: readonly Share[] | null
  /** Until then, a plan would probably be refused, because the routes have changed repeatedly. */
  readonly movingUntilMs: number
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
  /** The slots that a narrowed query names. `undefined`: it is not narrowed. */
  named(query: Query): SlotSet | undefined
  /** The slots that the response to a narrowed query covers. `undefined`: all that it named. */
  covered(response: Response): SlotSet | undefined
}

export interface MemberResponse<Response> {
  /** The name of the member that responded, or `null` for this member. */
  readonly name: string | null
  readonly response: Response
}

/** One call of `FanOut.ask`. */
interface Inquiry<Query, Response> {
  readonly question: Question<Query, Response>
  readonly query: Query
  readonly isAsked: (name: string | null) => boolean
  readonly deadlineMs: number
  readonly done: Done<readonly MemberResponse<Response>[]>
}

export class FanOut {
  readonly #context: Context
  readonly #calls: MemberCalls
  #routes: Routes | null = null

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

  /** Returns the routes, which are cached until they change. Without a plan, for `REPLAN_MS`. */
  #currentRoutes(): Routes {
    const { clock, ownership } = this.#context
    const [last, version, atMs] = [this.#routes, ownership.routeVersion, clock.now()]
    if (last?.version === version && (last.plan !== null || atMs - last.atMs < REPLAN_MS)) return last
    const byPrimary = new Map<string, SlotSet>()
    const empty = (): SlotSet => new SlotSet()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      // Transactions may keep some slot locked all the time, and a question need not wait for them.
      // Only a paused script or a backup locks the unsharded slot.
      const route = ownership.route(slot) ?? (slot !== UNSHARDED_SLOT && ownership.acceptsWrites(slot) ? 'here' : null)
      if (route !== null) byPrimary.getOrInsertComputed(route, empty).add(slot)
    }
    const shares = Array.from(byPrimary, ([route, slots]): Share => {
      if (route === 'here') return { name: null, slots, primaryVersion: ownership.primaryVersion }
      const table = ownership.peerPrimaries(route)
      return { name: route, slots, primaryVersion: table?.primary.equals(slots) ? table.primaryVersion : NO_VERSION }
    })
    const isWhole = shares.reduce((sum, { slots }) => sum + slots.size, 0) === SLOT_COUNT
    const plan = isWhole && shares.every(({ primaryVersion }) => primaryVersion !== NO_VERSION) ? shares : null
    const areMoving = last !== null && atMs - last.atMs < MOVING_MS
    this.#routes = { version, atMs, shares, plan, movingUntilMs: areMoving ? atMs + MOVING_MS : atMs }
    return this.#routes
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
    const inquiry = { question, query, isAsked, deadlineMs: clock.now() + forwardTimeoutMs, done }
    const { bySlot } = question
    const named = bySlot?.named(query)
    if (bySlot !== undefined && (named !== undefined || clock.now() < this.#currentRoutes().movingUntilMs))
      this.#askBySlot(inquiry, bySlot, named?.copy())
    else this.#askByPlan(inquiry)
  }

  /** Asks the members of the plan. Unless all of them respond, their responses are dropped. */
  #askByPlan<Query, Response>(inquiry: Inquiry<Query, Response>): void {
    const { question, query, isAsked, done } = inquiry
    const { bySlot } = question
    const failed = (): void =>
      this.#retry(inquiry, () => (bySlot === undefined ? this.#askByPlan(inquiry) : this.#askBySlot(inquiry, bySlot)))
    const shares = this.#currentRoutes().plan?.filter(({ name }) => isAsked(name))
    if (shares === undefined) {
      failed()
      return
    }
    gather<Share, MemberResponse<Response> | null>(
      shares,
      (share, asked) => this.#askMember(question, query, share, asked),
      (responses) => (responses.every((response) => response !== null) ? done(null, responses) : failed()),
    )
  }

  /** Asks for the slots in `open` until none is left. `responses` cover the other slots. */
  #askBySlot<Query, Response>(
    inquiry: Inquiry<Query, Response>,
    bySlot: BySlot<Query, Response>,
    open: SlotSet = SlotSet.all(),
    responses: MemberResponse<Response>[] = [],
  ): void {
    const { question, query, isAsked, done } = inquiry
    const { shares } = this.#currentRoutes()
    for (const { name, slots } of shares) if (!isAsked(name)) open.removeAll(slots)
    const openShares = shares
      .map((share) => ({ ...share, slots: share.slots.copy().retainAll(open) }))
      .filter(({ slots }) => slots.size > 0)
    const askShare = (share: Share, asked: () => void): void =>
      this.#askMember(question, bySlot.narrow(query, share.slots), share, (answer) => {
        const covered = answer && (bySlot.covered(answer.response) ?? share.slots)
        if (answer && covered?.size) {
          open.removeAll(covered)
          responses.push(answer)
        }
        asked()
      })
    gather<Share, void>(openShares, askShare, () => {
      if (open.size === 0) done(null, responses)
      else this.#retry(inquiry, () => this.#askBySlot(inquiry, bySlot, open, responses))
    })
  }

  /** Passes `null` to `done` if the member refuses or fails. */
  #askMember<Query, Response>(
    question: Question<Query, Response>,
    query: Query,
    { name, primaryVersion }: Share,
    done: (response: MemberResponse<Response> | null) => void,
  ): void {
    const replied = (response: Reply<Response>): void =>
      done(response === 'refused' || response instanceof CacheError ? null : { name, response })
    if (name === null) this.#respondHere(question, query, primaryVersion, replied)
    else {
      const { forwardTimeoutMs } = this.#context
      this.#calls.call(name, question.call, { primaryVersion, query }, forwardTimeoutMs, (failure, reply) =>
        replied(failure === null ? (reply as Reply<Response>) : 'refused'),
      )
    }
  }

  /** Calls `next` after a pause, or fails the inquiry if it is too late or has no majority. */
  #retry<Query, Response>({ deadlineMs, done }: Inquiry<Query, Response>, next: () => void): void {
    const { clock, forwardTimeoutMs, ownership } = this.#context
    if (isCutOff(ownership)) done(writesRefused(), null)
    else if (clock.now() < deadlineMs) clock.after(FAN_OUT_RETRY_MS, next)
    else done(new CacheError('TRY_AGAIN', `not every slot was served by a member within ${forwardTimeoutMs} ms`), null)
  }

  /**
   * Answers a question on this member. Refuses if this member is fenced or lacks its majority
   * lease, or if its set of primary slots no longer has the version `primaryVersion`. That is
   * checked before and after the response is computed. A question that names its slots needs no
   * version, and the lease only for these.
   */
  #respondHere<Query, Response>(
    question: Question<Query, Response>,
    query: Query,
    primaryVersion: number,
    done: (response: Response | 'refused') => void,
  ): void {
    const { ownership } = this.#context
    const named = question.bySlot?.named(query)
    const lacksLease = (slot: number): boolean => ownership.isPrimary(slot) && !ownership.acceptsWrites(slot)
    const hasLease = (): boolean =>
      !ownership.hasUnconfirmedSlots || (named !== undefined && !Iterator.from(named).some(lacksLease))
    const isCurrent = (): boolean =>
      (named !== undefined || primaryVersion === ownership.primaryVersion) && !ownership.fenced && hasLease()
    if (isCurrent()) question.response(query, (response) => done(isCurrent() ? response : 'refused'))
    else done('refused')
  }
}
