/**
 * Fan-out: sends a request to all members, each for the slots that it is primary of.
 *
 * The plan follows from the routing tables and is valid only as long as they are. A request
 * contains the version of the receiver's table. If the table has changed, the receiver refuses, and
 * a new plan is made. So every key is covered exactly once. While a slot has no primary, there is
 * no plan.
 *
 *     call      u48 version of the receiver's table | query
 *     answer    u8 0 | answer, or u8 2 if the plan is no longer valid
 */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CacheError } from '../../lib/errors.ts'
import { SLOT_COUNT } from '../../lib/slot.ts'
import type { Context } from '../context.ts'
import { ANSWER_DONE, ANSWER_REFUSED } from './operation-messages.ts'

const RETRY_MS = 10
/** Some routes change without an event. */
const REPLAN_MS = 50

interface FanOutMember {
  /** `null` for this member. */
  readonly name: string | null
  readonly primaryVersion: number
}

interface FanOutPlan {
  readonly routeVersion: number
  readonly members: readonly FanOutMember[]
}

/** A question that every member answers for the slots that it is primary of. */
export interface Question<Query, Answer> {
  readonly kind: number
  readonly writeQuery: (writer: ByteWriter, query: Query) => void
  /** The readers throw `MalformedError`. */
  readonly readQuery: (reader: ByteReader) => Query
  /** The answer of this member, immediately or later. `undefined` if it must be asked again. */
  readonly answer: (query: Query, done: (answer: Answer | undefined) => void) => void
  readonly writeAnswer: (writer: ByteWriter, answer: Answer, query: Query) => void
  readonly readAnswer: (reader: ByteReader) => Answer
}

export interface MemberAnswer<Answer> {
  /** `null` for this member. */
  readonly name: string | null
  readonly answer: Answer
}

/** After an error, there are no answers. */
type Asked<Answer> = (error: CacheError | null, answers: readonly MemberAnswer<Answer>[]) => void

export class FanOut {
  readonly #context: Context
  #plan: FanOutPlan | null = null
  #unplannedFor = -1
  #unplannedMs = 0

  constructor(context: Context) {
    this.#context = context
  }

  /** Answers this question of other members. */
  serve<Query, Answer>(question: Question<Query, Answer>): void {
    this.#context.calls.handle(question.kind, (_from, body, respond) => {
      // The answer may come after the body was overwritten.
      const reader = new ByteReader(Buffer.from(body))
      const primaryVersion = reader.u48()
      const query = question.readQuery(reader)
      this.#answerHere(question, query, primaryVersion, (answer) => {
        const writer = new ByteWriter(256).u8(answer === undefined ? ANSWER_REFUSED : ANSWER_DONE)
        if (answer !== undefined) question.writeAnswer(writer, answer, query)
        respond?.(writer.view())
      })
    })
  }

  /**
   * `null` while a slot has no primary or a routing table is missing. Cached until routes change,
   * `null` only for a moment.
   */
  #makePlan(): FanOutPlan | null {
    const { routeVersion, primaryVersion } = this.#context.authority
    if (this.#plan?.routeVersion === routeVersion) return this.#plan
    const nowMs = this.#context.clock.now()
    if (this.#unplannedFor === routeVersion && nowMs - this.#unplannedMs < REPLAN_MS) return null
    this.#plan = null
    this.#unplannedFor = routeVersion
    this.#unplannedMs = nowMs
    const versions = new Map<string | null, number>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const route = this.#context.authority.route(slot)
      if (route === null) return null
      if (route === 'here') {
        versions.set(null, primaryVersion)
        continue
      }
      const table = this.#context.authority.peerPrimaries(route)
      if (table === undefined || !table.primary.has(slot)) return null
      versions.set(route, table.primaryVersion)
    }
    this.#plan = { routeVersion, members: [...versions].map(([name, version]) => ({ name, primaryVersion: version })) }
    return this.#plan
  }

  /**
   * Asks the members of one plan, except those that `isAsked` excludes, and returns their answers.
   * Makes new plans until one was valid for all, or until the timeout. Immediate if this member has
   * all slots. The name of this member is `null`.
   */
  ask<Query, Answer>(
    question: Question<Query, Answer>,
    query: Query,
    done: Asked<Answer>,
    isAsked: (name: string | null) => boolean = () => true,
  ): void {
    this.#ask(question, query, isAsked, this.#context.clock.now() + this.#context.forwardTimeoutMs, done)
  }

  #ask<Query, Answer>(
    question: Question<Query, Answer>,
    query: Query,
    isAsked: (name: string | null) => boolean,
    deadlineMs: number,
    done: Asked<Answer>,
  ): void {
    const retry = (): void => {
      if (this.#context.clock.now() < deadlineMs)
        this.#context.clock.after(RETRY_MS, () => this.#ask(question, query, isAsked, deadlineMs, done))
      else done(new CacheError('TRY_AGAIN', `not every slot was served by a member within ${this.#context.forwardTimeoutMs} ms`), [])
    }
    const plan = this.#makePlan()
    if (plan === null) {
      retry()
      return
    }
    const members = plan.members.filter(({ name }) => isAsked(name))
    const answers: MemberAnswer<Answer>[] = []
    let open = members.length
    let stale = false
    const finish = (): void => {
      if (open > 0) return
      if (stale) retry()
      else done(null, answers)
    }
    finish()
    for (const { name, primaryVersion } of members) {
      this.#askMember(question, query, name, primaryVersion, (answer) => {
        open--
        if (answer === undefined) stale = true
        else answers.push({ name, answer })
        finish()
      })
    }
  }

  #askMember<Query, Answer>(
    question: Question<Query, Answer>,
    query: Query,
    name: string | null,
    primaryVersion: number,
    done: (answer: Answer | undefined) => void,
  ): void {
    if (name === null) {
      this.#answerHere(question, query, primaryVersion, done)
      return
    }
    const writer = new ByteWriter(64).u48(primaryVersion)
    question.writeQuery(writer, query)
    this.#context.calls.call(name, question.kind, writer.view(), this.#context.forwardTimeoutMs, (_failure, body) => {
      const reader = body === null ? null : new ByteReader(body)
      done(reader?.u8() === ANSWER_DONE ? question.readAnswer(reader) : undefined)
    })
  }

  /** The answer is `undefined` unless the plan with this version stays valid until it is known. */
  #answerHere<Query, Answer>(
    question: Question<Query, Answer>,
    query: Query,
    primaryVersion: number,
    done: (answer: Answer | undefined) => void,
  ): void {
    const isCurrent = (): boolean => primaryVersion === this.#context.authority.primaryVersion && !this.#context.authority.fenced
    if (isCurrent()) question.answer(query, (answer) => done(isCurrent() ? answer : undefined))
    else done(undefined)
  }
}
