/**
 * Fan-out: sends a request to all members, each for the slots that it is primary of.
 *
 * A plan lists the members to ask. It is derived from their routing tables, and valid until one of
 * these changes. A request contains the version of the receiver's table. If the table has changed,
 * the receiver refuses, and a new plan is made. So every key is covered exactly once. While a slot
 * has no primary, there is no plan.
 */

import { CacheError, type Done } from '../../model/errors.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import type { Context } from '../context.ts'
import { FAN_OUT_RETRY_MS, REPLAN_MS } from '../options.ts'
import type { Reply } from './call-parts.ts'
import type { FanOutCall } from './call-table.ts'
import { gather, MemberCalls } from './member-calls.ts'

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
  ): Question<Query, Response> {
    const question = { call, response }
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
      const route = this.#context.ownership.route(slot)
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
    ): void => {
      const replied = (response: Reply<Response>): void =>
        asked(response === 'refused' || response instanceof CacheError ? null : { name, response })
      if (name === null) this.#respondHere(question, query, primaryVersion, replied)
      else {
        this.#calls.call(name, question.call, { primaryVersion, query }, forwardTimeoutMs, (failure, reply) =>
          replied(failure === null ? (reply as Reply<Response>) : 'refused'),
        )
      }
    }
    const retry = (): void => {
      if (clock.now() < deadlineMs) clock.after(FAN_OUT_RETRY_MS, attempt)
      else
        done(new CacheError('TRY_AGAIN', `not every slot was served by a member within ${forwardTimeoutMs} ms`), null)
    }
    const attempt = (): void => {
      const members = this.#makePlan()?.members.filter(({ name }) => isAsked(name))
      if (members === undefined) retry()
      else
        gather(members, askMember, (responses) =>
          responses.every((response) => response !== null) ? done(null, responses) : retry(),
        )
    }
    attempt()
  }

  /**
   * Answers a question on this member. Refuses if this member is fenced, or if its set of primary
   * slots no longer has the version `primaryVersion`. Both are checked before and after the
   * response is computed.
   */
  #respondHere<Query, Response>(
    question: Question<Query, Response>,
    query: Query,
    primaryVersion: number,
    done: (response: Response | 'refused') => void,
  ): void {
    const isCurrent = (): boolean =>
      primaryVersion === this.#context.ownership.primaryVersion && !this.#context.ownership.fenced
    if (isCurrent()) question.response(query, (response) => done(isCurrent() ? response : 'refused'))
    else done('refused')
  }
}
