/**
 * Events: what has happened to the members and their slots. Each member records the events that it
 * notices, so several members may record the same event, or parts of it. `describeEvents` merges
 * their records and describes each event in a sentence.
 */
import { countOf, durationOf, listOf } from '../../lib/words.ts'

export const EVENT_KINDS = [
  /** A new process of the member was seen: the member has started or restarted. */
  'started',
  /** The member left as planned. */
  'stopped',
  /** The member was declared dead. */
  'failed',
  /** All slots of the member are in sync for the first time. */
  'ready',
  /** The member became the primary of slots that had no primary. */
  'took-over',
  /** The member took over slots of which no replica was in sync, so entries were lost. */
  'lost',
  /** The member transferred slots to others. */
  'transferred',
  /** The member began to evict entries. */
  'full',
  /** The member began to refuse or delay requests because of its work limit. */
  'overloaded',
  /** The member's overload ended. */
  'relieved',
  /** No database is sharded, and the member became the primary of all keys. */
  'primary',
] as const
export type EventKind = (typeof EVENT_KINDS)[number]

export interface EventRecord {
  readonly kind: EventKind
  /** The name of the member that the event is about. */
  readonly member: string
  /**
   * A record merges repeated occurrences of an event. These are the times of the first and the
   * latest occurrence, in ms of cluster time.
   */
  readonly ms: number
  readonly untilMs: number
  /** The number of slots that the event affects, or 0. */
  readonly slots: number
}

/** An event as the console shows it, with a sentence that describes it. */
export interface ShownEvent {
  readonly ms: number
  readonly kind: EventKind
  readonly text: string
}

/** How often the monitor checks for new events. */
export const NOTICE_MS = 250
const KEPT_RECORDS = 50
const SHOWN_EVENTS = 30
/**
 * Two event records with the same kind and member are merged if they are at most this far apart.
 */
const SAME_EVENT_MS = 5000
/**
 * Events of the same kind on several members are shown as one if they are at most this far apart.
 */
const TOGETHER_MS = 10_000
/**
 * If a member takes over slots within this time after another member's failure, the console
 * describes that as a failover from the failed member.
 */
const FAILOVER_MS = 30_000

/** If no database is sharded, these events are mostly about empty slots. */
const SLOT_EVENTS: readonly EventKind[] = ['took-over', 'transferred']

export class EventLog {
  #records: EventRecord[] = []

  /** The most recent events that this member has recorded, oldest first. */
  get records(): readonly EventRecord[] {
    return this.#records
  }

  /**
   * Records an event. If a recent record has the same kind and member, the event is merged into
   * that record instead.
   */
  add(kind: EventKind, member: string, ms: number, slots: number = 0): void {
    const at = this.#records.findLastIndex((record) => isSame(record, kind, member, ms))
    const known = this.#records[at]
    if (known !== undefined) {
      this.#records[at] = { ...known, untilMs: ms, slots: known.slots + slots }
      return
    }
    this.#records.push({ kind, member, ms, untilMs: ms, slots })
    if (this.#records.length > KEPT_RECORDS) this.#records.shift()
  }
}

/** Merges the records of all members into events with a description, the newest first. */
export function describeEvents(records: readonly EventRecord[], isSharded: boolean): ShownEvent[] {
  const shown: ShownEvent[] = []
  const sorted = records.filter(({ kind }) => isSharded || !SLOT_EVENTS.includes(kind)).sort((a, b) => a.ms - b.ms)
  const merged: EventRecord[] = []
  for (const record of sorted) {
    // Drop duplicates: every member reports the start, stop or failure of another member.
    if (merged.some((earlier) => isSame(earlier, record.kind, record.member, record.ms))) continue
    merged.push(record)
  }
  const told = new Set<EventRecord>()
  for (const record of merged) {
    if (told.has(record)) continue
    const parts = [record]
    for (const other of merged)
      if (other !== record && isTogether(parts.at(-1) as EventRecord, other)) parts.push(other)
    for (const part of parts) told.add(part)
    shown.push({ ms: record.ms, kind: record.kind, text: sentenceOf(record, parts, merged, isSharded) })
  }
  return shown.sort((a, b) => b.ms - a.ms).slice(0, SHOWN_EVENTS)
}

function sentenceOf(
  { kind, member, ms }: EventRecord,
  parts: readonly EventRecord[],
  all: readonly EventRecord[],
  isSharded: boolean,
): string {
  const names = listOf([...new Set(parts.map((part) => part.member))].sort())
  const slots = countOf(
    parts.reduce((sum, part) => sum + part.slots, 0),
    'slot',
  )
  const before = (kinds: readonly EventKind[], withinMs: number, of: string | null): EventRecord | undefined =>
    all.findLast(
      (other) =>
        kinds.includes(other.kind) &&
        other.ms <= ms &&
        ms - other.ms <= withinMs &&
        (of === null || other.member === of),
    )
  switch (kind) {
    case 'started': {
      const gone = parts.length > 1 ? undefined : before(['stopped', 'failed'], Number.POSITIVE_INFINITY, member)
      return gone === undefined ? `${names} started.` : `${member} is back after ${durationOf(ms - gone.ms)}.`
    }
    case 'stopped':
      return `${names} stopped as planned.`
    case 'failed':
      return `${names} failed: the other members got no response.`
    case 'ready':
      if (!isSharded) return `${names} ${parts.length === 1 ? 'is' : 'are'} ready.`
      return parts.length === 1
        ? `${member} is ready: all its slots are in sync.`
        : `${names} are ready: all their slots are in sync.`
    case 'took-over': {
      const failure = before(['failed'], FAILOVER_MS, null)
      if (failure === undefined) return `${names} began to serve ${slots}.`
      const untilMs = Math.max(...parts.map((part) => part.untilMs))
      return `${names} took over ${slots} of ${failure.member} within ${durationOf(Math.max(NOTICE_MS, untilMs - failure.ms))}. Writes of the last milliseconds before the failure may be lost.`
    }
    case 'lost':
      if (!isSharded) return `${names} found no in-sync replica. Keys may be missing.`
      return `${names} found no in-sync replica for ${slots}. Keys of these slots are missing.`
    case 'transferred':
      return `${names} transferred ${slots} to other members.`
    case 'primary':
      return `${member} became the primary.`
    case 'full':
      return `${names} reached ${parts.length === 1 ? 'its' : 'their'} memory limit, so keys are evicted.`
    case 'overloaded':
      return `${names} became overloaded.`
    case 'relieved':
      return `The overload of ${names} ended.`
  }
}

function isSame(record: EventRecord, kind: EventKind, member: string, ms: number): boolean {
  return record.kind === kind && record.member === member && ms - record.untilMs <= SAME_EVENT_MS
}

/**
 * Whether the event `b` is of the same kind as the event `a`, and follows it so closely that the
 * console shows both as one event.
 */
function isTogether(a: EventRecord, b: EventRecord): boolean {
  return a.kind === b.kind && a.kind !== 'primary' && b.ms >= a.ms && b.ms - a.untilMs <= TOGETHER_MS
}
