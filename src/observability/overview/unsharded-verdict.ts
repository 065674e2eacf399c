/**
 * The verdict if no database is sharded, as in the profile `store`. All keys have one primary, so
 * the verdict names members and no slots.
 */
import { countOf, listOf } from '../../lib/words.ts'
import type { Level, ShownMember, Verdict } from './overview-types.ts'

export type Summary = Pick<Verdict, 'level' | 'title' | 'text' | 'update'>

export const TAKEOVER_TEXT =
  'An absent member may have the latest writes. Start it, or discard these writes with CLUSTER FAILOVER TAKEOVER.'

const STATES = {
  down: 'is down',
  unknown: 'does not respond',
  leaving: 'is stopping',
  copying: 'is not ready yet',
  ready: 'is not in sync yet',
} as const

/** `wantedReplicas` is the option `replicas`. `awaited` are absent members that may have writes. */
export function unshardedSummary(
  members: readonly ShownMember[],
  wantedReplicas: number,
  awaited: readonly string[],
): Summary {
  const no = (reason: string, title = 'Do not start'): Verdict['update'] => ({ mayStart: false, title, reason })
  const primary = members.find(({ role }) => role === 'primary')
  if (primary === undefined) {
    const update = no('keys are not served')
    if (awaited.length > 0)
      return { level: 'bad', title: `All keys wait for ${listOf(awaited)}.`, text: TAKEOVER_TEXT, update }
    const text =
      'Requests wait, and then fail. A start or a failover takes a few seconds, if enough members are running.'
    return { level: 'bad', title: 'No member is the primary.', text, update }
  }
  const replicas = members.filter(({ role }) => role === 'replica').map(({ name }) => name)
  const text =
    replicas.length === 0
      ? `Only ${primary.name} has all keys. They are unavailable while it is down.`
      : `${listOf(replicas)} ${replicas.length === 1 ? 'has' : 'have'} a copy of every key.`
  const unwell = members.filter(({ state, role }) => state !== 'ready' || role === 'out_of_sync')
  if (unwell.length > 0) {
    const states = unwell.map(({ name, state }) => `${name === primary.name ? 'it' : name} ${STATES[state]}`)
    const title = `${primary.name} is the primary, but ${listOf(states)}.`
    if (!unwell.some(({ state }) => state === 'down' || state === 'unknown'))
      return { level: 'warn', title, text, update: no('until every member is ready', 'Wait') }
    const level: Level = replicas.length === 0 || primary.state === 'unknown' ? 'bad' : 'warn'
    return { level, title, text, update: no('not every member responds') }
  }
  if (members.length === 1) {
    const update = no('there is no replica', 'Causes downtime')
    return { level: 'ok', title: `${primary.name} is the primary, and the only member.`, text, update }
  }
  const title = `${primary.name} is the primary, with ${countOf(replicas.length, 'replica')} in sync.`
  if (replicas.length < Math.min(2, wantedReplicas))
    return { level: 'warn', title, text: `${text} Run three members.`, update: no('a replica is missing') }
  return {
    level: 'ok',
    title,
    text,
    update: { mayStart: true, title: 'May start now', reason: 'every member is ready' },
  }
}
