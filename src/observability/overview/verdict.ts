/**
 * Verdict: whether every key is served and would survive the failure of a member, and whether a
 * rolling update may start. The verdict is computed from the same figures that the console's
 * overview page shows.
 */

import { clock } from '../../lib/format.ts'
import { countOf, durationOf, listOf } from '../../lib/words.ts'
import { type Concern, type ConcernInput, concernsOf } from './concerns.ts'
import type { Level, ShownCopy, ShownMember, SlotGroup, Verdict } from './overview-types.ts'
import { type Summary, TAKEOVER_TEXT, unshardedSummary } from './unsharded-verdict.ts'

export interface VerdictInput extends ConcernInput {
  /** The expected members that have stopped or never started. They are not in `members`. */
  readonly absent: readonly string[]
  readonly slots: readonly SlotGroup[]
  readonly copies: readonly ShownCopy[]
  /** The number of replicas that each slot should have. */
  readonly replicas: number
  /** False if no database is sharded. */
  readonly isSharded: boolean
  /**
   * The members that answer gossip probes but cannot be sent any data, usually because of a wrong
   * MTU.
   */
  readonly stalled: readonly string[]
  /** The absent members for whose data some slots wait. */
  readonly awaited: readonly string[]
  /** Whether the awaited members are running, but their volumes have lost their copies. */
  readonly needsTakeover?: boolean
  /** The cluster time of a recent failover that found no in-sync replica. */
  readonly lostMs?: number | undefined
}

const NEARLY_FULL_SHARE = 0.75
const NO_REPLICAS = 'Keys have no replicas (replicas=0). If a member fails, its keys are lost.'

/** The most urgent finding is the headline. The other findings are listed among the checks. */
export function verdictOf(input: VerdictInput): Verdict {
  const { members, absent, slots, replicas, isSharded, stalled, awaited, lostMs } = input
  const verdict: Verdict = {
    ...(isSharded
      ? shardedVerdict(input)
      : { ...unshardedSummary(members, replicas, awaited), checks: [readyCheck(members, absent)] }),
    ...(input.needsTakeover ? takeoverSummary(awaited) : {}),
    ...(stalled.length > 0 ? stalledSummary(stalled) : {}),
  }
  const concerns = concernsOf(input)
  // Stalled members (a wrong MTU) and awaited members are root causes of refused writes. Keep the
  // cause and its remedy as the headline, rather than the symptom.
  const isCause = stalled.length + awaited.length > 0
  const urgent = isCause ? [] : concerns.filter(({ level }) => level === 'bad')
  const at = (level: Level): Verdict[] => (verdict.level === level ? [verdict] : [])
  const absence = absent.length > 0 ? [absenceOf(absent)] : []
  const isAnyDown = members.some(({ state }) => state === 'down')
  const loss = lostMs === undefined ? [] : [lossOf(lostMs, isSharded, isAnyDown)]
  // A loss is more urgent than the failed members that caused it, but less than an outage.
  const isOutage = isCause || slots.some(({ primary }) => primary === null)
  const severe = isAnyDown && !isOutage ? [...loss, ...at('bad')] : [...at('bad'), ...loss]
  const [headline, ...others] = new Set([...urgent, ...severe, ...absence, ...at('warn'), ...concerns, verdict])
  const textOf = (title: string): string =>
    (lostMs === undefined ? title : title.replace('Every key', 'Every remaining key')).slice(0, -1)
  return {
    ...verdict,
    ...headline,
    update: updateAdvice(input, verdict),
    checks: [...others.map(({ level, title }) => ({ level, text: textOf(title) })), ...verdict.checks],
  }
}

function lossOf(ms: number, isSharded: boolean, isAnyDown: boolean): Concern {
  return {
    level: isAnyDown ? 'bad' : 'warn',
    title: `Keys ${isSharded ? 'were' : 'may have been'} lost at ${clock(ms)} UTC.`,
    text:
      'A failover found no in-sync replica, so keys or their latest writes are missing. ' +
      'Applications must write them again. Explain shows whether a missing key is affected.',
  }
}

function absenceOf(absent: readonly string[]): Concern {
  return {
    level: 'warn',
    title: `${areOf(absent)} not running.`,
    text:
      `If ${absent[0]} does not return, start it, or see why with kubectl describe pod ${absent[0]}. ` +
      'After a drain, uncordon or add a node. If an update is stuck, run helm rollback or correct the values, ' +
      'and then delete the broken pod.',
  }
}

function areOf(names: readonly string[]): string {
  return `${listOf(names)} ${names.length === 1 ? 'is' : 'are'}`
}

/** `bySlots` is the advice that follows from the members and their slots alone. */
function updateAdvice(
  { members, absent, overloaded }: VerdictInput,
  { level, update: bySlots }: Verdict,
): Verdict['update'] {
  if (members.some(({ volume }) => volume?.isFailing))
    return { mayStart: false, title: 'Do not start', reason: 'a volume is failing' }
  if (absent.length > 0 && level !== 'bad' && !members.some(({ state }) => state === 'down'))
    return { mayStart: false, title: 'Wait', reason: `until ${areOf(absent)} ready` }
  if (bySlots.mayStart && overloaded.length > 0)
    return { mayStart: false, title: 'Wait', reason: 'until the overload ends' }
  return bySlots
}

function shardedVerdict({ members, absent, slots, copies, replicas, awaited }: VerdictInput): Verdict {
  const sum = (groups: readonly SlotGroup[]): number => groups.reduce((total, group) => total + group.slots, 0)
  const live = members.filter(({ state }) => state !== 'down')
  const down = members.filter(({ state }) => state === 'down').map(({ name }) => name)
  const unready = live.filter(({ state }) => state !== 'ready')
  const total = sum(slots)
  const unserved = sum(slots.filter(({ primary }) => primary === null))
  const hasReplicas = replicas > 0 && members.length > 1 && unserved < total
  const bare = hasReplicas ? slots.filter((group) => group.primary !== null && group.replicas.length === 0) : []
  const uncopied = sum(bare)
  const facts = { total, unserved, uncopied, lost: keysOf(bare, members), down, unready, live, hasReplicas, copies }
  const summary = summaryOf(facts, awaited)
  return {
    ...(summary.level === 'ok' ? { ...summary, ...unevenFill(live) } : summary),
    checks: [
      check(unserved === 0, 'bad', `${(total - unserved).toLocaleString('en-US')} of ${countOf(total, 'slot')} served`),
      readyCheck(members, absent),
      ...(hasReplicas
        ? [
            check(
              uncopied === 0,
              'warn',
              uncopied === 0 ? 'Every slot has a replica' : `${countOf(uncopied, 'slot')} without a replica`,
            ),
          ]
        : []),
    ],
  }
}

function readyCheck(members: readonly ShownMember[], absent: readonly string[]): Verdict['checks'][number] {
  const ready = members.filter(({ state }) => state === 'ready').length
  const isAnyDown = members.some(({ state }) => state === 'down')
  const total = members.length + absent.length
  return check(!isAnyDown, 'bad', `${ready} of ${countOf(total, 'member')} ready`, ready < total)
}

interface Facts {
  readonly total: number
  readonly unserved: number
  readonly uncopied: number
  /** An estimate of how many keys would be lost, in the worst case, if one more member failed. */
  readonly lost: number
  readonly down: readonly string[]
  readonly unready: readonly ShownMember[]
  readonly live: readonly ShownMember[]
  readonly hasReplicas: boolean
  readonly copies: readonly ShownCopy[]
}

/** Warns if one member is nearly full while another one is less than half as full. */
function unevenFill(members: readonly ShownMember[]): Partial<Summary> {
  const fills = members.flatMap(({ name, bytes, maxBytes }) =>
    maxBytes ? { name, share: (bytes ?? 0) / maxBytes } : [],
  )
  const [least, ...others] = fills.sort((a, b) => a.share - b.share)
  const most = others.at(-1)
  if (!least || !most || most.share < NEARLY_FULL_SHARE || 2 * least.share >= most.share) return {}
  return {
    level: 'warn',
    title: 'Every key is served, but memory use is uneven.',
    text:
      `${most.name} is ${Math.round(100 * most.share)} % full, but ${least.name} only ${Math.round(100 * least.share)} %. A full member evicts keys or refuses writes. ` +
      'Keys with the same hash tag, or of a database that is not sharded, stay together. Top shows the memory by prefix.',
  }
}

function takeoverSummary(awaited: readonly string[]): Partial<Summary> {
  return {
    level: 'bad',
    title: 'The store waits for a takeover.',
    text:
      `The volume of ${listOf(awaited)} is new, old or has a gap, and the other copies may be outdated. ` +
      'Bring that volume back, or accept the loss with CLUSTER FAILOVER TAKEOVER.',
  }
}

function stalledSummary(stalled: readonly string[]): Summary {
  return {
    level: 'bad',
    title: `No data gets through to ${listOf(stalled)}.`,
    text: 'Probes are answered, but large packets are lost. The network MTU is probably wrong.',
    update: { mayStart: false, title: 'Do not start', reason: 'the network loses large packets' },
  }
}

function summaryOf(facts: Facts, awaited: readonly string[]): Summary {
  const { total, unserved, uncopied, lost, down, unready, live, hasReplicas, copies } = facts
  const no = (reason: string): Verdict['update'] => ({ mayStart: false, title: 'Do not start', reason })
  if (unserved > 0 && awaited.length > 0) {
    const title = `${percentOf(unserved, total)} of the keys wait for ${listOf(awaited)}.`
    return { level: 'bad', title, text: TAKEOVER_TEXT, update: no('keys are not served') }
  }
  if (unserved === total) {
    const text =
      'The members are discovering each other and dividing the slots. This takes a few seconds, or 30 s if a member is missing.'
    return { level: 'warn', title: 'The cache is starting.', text, update: no('no slot is served yet') }
  }
  if (unserved > 0) {
    const title = `${percentOf(unserved, total)} of the keys are not served.`
    const text = `${countOf(unserved, 'slot')} have no primary. Requests for their keys wait for up to 5 s. A failover normally takes 3 s.`
    return { level: 'bad', title, text, update: no('keys are not served') }
  }
  const left = Math.max(0, ...copies.map(({ leftMs }) => leftMs ?? Infinity))
  const wait = (reason: string): Verdict['update'] => ({
    mayStart: false,
    title: left === 0 || left === Infinity ? 'Wait' : `Wait about ${durationOf(left)}`,
    reason,
  })
  const copied = hasReplicas ? 'Every key has a replica on another member.' : NO_REPLICAS
  // A member without slots has just started, and no request waits for it.
  const silent = unready.filter(({ state, slots }) => state === 'unknown' && slots > 0).map(({ name }) => name)
  const risk = `If another member fails before the copies are complete, about ${countOf(lost, 'key')} will be lost.`
  if (silent.length > 0) {
    const title = `${listOf(silent)} ${silent.length === 1 ? 'does' : 'do'} not respond.`
    const text =
      'Requests for the keys of a silent member wait. If it has failed, the others take over its slots within a few seconds.'
    return { level: down.length > 0 ? 'bad' : 'warn', title, text, update: no('not every member responds') }
  }
  if (down.length > 0) {
    const title = `Every key is served, but ${areOf(down)} down.`
    const text = uncopied === 0 ? copied : risk
    return {
      level: uncopied === 0 ? 'warn' : 'bad',
      title,
      text,
      update: no(down.length === 1 ? 'a member is down' : 'members are down'),
    }
  }
  if (uncopied > 0) {
    const title = `Every key is served, but ${countOf(uncopied, 'slot')} ${uncopied === 1 ? 'has' : 'have'} no replica yet.`
    return { level: 'warn', title, text: risk, update: wait('until every slot has a replica') }
  }
  if (unready.length > 0) {
    const names = listOf(unready.map(({ name }) => name))
    const state = unready.every((member) => member.state === 'leaving') ? 'stopping' : 'not ready yet'
    return {
      level: 'warn',
      title: `${names} ${unready.length === 1 ? 'is' : 'are'} ${state}.`,
      text: hasReplicas ? 'Every key is served and has a replica.' : 'Every key is served.',
      update: wait('until every member is ready'),
    }
  }
  if (live.length === 1) {
    const text = 'This cache has one member, so its keys have no replica. Start a second member to survive a failure.'
    return {
      level: 'ok',
      title: 'Every key is served.',
      text,
      update: { mayStart: false, title: 'Causes downtime', reason: 'keys have no replica' },
    }
  }
  const reason = hasReplicas ? 'every slot has a replica' : 'a stopping member transfers its keys'
  const update = { mayStart: true, title: 'May start now', reason }
  if (!hasReplicas) return { level: 'ok', title: 'Every key is served.', text: NO_REPLICAS, update }
  return {
    level: 'ok',
    title: 'Every key is served and has a replica.',
    text: 'Any one member can fail: another one has a copy of its keys.',
    update,
  }
}

/**
 * Estimates how many keys each primary has in the slots of `groups`, and returns the largest
 * number. These slots are not empty, because an empty slot is in sync at once. So the estimate uses
 * the mean of the slots that have keys, assuming that keys are spread at random (Poisson).
 */
function keysOf(groups: readonly SlotGroup[], members: readonly ShownMember[]): number {
  const estimates = members.map((member) => {
    const slots = groups.reduce((sum, group) => sum + (group.primary === member.name ? group.slots : 0), 0)
    const keys = member.keys ?? 0
    const usedSlots = member.slots * (1 - Math.exp(-keys / member.slots))
    return usedSlots > 0 ? keys * Math.min(1, slots / usedSlots) : 0
  })
  return Math.ceil(Math.max(0, ...estimates))
}

function check(isOk: boolean, otherwise: Level, text: string, isWarning = false): Verdict['checks'][number] {
  return { level: isOk ? (isWarning ? 'warn' : 'ok') : otherwise, text }
}

function percentOf(part: number, whole: number): string {
  const percent = (part / whole) * 100
  return `${percent < 1 ? 'Less than 1' : Math.round(percent)} %`
}
