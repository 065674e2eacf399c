/**
 * Concerns: what can be wrong although every key is served. Writes are refused, memory or a volume
 * runs out, a member is overloaded, or too much depends on one node. Each concern names its cure.
 * The alerts of the chart have the same thresholds.
 */
import { percent } from '../../lib/format.ts'
import { listOf } from '../../lib/words.ts'
import type { WriteRefusalCause } from '../refusal-log.ts'
import { type NodeRisk, warningOf } from './node-risks.ts'
import { type Level, type ShownMember, type Verdict, WARNING_SHARE } from './overview-types.ts'

export type Concern = Pick<Verdict, 'level' | 'title' | 'text'>

/** A deleted pod that keeps serving until the pods in `waitsFor` are back. */
export interface StopWait {
  readonly name: string
  readonly waitsFor: readonly string[]
}

export interface ConcernInput {
  readonly members: readonly ShownMember[]
  /** Why members have lately refused writes. */
  readonly refusedWrites: readonly string[]
  /** The names of the overloaded members. */
  readonly overloaded: readonly string[]
  readonly nodeRisks: readonly NodeRisk[]
  readonly waitingPods: readonly StopWait[]
}

/** Memory counts as full a little below its limit, because the next value does not fit. */
const FULL_SHARE = 0.995
const MEMORY_CURE = 'Raise the memory limit for all members, or delete keys. Top shows the memory by prefix.'

const REFUSALS: Readonly<Record<WriteRefusalCause, readonly [reason: string, text: string]>> = {
  memory: ['the memory is full', `Keys cannot be evicted. Reads and deletions work. ${MEMORY_CURE}`],
  volume: [
    'a volume is full or failing',
    'Reads work. Expand or repair the volume. Writes then resume without a restart.',
  ],
  members: [
    'too few members are reachable',
    'A majority or a replica must confirm these writes. Start the absent members, or repair the network.',
  ],
}

/** Returns the most urgent concern first. */
export function concernsOf({ members, refusedWrites, overloaded, nodeRisks, waitingPods }: ConcernInput): Concern[] {
  const concerns: Concern[] = []
  const add = (level: Level, title: string, text: string): number => concerns.push({ level, title, text })
  for (const [cause, [reason, text]] of Object.entries(REFUSALS))
    if (refusedWrites.includes(cause)) add('bad', `Writes are refused: ${reason}.`, text)

  const memory = fullest(members, ({ protectedShare }) => protectedShare)
  if (memory !== undefined) {
    const text = `Keys cannot be evicted, so writes are refused at 100 %. ${MEMORY_CURE}`
    add(
      memory.share < FULL_SHARE ? 'warn' : 'bad',
      `The usable memory of ${memory.names} is ${percent(memory.share)} full.`,
      text,
    )
  }
  if (overloaded.length > 0) {
    const text =
      'Requests with many keys or commands wait, or are refused. Top shows who sends them. ' +
      'Send fewer at a time, or add CPU or pods.'
    add('warn', `${listOf(overloaded)} ${overloaded.length === 1 ? 'is' : 'are'} overloaded.`, text)
  }
  const failing = members.filter(({ volume }) => volume?.isFailing).map(({ name }) => name)
  if (failing.length > 0) {
    const title = `Changes are not reaching the ${failing.length === 1 ? 'volume' : 'volumes'} of ${listOf(failing)}.`
    add('warn', title, 'The log says why. Expand or repair the volume.')
  }
  const volume = fullest(members, (member) => member.volume?.usedShare ?? 0)
  if (volume !== undefined) {
    const text = 'Expand the volume. It needs space for the log and the next snapshot.'
    add('warn', `The volume of ${volume.names} is ${percent(volume.share)} full.`, text)
  }
  for (const { name, waitsFor } of waitingPods) {
    const text = 'It keeps serving until the cluster can spare it, or until its grace period runs out.'
    add('warn', `${name} is deleted, and waits for ${listOf(waitsFor)}.`, text)
  }
  return [...concerns, ...nodeRisks.slice(0, 1).map(nodeConcern)]
}

/** Returns the highest share and the members that have it, if it deserves a warning. */
function fullest(
  members: readonly ShownMember[],
  shareOf: (member: ShownMember) => number,
): { readonly names: string; readonly share: number } | undefined {
  const share = Math.max(...members.map(shareOf))
  if (share < WARNING_SHARE) return undefined
  const names = members.filter((member) => percent(shareOf(member)) === percent(share)).map(({ name }) => name)
  return { names: names.length > 1 && names.length === members.length ? 'every member' : listOf(names), share }
}

function nodeConcern(risk: NodeRisk): Concern {
  const { members } = risk
  return {
    level: 'warn',
    title: warningOf(risk),
    text:
      members.length === 1
        ? 'Too few other pods are running. If a pod is pending, uncordon or add a node. Otherwise run three pods.'
        : `${listOf(members)} run there. Uncordon or add a node, and then delete one of these pods, so that it moves. ` +
          'To keep pods apart, set topologySpread.whenUnsatisfiable=DoNotSchedule.',
  }
}
