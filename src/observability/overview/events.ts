/**
 * Events: what happened to the members and their slots, noticed by each member on its own. Several
 * members notice the same event, or a part of it. `describeEvents` merges their records and
 * describes them in sentences.
 */
import { countOf, durationOf, listOf } from '../../lib/words.ts'

export type EventKind =
  /** A process of a member was seen for the first time. */
  | 'started'
  /** The member left as planned. */
  | 'stopped'
  /** The member was declared dead. */
  | 'failed'
  /** All slots of the member are in sync for the first time. */
  | 'ready'
  /** The member became primary of slots that had none. */
  | 'took-over'
  /** No replica was in sync for some of the slots that the member took over. */
  | 'lost'
  /** The member transferred slots to others. */
  | 'transferred'
  /** The member began to evict entries. */
  | 'full'

export interface EventRecord {
  readonly kind: EventKind
  /** The member concerned. */
  readonly member: string
  /** Cluster time of the first and the last part. */
  readonly ms: number
  readonly untilMs: number
  /** 0 if the event has none. */
  readonly slots: number
}

/** An event for people. */
export interface ShownEvent {
  readonly ms: number
  readonly kind: EventKind
  readonly text: string
}

/** Interval in which events are noticed. */
export const NOTICE_MS = 250
const KEPT_RECORDS = 50
const SHOWN_EVENTS = 30
/** Records of one event are at most this far apart. */
const SAME_EVENT_MS = 5000
/** What several members do within this time is shown as one event. */
const TOGETHER_MS = 10_000
/** A failover follows the failure within this time. */
const FAILOVER_MS = 30_000

export class EventLog {
  #records: EventRecord[] = []

  /** The oldest first. */
  get records(): readonly EventRecord[] {
    return this.#records
  }

  /** Extends the last record if it is of the same event. */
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

/** `records` are those of all members. Returns the newest event first. */
export function describeEvents(records: readonly EventRecord[]): ShownEvent[] {
  const shown: ShownEvent[] = []
  const sorted = [...records].sort((a, b) => a.ms - b.ms)
  const merged: EventRecord[] = []
  for (const record of sorted) {
    // What happened to a member is reported by all others, what a member did only by itself.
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
    shown.push({ ms: record.ms, kind: record.kind, text: sentenceOf(record, parts, merged) })
  }
  return shown.sort((a, b) => b.ms - a.ms).slice(0, SHOWN_EVENTS)
}

function sentenceOf(
  { kind, member, ms }: EventRecord,
  parts: readonly EventRecord[],
  all: readonly EventRecord[],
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
      return `${names} found no replica in sync for ${slots}. Keys of these slots are missing.`
    case 'transferred':
      return `${names} transferred ${slots} to other members.`
    case 'full':
      return `${names} reached ${parts.length === 1 ? 'its' : 'their'} memory limit, so keys are evicted.`
  }
}

function isSame(record: EventRecord, kind: EventKind, member: string, ms: number): boolean {
  return record.kind === kind && record.member === member && ms - record.untilMs <= SAME_EVENT_MS
}

/** `b` is not before `a`. */
function isTogether(a: EventRecord, b: EventRecord): boolean {
  return a.kind === b.kind && b.ms >= a.ms && b.ms - a.untilMs <= TOGETHER_MS
}
