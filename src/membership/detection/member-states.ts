/**
 * Member states: what this member knows of all others, and how each update changes it.
 *
 * An update that replaces the known record (see record.ts) is stored, reported to
 * `MembershipEvents` and passed on. Other updates are ignored. A suspect has a deadline, which
 * further suspicions shorten. An update about a newer process of a name ends the earlier process
 * first.
 *
 * An update that declares a member dead is weakened to `suspect` in two cases: if it arrives in a
 * push/pull, or if the local member has not already suspected that member for a while. A member
 * that is in fact alive can then refute the suspicion. Without this rule, a member that was
 * isolated, and has declared all others dead, would be believed when it returns.
 */
import { isLive } from '../../model/member-state.ts'
import type { Context } from '../context.ts'
import type { Gossiper } from '../gossip/gossiper.ts'
import { compareGenerations, compareRecords, type MemberRecord } from '../record.ts'
import { Suspicion } from './suspicion.ts'

export class MemberStates {
  readonly #context: Context
  readonly #gossiper: Gossiper
  readonly #suspicions = new Map<string, Suspicion>()
  suspicionsTotal = 0

  constructor(context: Context, gossiper: Gossiper) {
    this.#context = context
    this.#gossiper = gossiper
  }

  /** Number of live members, including this one. */
  get size(): number {
    return this.#context.list.live().length + 1
  }

  /** Applies an update about another member if it is newer than the known record. */
  applyUpdate(record: MemberRecord): void {
    const { list, logger } = this.#context
    const known = list.get(record.name)
    if (known === undefined) {
      if (list.makeSpace()) this.#adopt(record, undefined)
      else logger.warn({ member: record.name }, 'member ignored: the member list is full')
      return
    }
    const later = compareGenerations(record, known)
    if (later > 0) {
      this.#adopt(record, isLive(known) ? this.#end(known) : known)
    } else if (later === 0) {
      // A member that has left stays in the state `left` when Kubernetes deletes its pod
      // afterwards.
      const update: MemberRecord =
        record.confirmedGone && known.state === 'left' ? { ...known, confirmedGone: true } : record
      if (update.state === 'dead' && !update.confirmedGone && this.#wasNotHeard(known))
        this.applyUpdate({ ...update, state: 'suspect' })
      else if (compareRecords(update, known) > 0) this.#adopt(update, known)
      else this.#confirm(update, known)
    }
  }

  /**
   * Applies a member record that `source` has sent in a push/pull. If the record declares a member
   * dead, but that member is live in the local list, the record counts only as a suspicion. The
   * suspected member then has a chance to refute it.
   */
  applyPushPull(record: MemberRecord, source: string): void {
    const known = this.#context.list.get(record.name)
    const concluded = record.state === 'dead' && !record.confirmedGone
    const isSuspicion = concluded && known !== undefined && isLive(known) && compareGenerations(record, known) === 0
    this.applyUpdate(isSuspicion ? { ...record, state: 'suspect', suspectedBy: source } : record)
  }

  /** Suspects a member because a probe of it has failed. */
  suspect(target: MemberRecord): void {
    const { list, own } = this.#context
    const known = list.get(target.name)
    if (known === undefined || compareGenerations(known, target) !== 0 || !isLive(known)) return
    this.applyUpdate({ ...known, state: 'suspect', suspectedBy: own.record.name })
    this.#gossiper.promptly()
  }

  /**
   * Declares `target` dead without a suspicion period, because two members have found its port
   * closed. If `target` is alive, it can still refute this.
   */
  portClosed(target: MemberRecord): void {
    const { list, logger, own } = this.#context
    const known = list.get(target.name)
    if (known === undefined || compareGenerations(known, target) !== 0 || !isLive(known)) return
    logger.info({ member: known.name, generation: known.generation }, 'member declared dead: its port is closed')
    const dead: MemberRecord = { ...known, state: 'dead', suspectedBy: own.record.name }
    this.#adopt(dead, known)
    this.#gossiper.send(dead, { type: 'member', record: dead })
    this.#gossiper.promptly()
  }

  get hasSuspects(): boolean {
    return this.#suspicions.size > 0
  }

  /** Declares the suspects dead whose deadline has passed, and returns them. */
  declareDead(): MemberRecord[] {
    const { clock, list, logger, own } = this.#context
    const nowMs = clock.now()
    const declared: MemberRecord[] = []
    for (const [name, suspicion] of [...this.#suspicions]) {
      if (suspicion.deadlineMs > nowMs) continue
      const known = list.get(name)
      if (known === undefined || known.state !== 'suspect') continue
      const dead: MemberRecord = { ...known, state: 'dead', suspectedBy: own.record.name }
      logger.info({ member: name, generation: known.generation }, 'suspect declared dead')
      this.applyUpdate(dead)
      declared.push(dead)
    }
    return declared
  }

  /**
   * Extends the deadlines of all suspected members after this process was paused, because their
   * refutations may have been missed during the pause.
   */
  extendDeadlines(): void {
    for (const suspicion of this.#suspicions.values()) suspicion.extendDeadline(this.#context.clock.now())
  }

  /**
   * Marks the old process of a member as dead, because a newer process with the same member name
   * has appeared. The death is not gossiped, because other members infer it from the record of the
   * newer process.
   */
  #end(known: MemberRecord): MemberRecord {
    const ended: MemberRecord = { ...known, state: 'dead' }
    this.#suspicions.delete(known.name)
    this.#context.list.put(ended)
    this.#context.events.memberChanged(ended, known)
    return ended
  }

  #adopt(record: MemberRecord, previous: MemberRecord | undefined): void {
    const { clock, events, list } = this.#context
    if (record.state === 'suspect') {
      this.#suspicions.set(record.name, new Suspicion(this.size, record.suspectedBy, clock.now()))
      this.suspicionsTotal++
    } else {
      this.#suspicions.delete(record.name)
    }
    list.put(record)
    this.#gossiper.spread(record)
    if (previous === undefined || isReported(record, previous)) events.memberChanged(record, previous)
  }

  /**
   * Whether the given member has had no chance yet to refute a suspicion. That is the case if the
   * local member does not suspect it, or began to suspect it only a moment ago.
   */
  #wasNotHeard(known: MemberRecord): boolean {
    return (
      known.state === 'alive' ||
      (known.state === 'suspect' && this.#suspicions.get(known.name)?.isTooYoung(this.#context.clock.now()) === true)
    )
  }

  #confirm(update: MemberRecord, known: MemberRecord): void {
    if (update.state !== 'suspect' || known.state !== 'suspect' || update.incarnation !== known.incarnation) return
    if (this.#suspicions.get(known.name)?.confirm(update.suspectedBy)) this.#gossiper.spread(update)
  }
}

/**
 * Whether two records of a member differ enough to cause a `memberChanged` event. A difference in
 * the incarnation alone causes no event.
 */
function isReported(a: MemberRecord, b: MemberRecord): boolean {
  return (
    a.state !== b.state || a.address !== b.address || compareGenerations(a, b) !== 0 || !a.metaBytes.equals(b.metaBytes)
  )
}
