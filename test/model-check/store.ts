/**
 * A model of one slot of a store with three members. `explore` visits every history up
 * to a number of steps, and returns the shortest one that loses a write without an operator, or
 * needs an operator although no volume was lost.
 *
 * The decisions are the real functions of `in-sync-rule.ts`. The messages around them are modelled:
 * each step chooses the members that it reaches, so all cuts are included. A stopped member starts
 * again when a step reaches it. Volumes keep terms and sets through a crash. A primary's volume
 * keeps the writes that it has synced. It also keeps those that a listed replica has, because their
 * loss takes a second fault within the window of `everysec`, and is documented. A replica's volume
 * can lack any number of writes after a crash. After the early steps, all members may also lose
 * power, and each volume may lack that step. This must not need an operator.
 *
 * Gossip is not modelled. `simulation/volumes.test.ts` covers a member that is cut off while the
 * others stop, which also takes more steps than the model explores.
 *
 * One volume may be lost. Its member then learns the highest term again before it votes. In reality
 * it can fail to, if it reaches only a replaced primary: a known limit that needs three faults.
 * Members without volumes are only cut off, also for good, because a restart has the same limit.
 */

import { hash } from 'node:crypto'
import { ZERO_STAMP } from '../../src/model/version.ts'
import type { Term } from '../../src/placement/index.ts'
import type { Copy, InSyncSet, Since } from '../../src/replication/core/messages.ts'
import {
  type Answer,
  compareCopies,
  judge,
  mayConfirm,
  mustSync,
  type Verdict,
} from '../../src/replication/ownership/in-sync-rule.ts'
import type { Rule } from './mutants.ts'

const VOLUMES = ['everysec', 'always', 'none'] as const

/** The name of a primary, and the number of transfers that its history has had. */
type Primary = readonly [name: string, transfers: number]

/** Histories and positions are small numbers, and a set of writes is a bit mask. */
interface Data {
  readonly history: number
  readonly primary: Primary
  readonly position: number
  readonly writes: number
}

interface Listing {
  readonly history: number
  readonly position: number
  readonly primary: Primary
  readonly members: readonly string[]
}

interface Member {
  readonly name: string
  runs: boolean
  since: Since
  /** The highest history that the member has heard of, also in a ballot. */
  promised: number
  set: Listing | null
  /** Its complete copy, and the state of that copy that has certainly reached its volume. */
  data: Data | null
  synced: Data | null
  isRestored: boolean
  /** The sets that it has proposed since `set`. `null` unless it is a primary. */
  proposed: readonly Listing[] | null
}

interface State {
  readonly members: readonly Member[]
  readonly volumes: (typeof VOLUMES)[number]
  histories: number
  written: number
  /**
   * The writes that a replica has confirmed, and those of a primary that knew it had no replica.
   */
  confirmed: number
  local: number
  faults: number
  hasLostVolume: boolean
  /** The latest history that has had a primary. */
  leading: number
  violation: string | null
}

/** Applies one step to a copy of the state. `change` gets the copies of `involved`, started. */
type Step = (
  label: string,
  involved: readonly Member[],
  change: (next: State, ...copies: [Member, ...Member[]]) => void,
) => void

export interface Result {
  readonly states: number
  /** The steps of the shortest history with a violation, and then the violation. */
  readonly counterexample: readonly string[] | null
}

export function explore(depth: number, omitted?: Rule): Result {
  const seen = new Set<string>()
  let frontier = [
    ['a', 'b'],
    ['a', 'b', 'c'],
  ].flatMap((names) =>
    VOLUMES.map((volumes) => ({
      state: initial(names, volumes),
      path: [`a is primary with ${names}, volumes: ${volumes}`],
    })),
  )
  let counterexample: string[] | null = null
  for (let left = depth; left > 0; left--) {
    const level = frontier
    frontier = []
    for (const { state, path } of level) {
      const step: Step = (label, involved, change) => {
        const next = {
          ...state,
          members: state.members.map((one) => ({ ...one, runs: one.runs || involved.includes(one) })),
        }
        change(next, ...(involved.map((one) => next.members[state.members.indexOf(one)]) as [Member]))
        if (left > 2 && isStuckAfterPowerCut(state, next)) next.violation ??= 'a power cut of all needs a takeover'
        if (next.violation !== null) counterexample ??= [...path, label, next.violation]
        if (left === 1) return
        const known = seen.size
        if (seen.add(hash('md5', JSON.stringify(next), 'latin1')).size > known)
          frontier.push({ state: next, path: [...path, label] })
      }
      for (const member of state.members) {
        failovers(state, member, step, omitted)
        if (member.proposed !== null) serves(state, member, step, omitted)
        // The other steps cannot be the last one of a violation.
        if (left > 1 && state.volumes !== 'none') stops(state, member, step)
        if (left > 1 && member.proposed !== null) proposes(state, member, step, omitted)
      }
      if (counterexample !== null) return { states: seen.size, counterexample }
    }
  }
  return { states: seen.size, counterexample }
}

function initial(names: readonly string[], volumes: State['volumes']): State {
  const primary: Primary = ['a', 0]
  const members = ['a', 'b', 'c'].map((name): Member => {
    const data = names.includes(name) ? { history: 1, primary, position: 1, writes: 0 } : null
    const set = { history: 1, position: 1, primary, members: names }
    return {
      name,
      runs: true,
      since: 'running',
      promised: 1,
      set,
      data,
      synced: data,
      isRestored: false,
      proposed: name === 'a' ? [] : null,
    }
  })
  return {
    members,
    volumes,
    histories: 1,
    written: 0,
    confirmed: 0,
    local: 0,
    faults: 0,
    hasLostVolume: false,
    leading: 1,
    violation: null,
  }
}

function stops(state: State, member: Member, step: Step): void {
  const end = (label: string, faults: number, after: Partial<Member>): void =>
    step(`${member.name} ${label}`, [member], (next, one) => {
      Object.assign(one, { runs: false, isRestored: true, proposed: null, ...after })
      one.synced = one.data
      next.faults += faults
      next.hasLostVolume ||= one.set === null
    })
  if (!state.hasLostVolume) end('loses its volume', 1, { since: 'crashed', set: null, data: null })
  if (!member.runs) return
  const since = member.since === 'left' ? 'left' : 'crashed'
  end('stops', 0, { since: 'left' })
  end('crashes', 1, { since })
  // A member that follows a primary again has recorded on its volume that it runs.
  if (member.synced !== member.data) end('crashes before a sync', 1, { since: 'crashed', data: member.synced })
}

function serves(state: State, member: Member, step: Step, omitted?: Rule): void {
  const { name, promised: history } = member
  const [set, proposed] = [member.set as Listing, member.proposed as Listing[]]
  const others = state.members.filter((other) => other !== member)
  const followers = others.filter((other) => other.promised <= history)
  const hasSet = set?.history === history || omitted === 'a new primary records a set first'
  const open = omitted === 'a proposed set counts at once' ? [set] : [set, ...proposed]
  const confirms = (replicas: string[]): boolean =>
    hasSet && open.every((one) => one === null || mayConfirm(setOf(one), replicas))

  for (const other of followers) {
    for (const role of ['replica', 'substitute']) {
      if (!confirms(role === 'replica' ? [other.name] : [])) continue
      const isListed = role === 'replica' && open.every((one) => one === null || one.members.includes(other.name))
      const isSynced = state.volumes !== 'everysec' || open.some((one) => one !== null && mustSync(setOf(one)))
      step(`${name} confirms a write with the ${role} ${other.name}`, [member, other], (next, primary, replica) => {
        next.confirmed |= advance(primary, 1 << next.written++)
        if (!isListed && !isSynced) primary.synced = member.synced
        promise(replica as Member, history)
        if (role === 'replica') follow(replica as Member, primary)
        if (history < next.leading) next.violation = 'a replaced primary has confirmed a write'
      })
    }
    const isListed = set?.members.includes(other.name) || omitted === 'a transfer goes to a listed member'
    if (!hasSet || proposed.length > 0 || !isListed) continue
    step(`${name} transfers the slot to ${other.name}`, [member, other], (_next, primary, target) => {
      const data = primary.data as Data
      primary.data = { ...data, primary: [other.name, data.primary[1] + 1] }
      primary.synced = primary.data
      primary.proposed = null
      Object.assign(target as Member, { ...primary, name: other.name, proposed: [] })
    })
  }

  const haveLeft = others.every(
    (other) => !set?.members.includes(other.name) || (!other.runs && other.since === 'left'),
  )
  if (hasSet && proposed.length === 0 && haveLeft && history === state.leading)
    step(`${name} acknowledges a write with ack=local`, [member], (next, primary) => {
      next.local |= advance(primary, 1 << next.written++)
    })
}

/** The primary proposes a set, some members store it, and the primary may learn of their quorum. */
function proposes(state: State, member: Member, step: Step, omitted?: Rule): void {
  const { name, promised: history } = member
  const [set, proposed] = [member.set as Listing, member.proposed as Listing[]]
  const followers = state.members.filter((other) => other !== member && other.promised <= history)
  // A known limit: a member that goes on alone after both others have crashed leaves them no trace.
  const others = state.members.filter((other) => other !== member)
  const isAlone = others.every(({ runs }) => !runs) && others.some(({ since }) => since === 'left')
  for (const replicas of subsets(followers)) {
    const members = [name, ...namesOf(replicas)].sort()
    if (set?.history === history && proposed.length === 0 && members.join() === set?.members.join()) continue
    for (const witnesses of subsets(followers)) {
      const hasQuorum = witnesses.length > 0 || (isAlone && replicas.length === 0) || omitted === 'a set needs a quorum'
      for (const verb of hasQuorum ? ['proposes', 'records'] : []) {
        step(
          `${name} ${verb} ${members} at [${namesOf(witnesses)}]`,
          [member, ...replicas, ...witnesses],
          (_next, primary, ...reached) => {
            const catchesUp = omitted !== 'proposed replicas catch up first'
            advance(primary, 0)
            const data = primary.data as Data
            const listing = { history, position: (catchesUp ? data : set).position, primary: data.primary, members }
            for (const one of reached) promise(one, history)
            if (catchesUp) for (const replica of reached.slice(0, replicas.length)) follow(replica, primary)
            for (const one of [...reached.slice(replicas.length), ...(verb === 'records' ? [primary] : [])])
              Object.assign(one, { set: listing, since: 'running', synced: one.data })
            primary.proposed = verb === 'records' ? [] : [...proposed, listing]
          },
        )
      }
    }
  }
}

function failovers(state: State, member: Member, step: Step, omitted?: Rule): void {
  if (member.proposed !== null) return
  const others = state.members.filter((other) => other !== member)
  for (const reached of subsets(others)) {
    if (reached.length === 0 && others.some(({ runs }) => runs) && omitted !== 'a failover needs a quorum') continue
    const answers = [member, ...reached].map(answerOf)
    const absent = namesOf(others.filter((other) => !reached.includes(other)))
    const verdict = verdictOf(state, answers, absent)
    if (verdict.needsTakeover && !state.hasLostVolume)
      step(`${member.name} asks all members`, [member], (next) => {
        next.violation = 'healthy volumes need a takeover'
      })
    const own = (answers[0] as Answer).copy
    if (
      verdict.awaited.length > 0 ||
      answers.some(({ copy }) => copy !== null && (own === null || compareCopies(copy, own) > 0))
    )
      continue
    step(
      `${member.name} takes over after asking [${namesOf(reached)}]`,
      [member, ...reached],
      (next, primary, ...asked) => {
        const history = ++next.histories
        const writes = primary.data?.writes ?? 0
        // After two faults, a member may have gone on alone without a trace on the other volumes.
        const lost = (next.confirmed | (next.faults <= 1 ? next.local : 0)) & ~writes
        if (next.members.some(({ data }) => ((data?.writes ?? 0) & lost) !== 0))
          next.violation = 'the primary lacks a write that a complete copy has'
        else if ((lost & next.confirmed) !== 0) next.violation = 'a confirmed write is lost without a takeover'
        next.confirmed &= writes
        next.local &= writes
        next.leading = history
        promise(primary, history)
        if (omitted !== 'a ballot ends the old term') for (const one of asked) promise(one, history)
        primary.data = primary.synced = { history, primary: [primary.name, 0], position: 0, writes }
        primary.isRestored = false
        primary.proposed = []
      },
    )
  }
}

function verdictOf({ volumes }: State, answers: readonly Answer[], absent: readonly string[]): Verdict {
  return judge(answers, {
    absent,
    running: absent,
    withVolume: [],
    mayReturn: (name) => absent.includes(name),
    refuses: true,
    hasVolumes: volumes !== 'none',
    syncsWrites: volumes === 'always',
  })
}

/** Whether a power cut that undoes the last step on some healthy volumes needs an operator. */
function isStuckAfterPowerCut(before: State, after: State): boolean {
  if (after.volumes === 'none' || after.hasLostVolume) return false
  return subsets(before.members).some((unsynced) => {
    const answers = after.members
      .map((member) => unsynced.find(({ name }) => name === member.name) ?? member)
      .map((one) => answerOf({ ...one, isRestored: true, since: one.since === 'running' ? 'crashed' : one.since }))
    return verdictOf(after, answers, []).needsTakeover
  })
}

/** Moves the primary's copy to its next position, and returns `write`. */
function advance(primary: Member, write: number): number {
  const data = primary.data as Data
  primary.data = primary.synced = { ...data, position: data.position + 1, writes: data.writes | write }
  return write
}

function follow(replica: Member, primary: Member): void {
  replica.data = primary.data
  replica.isRestored = false
}

function promise(member: Member, history: number): void {
  if (history > member.promised) Object.assign(member, { promised: history, proposed: null })
}

function answerOf({ name, data, isRestored, set, since }: Member): Answer {
  const copy: Copy | null = data && {
    term: termOf(data.history, data.primary),
    position: { ms: data.history, counter: data.position },
    isComplete: true,
    isRestored,
  }
  return { name, term: null, copy, inSync: set && setOf(set), since }
}

function setOf({ history, position, primary, members }: Listing): InSyncSet {
  return { ms: history, counter: position, term: termOf(history, primary), members, voters: 3 }
}

function termOf(ms: number, [name, counter]: Primary): Term {
  const history = {
    ms,
    counter: 0,
    founder: '',
    // The model begins with a store that has been running for a while.
    source: { name: '', generation: 1 },
    fork: ZERO_STAMP,
    inheritedStampMs: 0,
    inheritedTermMs: 0,
  }
  return { ms, counter, name, generation: 1, hasQuorum: true, history }
}

function subsets(members: readonly Member[]): Member[][] {
  return members.reduce<Member[][]>((all, member) => all.flatMap((some) => [some, [...some, member]]), [[]])
}

function namesOf(members: readonly Member[]): string[] {
  return members.map(({ name }) => name)
}
