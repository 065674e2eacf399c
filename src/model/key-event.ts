/**
 * Key events: what happened to a key, as its clients are told. The names and classes are those of
 * Redis' keyspace notifications.
 *
 * An operation that writes an entry sets `Entry.event` to the code of its event. To add an event,
 * add a code to `EventCode` and a row to `EVENTS`. Members send each other the codes, so their
 * values never change.
 */
import { type BitsOf, type CodeOf, codes, tableOf } from '../lib/codes.ts'

export interface KeyEvent {
  /**
   * What has happened to the key. `expire` means that its time to live has ended, and `evict` that
   * it was removed to free memory.
   */
  readonly cause: 'set' | 'delete' | 'expire' | 'evict'
  /**
   * The keyspace notifications to publish. Empty for changes that have none, such as the removal of
   * a key whose tag was invalidated.
   */
  readonly notifications: readonly Notification[]
  /** The key did not exist before. */
  readonly isNew: boolean
}

interface Notification {
  /** The flag of `notify-keyspace-events` that enables this notification. */
  readonly flag: string
  readonly name: string
}

/**
 * A listener for changes of keys. Its methods are called while an entry is written or removed, so
 * they must not use the cache. Defer such work with `Clock.soon`.
 */
export interface ChangeListener {
  /** If true, the listener also gets the changes that arrive before all primaries report theirs. */
  readonly beginsAtOnce?: boolean
  /**
   * Called once for each change of a key: a write or deletion by a client of any member, an expiry,
   * or an eviction. `key` is a latin1 string. `origin` identifies the client that made the change,
   * if that client wants no notification of its own changes. Otherwise it is empty.
   */
  changed(key: string, database: number, event: KeyEvent, origin: string): void
  /**
   * Called when all keys with a prefix were invalidated. Every member reports the invalidation when
   * it applies it, so a listener may be called once per member for the same invalidation.
   */
  invalidated(prefix: string, database: number): void
  /**
   * Tells the listener that any key may have changed. Called after a flush, after a slot has got a
   * new primary, and when changes may have been missed. While the reports of changes from another
   * member are not arriving, it is also called once a second.
   */
  reset(): void
}

export const EventCode = codes('EventCode', {
  /**
   * `PlainSet` is a write, and `PlainDelete` a removal, for which no keyspace notification is
   * published.
   */
  PlainSet: 0,
  PlainDelete: 1,
  Set: 2,
  SetWithExpiry: 3,
  Delete: 4,
  Expired: 5,
  Evicted: 6,
  Expire: 7,
  Persist: 8,
  Increment: 9,
  IncrementFloat: 10,
  Append: 11,
  SetRange: 12,
  SetBits: 13,
  RenameFrom: 14,
  RenameTo: 15,
  MoveFrom: 16,
  MoveTo: 17,
  CopyTo: 18,
  HashSet: 19,
  HashDelete: 20,
  HashIncrement: 21,
  HashIncrementFloat: 22,
  ListPushLeft: 23,
  ListPushRight: 24,
  ListPopLeft: 25,
  ListPopRight: 26,
  ListInsert: 27,
  ListSet: 28,
  ListRemove: 29,
  ListTrim: 30,
  SortedSetAdd: 31,
  SortedSetIncrement: 32,
  SortedSetRemove: 33,
  SortedSetRemoveByRank: 34,
  SortedSetRemoveByScore: 35,
  SortedSetRemoveByLex: 36,
  SortedSetPopMin: 37,
  SortedSetPopMax: 38,
  SetAdd: 39,
  SetRemove: 40,
  SetPop: 41,
  SortStore: 42,
  SetIntersection: 43,
  SetUnion: 44,
  SetDifference: 45,
  SortedSetRange: 46,
  SortedSetIntersection: 47,
  SortedSetUnion: 48,
  SortedSetDifference: 49,
  StreamAdd: 50,
  StreamAddAndTrim: 51,
  StreamTrim: 52,
  StreamDelete: 53,
  HyperLogLogAdd: 54,
  StreamSetId: 55,
  StreamCreateGroup: 56,
  StreamSetGroupId: 57,
  StreamDestroyGroup: 58,
  StreamCreateConsumer: 59,
  StreamDeleteConsumer: 60,
  /**
   * A consumer group of a stream has delivered, claimed or acknowledged entries. Only its pending
   * entries and the timestamps of its consumers have changed.
   */
  StreamDelivery: 61,
  /** All keys with a prefix were invalidated. The event has that prefix in place of a key. */
  Invalidated: 127,
})
export type EventCode = CodeOf<typeof EventCode>

/** The bit that is set in an event code if the key did not exist before. */
export const EVENT_NEW_KEY = 0x80
/** An `EventCode`, with or without `EVENT_NEW_KEY`. */
export type EventBits = BitsOf<'EventCode'>

/**
 * The events by code. In a string such as `gdel`, the first character is the flag of
 * `notify-keyspace-events`, and the rest is the name of the notification.
 */
const EVENTS = tableOf(EventCode, {
  PlainSet: event('set'),
  PlainDelete: event('delete'),
  Set: event('set', '$set'),
  SetWithExpiry: event('set', '$set', 'gexpire'),
  Delete: event('delete', 'gdel'),
  Expired: event('expire', 'xexpired'),
  Evicted: event('evict', 'eevicted'),
  Expire: event('set', 'gexpire'),
  Persist: event('set', 'gpersist'),
  Increment: event('set', '$incrby'),
  IncrementFloat: event('set', '$incrbyfloat'),
  Append: event('set', '$append'),
  SetRange: event('set', '$setrange'),
  SetBits: event('set', '$setbit'),
  RenameFrom: event('delete', 'grename_from'),
  RenameTo: event('set', 'grename_to'),
  MoveFrom: event('delete', 'gmove_from'),
  MoveTo: event('set', 'gmove_to'),
  CopyTo: event('set', 'gcopy_to'),
  HashSet: event('set', 'hhset'),
  HashDelete: event('set', 'hhdel'),
  HashIncrement: event('set', 'hhincrby'),
  HashIncrementFloat: event('set', 'hhincrbyfloat'),
  ListPushLeft: event('set', 'llpush'),
  ListPushRight: event('set', 'lrpush'),
  ListPopLeft: event('set', 'llpop'),
  ListPopRight: event('set', 'lrpop'),
  ListInsert: event('set', 'llinsert'),
  ListSet: event('set', 'llset'),
  ListRemove: event('set', 'llrem'),
  ListTrim: event('set', 'lltrim'),
  SortedSetAdd: event('set', 'zzadd'),
  SortedSetIncrement: event('set', 'zzincr'),
  SortedSetRemove: event('set', 'zzrem'),
  SortedSetRemoveByRank: event('set', 'zzremrangebyrank'),
  SortedSetRemoveByScore: event('set', 'zzremrangebyscore'),
  SortedSetRemoveByLex: event('set', 'zzremrangebylex'),
  SortedSetPopMin: event('set', 'zzpopmin'),
  SortedSetPopMax: event('set', 'zzpopmax'),
  SetAdd: event('set', 'ssadd'),
  SetRemove: event('set', 'ssrem'),
  SetPop: event('set', 'sspop'),
  SortStore: event('set', 'lsortstore'),
  SetIntersection: event('set', 'ssinterstore'),
  SetUnion: event('set', 'ssunionstore'),
  SetDifference: event('set', 'ssdiffstore'),
  SortedSetRange: event('set', 'zzrangestore'),
  SortedSetIntersection: event('set', 'zzinterstore'),
  SortedSetUnion: event('set', 'zzunionstore'),
  SortedSetDifference: event('set', 'zzdiffstore'),
  StreamAdd: event('set', 'txadd'),
  StreamAddAndTrim: event('set', 'txadd', 'txtrim'),
  StreamTrim: event('set', 'txtrim'),
  StreamDelete: event('set', 'txdel'),
  HyperLogLogAdd: event('set', '$pfadd'),
  StreamSetId: event('set', 'txsetid'),
  StreamCreateGroup: event('set', 'txgroup-create'),
  StreamSetGroupId: event('set', 'txgroup-setid'),
  StreamDestroyGroup: event('set', 'txgroup-destroy'),
  StreamCreateConsumer: event('set', 'txgroup-createconsumer'),
  StreamDeleteConsumer: event('set', 'txgroup-delconsumer'),
  StreamDelivery: event('set'),
  Invalidated: undefined,
})
const NEW_KEY_EVENTS = EVENTS.map((known) => known && { ...known, isNew: true })

/**
 * Returns the event for a code. An unknown code, from a later release, counts as
 * `EventCode.PlainSet`.
 */
export function keyEvent(number: EventBits): KeyEvent {
  const events = number < EVENT_NEW_KEY ? EVENTS : NEW_KEY_EVENTS
  return events[number & (EVENT_NEW_KEY - 1)] ?? (events[EventCode.PlainSet] as KeyEvent)
}

function event(cause: KeyEvent['cause'], ...notifications: readonly string[]): KeyEvent {
  return {
    cause,
    notifications: notifications.map((text) => ({ flag: text.charAt(0), name: text.slice(1) })),
    isNew: false,
  }
}
