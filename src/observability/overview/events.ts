/**
 * Events: what has happened to the members and their slots. Each member records the events that it
 * notices, and merges the records of the others into its log. So an event outlasts the member that
 * recorded it. `describeEvents` describes each event in a sentence.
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
  /** The previous primary of slots that the member took over. Otherwise empty. */
  readonly previous: string
}

/** An event as the console shows it, with a sentence that describes it. */
export interface ShownEvent {
  readonly ms: number
  readonly kind: EventKind
  readonly text: string
}

/** How often the monitor checks for new events. */
export const NOTICE_MS = 250
/** The records of all members together. Every response to a monitor has them all. */
const KEPT_RECORDS = 200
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
 * If a member takes over slots within this time after the failure of their previous primary, the
 * console describes that as a failover.
 */
const FAILOVER_MS = 30_000

/** If no database is sharded, these events are mostly about empty slots. */
const SLOT_EVENTS: readonly EventKind[] = ['took-over', 'transferred']

export class EventLog {
  #records: EventRecord[] = []

  /** The most recent events of the cluster that this member knows of, oldest first. */
  get records(): readonly EventRecord[] {
    return this.#records
  }

  /**
   * Records an event. If a recent record has the same subject, the event is merged into that record
   * instead.
   */
  add(kind: EventKind, member: string, ms: number, slots: number = 0, previous: string = ''): void {
    const record = { kind, member, ms, untilMs: ms, slots, previous }
    const at = this.#records.findLastIndex((known) => isSame(known, record))
    this.#put(at, { ...record, slots: slots + (this.#records[at]?.slots ?? 0) })
    this.#trim()
  }

  /** Adds the records of another member. Merging a record again changes nothing. */
  merge(records: readonly EventRecord[]): void {
    for (const record of records) {
      // Only one process counts the slots of a record, so a record with another start has others.
      const isCopy = (known: EventRecord): boolean =>
        isSame(known, record) && (record.slots === 0 || known.ms === record.ms)
      this.#put(this.#records.findLastIndex(isCopy), record)
    }
    this.#trim()
  }

  /** Extends the record at the index `at` by `record`, or appends `record` if `at` is -1. */
  #put(at: number, record: EventRecord): void {
    const known = this.#records[at] ?? record
    this.#records[at === -1 ? this.#records.length : at] = {
      ...record,
      ms: Math.min(known.ms, record.ms),
      untilMs: Math.max(known.untilMs, record.untilMs),
      slots: Math.max(known.slots, record.slots),
    }
  }

  /** Forgets the oldest events, each with all its records, so that no event shows a partial sum. */
  #trim(): void {
    this.#records.sort((a, b) => a.ms - b.ms)
    while (this.#records.length > KEPT_RECORDS) {
      const oldest = partsOf(this.#records[0] as EventRecord, this.#records)
      this.#records = this.#records.filter((record) => !oldest.includes(record))
    }
  }
}

/** Turns the records of an `EventLog` into events with a description, the newest first. */
export function describeEvents(records: readonly EventRecord[], isSharded: boolean): ShownEvent[] {
  const shown: ShownEvent[] = []
  const all = records
    .filter(({ kind }) => isSharded || !SLOT_EVENTS.includes(kind))
    .map((record) => (record.previous === '' || failureBefore(record, records) ? record : { ...record, previous: '' }))
  const told = new Set<EventRecord>()
  for (const record of all) {
    if (told.has(record)) continue
    const parts = partsOf(record, all)
    for (const part of parts) told.add(part)
    shown.push({ ms: record.ms, kind: record.kind, text: sentenceOf(record, parts, all, isSharded) })
  }
  return shown.sort((a, b) => b.ms - a.ms).slice(0, SHOWN_EVENTS)
}

/** Returns `first` and the later records that the console shows as one event with it. */
function partsOf(first: EventRecord, all: readonly EventRecord[]): EventRecord[] {
  const parts = [first]
  for (const other of all) if (other !== first && isTogether(parts.at(-1) as EventRecord, other)) parts.push(other)
  return parts
}

function sentenceOf(
  record: EventRecord,
  parts: readonly EventRecord[],
  all: readonly EventRecord[],
  isSharded: boolean,
): string {
  const { kind, member, ms } = record
  const names = listOf([...new Set(parts.map((part) => part.member))].sort())
  const slots = countOf(
    parts.reduce((sum, part) => sum + part.slots, 0),
    'slot',
  )
  switch (kind) {
    case 'started': {
      const gone = parts.length > 1 ? undefined : latest(all, ['stopped', 'failed'], member, ms)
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
      const failure = failureBefore(record, all)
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

/** Returns the last record about `member` until the time `ms` that has one of the `kinds`. */
function latest(
  all: readonly EventRecord[],
  kinds: readonly EventKind[],
  member: string,
  ms: number,
): EventRecord | undefined {
  return all.findLast((record) => kinds.includes(record.kind) && record.member === member && record.ms <= ms)
}

/** Returns the failure that has caused a takeover of slots, if there is one. */
function failureBefore({ previous, ms }: EventRecord, all: readonly EventRecord[]): EventRecord | undefined {
  const failure = latest(all, ['failed'], previous, ms)
  return failure !== undefined && ms - failure.ms <= FAILOVER_MS ? failure : undefined
}

function isSame(a: EventRecord, b: EventRecord): boolean {
  const gapMs = Math.max(a.ms - b.untilMs, b.ms - a.untilMs)
  return gapMs <= SAME_EVENT_MS && a.kind === b.kind && a.member === b.member && a.previous === b.previous
}

/**
 * Whether the event `b` is of the same kind as the event `a`, and follows it so closely that the
 * console shows both as one event.
 */
function isTogether(a: EventRecord, b: EventRecord): boolean {
  const isAlike = a.kind === b.kind && a.kind !== 'primary' && a.previous === b.previous
  return isAlike && b.ms >= a.ms && b.ms - a.untilMs <= TOGETHER_MS
}
