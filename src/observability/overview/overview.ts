/**
 * Overview: computes the data that the first page of the console shows. The health verdict
 * (`verdict.ts`) is derived from the same figures, so it always agrees with the rest of the page.
 */

import type { ClusterReport, MemberReport, SlotRange } from '../../cache/index.ts'
import { memoryAdviceOf, type ResizeCommand } from '../memory-advice.ts'
import type { StopWait } from './concerns.ts'
import { describeEvents, type EventRecord } from './events.ts'
import { forwardingOf } from './forwarding.ts'
import { FIGURES, STEP_MS } from './history.ts'
import type { NodeRisk } from './node-risks.ts'
import type { MemberFigures, Overview, RunningCopy, ShownCopy, ShownMember, SlotGroup } from './overview-types.ts'
import { verdictOf } from './verdict.ts'

export interface OverviewInput {
  readonly report: ClusterReport
  readonly respPort: number
  readonly ranges: readonly SlotRange[]
  /** The monitoring figures that each member has reported, by member name. */
  readonly figures: ReadonlyMap<string, MemberFigures>
  /** The events of all members, oldest first. */
  readonly records: readonly EventRecord[]
  /** The number of replicas that each slot should have. */
  readonly replicas: number
  readonly maxStaleMs: number
  readonly profile: string
  /** False if no database is sharded. */
  readonly isSharded: boolean
  readonly nowMs: number
  /**
   * The step number (time divided by `STEP_MS`) of the newest history sample that the console
   * already has. The overview includes only later samples.
   */
  readonly afterStep: number
  readonly resizeCommand: ResizeCommand
  readonly primaryService: string | null
  /** Whether a primary refuses writes while its volume is failing. */
  readonly needsVolume: boolean
  readonly nodeRisks: readonly NodeRisk[]
  readonly waitingPods: readonly StopWait[]
}

const SHOWN_RANGES = 200
/** A loss of keys stays in the verdict for as long as the charts show it. */
const LOSS_SHOWN_MS = 15 * 60_000
/** No estimate is made from the first slots of a copy, because the rest may be much slower. */
const ESTIMATE_AFTER_SHARE = 0.25

export function overviewOf(input: OverviewInput): Overview {
  const { report, respPort, ranges, figures, replicas, maxStaleMs, nowMs, afterStep, isSharded, primaryService } = input
  const samples = [...figures.values()].flatMap((member) => member.samples)
  const { records } = input
  // Take the members' current figures from the second newest sampling interval, as the charts do,
  // because some members may not have taken the newest sample yet.
  const step = samples.reduce((latest, [at]) => Math.max(latest, at), 0) - 1
  const members = report.members
    .filter(({ state }) => state !== 'left')
    .map((member) => shownMember(member, figures.get(member.name), records, step, nowMs))
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
  const { absent } = report
  const slots = groupsOf(ranges)
  const running = members.flatMap(({ name, state }) => {
    const own = figures.get(name)
    return state === 'down' || own === undefined ? [] : { name, ...own }
  })
  const copies = running.flatMap(({ name, copies }) => copies.map((copy) => shownCopy(name, copy)))
  // Use only the figures of members that respond. The figures of the other members are outdated.
  const responding = members.filter(({ name, state }) => name === report.seenBy || !['down', 'unknown'].includes(state))
  const named = (list: 'stalled' | 'awaited' | 'refusedWrites'): string[] =>
    [...new Set(responding.flatMap(({ name }) => figures.get(name)?.[list] ?? []))].sort()
  const losses = records.filter(({ kind, ms }) => kind === 'lost' && nowMs - ms < LOSS_SHOWN_MS).map(({ ms }) => ms)
  const isUncopied = ({ owner, copies }: SlotRange): boolean =>
    owner !== null && !copies.some(({ complete }) => complete)
  return {
    seenBy: report.seenBy,
    isSharded,
    respPort,
    capacity: capacityOf(members, input),
    nowMs,
    verdict: verdictOf({
      members,
      absent,
      slots,
      copies,
      replicas,
      isSharded,
      stalled: named('stalled'),
      awaited: named('awaited'),
      needsTakeover: responding.some(({ name }) => figures.get(name)?.needsTakeover),
      lostMs: losses.length > 0 ? Math.max(...losses) : undefined,
      refusedWrites: [
        ...named('refusedWrites'),
        ...(input.needsVolume && members.some(isFailingPrimary) ? ['volume'] : []),
      ],
      overloaded: responding.map(({ name }) => name).filter((name) => figures.get(name)?.isOverloaded),
      nodeRisks: input.nodeRisks,
      waitingPods: input.waitingPods,
    }),
    members,
    absent,
    slots,
    uncopied: ranges
      .filter(isUncopied)
      .slice(0, SHOWN_RANGES)
      .map(({ from, to }) => [from, to] as const),
    copies,
    forwarding: forwardingOf({
      samples,
      nowMs,
      members: members.length,
      replicas,
      maxStaleMs,
      isSharded,
      primaryService,
    }),
    advice: memoryAdviceOf(
      running.map(({ projection }) => projection),
      input.resizeCommand,
    ),
    events: describeEvents(records, isSharded),
    refused: running.reduce((sum, { refused }) => sum + refused, 0),
    stepMs: STEP_MS,
    figures: FIGURES,
    samples: Object.fromEntries(
      members.map(({ name }) => [name, (figures.get(name)?.samples ?? []).filter(([step]) => step > afterStep)]),
    ),
  }
}

function isFailingPrimary({ role, slots, volume }: ShownMember): boolean {
  return volume?.isFailing === true && (role === null ? slots > 0 : role === 'primary')
}

/** Slots are spread evenly over the members that are up, so the smallest limits the capacity. */
function capacityOf(
  members: readonly ShownMember[],
  { profile, replicas, isSharded }: OverviewInput,
): Overview['capacity'] {
  const smallest = members.flatMap(({ maxBytes }) => maxBytes ?? []).sort((a, b) => a - b)[0] ?? 0
  const up = members.filter(({ state }) => state !== 'down').length
  const copies = Math.min(replicas + 1, up)
  return { profile, copies, maxBytes: isSharded ? Math.floor((smallest * up) / copies) : smallest }
}

function shownMember(
  member: MemberReport,
  figures: MemberFigures | undefined,
  records: readonly EventRecord[],
  step: number,
  nowMs: number,
): ShownMember {
  const { name, role = null, zone, slots, state, leaving, stats } = member
  const isDown = state === 'dead'
  const failure = isDown ? records.findLast((record) => record.kind === 'failed' && record.member === name) : undefined
  const last = isDown ? undefined : figures?.samples.findLast(([at]) => at === step)
  const figure = (wanted: (typeof FIGURES)[number]): number | null => last?.[FIGURES.indexOf(wanted) + 1] ?? null
  const primaryKeys = isDown ? null : figures?.samples.at(-1)?.[FIGURES.indexOf('keys') + 1]
  const volume = stats?.volume
  const requests = (['http', 'resp', 'text', 'grpc'] as const).map(figure)
  return {
    name,
    state: isDown ? 'down' : stats === null ? 'unknown' : leaving ? 'leaving' : stats.ready ? 'ready' : 'copying',
    role,
    downMs: failure === undefined ? null : nowMs - failure.ms,
    zone,
    version: figures?.version ?? '',
    slots,
    keys: (role === null ? primaryKeys : stats?.entries) ?? null,
    requests: last === undefined ? null : requests.reduce<number>((sum, rate) => sum + (rate ?? 0), 0),
    cpu: figure('cpu'),
    lagMs: figure('lagMs'),
    bytes: stats?.bytes ?? null,
    maxBytes: stats?.maxBytes ?? null,
    protectedShare: stats === null ? 0 : (figures?.protectedShare ?? 0),
    volume: volume
      ? { usedShare: volume.usedBytes / (volume.capacityBytes || Infinity), isFailing: volume.isFailing }
      : null,
  }
}

function groupsOf(ranges: readonly SlotRange[]): SlotGroup[] {
  const groups = new Map<string, SlotGroup>()
  for (const { from, to, owner, copies } of ranges) {
    const replicas = copies.flatMap(({ name, complete }) => (complete ? [name] : [])).sort()
    const id = JSON.stringify([owner, replicas])
    groups.set(id, { primary: owner, replicas, slots: (groups.get(id)?.slots ?? 0) + to - from + 1 })
  }
  return [...groups.values()].sort((a, b) => b.slots - a.slots)
}

export function shownCopy(from: string, copy: RunningCopy): ShownCopy {
  const { slots, done, forMs } = copy
  return {
    from,
    ...copy,
    leftMs: done < slots * ESTIMATE_AFTER_SHARE ? null : Math.round((forMs * (slots - done)) / done),
  }
}
