/**
 * Key events: what happened to a key, as its clients are told. The names and classes are those of
 * Redis' keyspace notifications.
 *
 * An operation names its event with `Entry.event` when it writes. To add an event, append a row and
 * a constant. Members send each other the number of the row, so rows are never moved.
 */

export interface KeyEvent {
  /** `expire`: the time to live has ended. `evict`: the entry was removed to free memory. */
  readonly cause: 'set' | 'delete' | 'expire' | 'evict'
  /** Empty if the change is no act of a client, as in a merge of two copies. */
  readonly notifications: readonly Notification[]
  /** The key did not exist before. */
  readonly isNew: boolean
}

interface Notification {
  /** The flag of `notify-keyspace-events` that selects it. */
  readonly flag: string
  readonly name: string
}

/**
 * Hears of changes of keys. The methods are called while an entry is written or removed, so they
 * must not use the cache: do that in a later turn of the event loop (`Clock.soon`).
 */
export interface ChangeListener {
  /**
   * A key was written or removed, by a client of any member or because it has expired or was
   * evicted. Called once for each change. `key` is a latin1 string. `origin` is that of the
   * operation, or empty.
   */
  changed(key: string, database: number, event: KeyEvent, origin: string): void
  /** Older entries of all keys with a prefix were removed. Each member reports this once. */
  invalidated(prefix: string, database: number): void
  /**
   * Any key may have changed: after a flush, after a change of the owner of a slot, and when
   * changes may have been missed. While a member is not heard, this is called once a second.
   */
  reset(): void
}

/** The entry comes from another copy, whose clients were told when it was written. */
export const EVENT_MERGED = 0
export const EVENT_MERGED_DELETE = 1
export const EVENT_SET = 2
export const EVENT_SET_WITH_EXPIRY = 3
export const EVENT_DELETE = 4
export const EVENT_EXPIRED = 5
export const EVENT_EVICTED = 6
export const EVENT_EXPIRE = 7
export const EVENT_PERSIST = 8
export const EVENT_INCREMENT = 9
export const EVENT_INCREMENT_FLOAT = 10
export const EVENT_APPEND = 11
export const EVENT_SET_RANGE = 12
export const EVENT_SET_BITS = 13
export const EVENT_RENAME_FROM = 14
export const EVENT_RENAME_TO = 15
export const EVENT_MOVE_FROM = 16
export const EVENT_MOVE_TO = 17
export const EVENT_COPY_TO = 18
export const EVENT_HASH_SET = 19
export const EVENT_HASH_DELETE = 20
export const EVENT_HASH_INCREMENT = 21
export const EVENT_HASH_INCREMENT_FLOAT = 22
export const EVENT_LIST_PUSH_LEFT = 23
export const EVENT_LIST_PUSH_RIGHT = 24
export const EVENT_LIST_POP_LEFT = 25
export const EVENT_LIST_POP_RIGHT = 26
export const EVENT_LIST_INSERT = 27
export const EVENT_LIST_SET = 28
export const EVENT_LIST_REMOVE = 29
export const EVENT_LIST_TRIM = 30
export const EVENT_SORTED_SET_ADD = 31
export const EVENT_SORTED_SET_INCREMENT = 32
export const EVENT_SORTED_SET_REMOVE = 33
export const EVENT_SORTED_SET_REMOVE_BY_RANK = 34
export const EVENT_SORTED_SET_REMOVE_BY_SCORE = 35
export const EVENT_SORTED_SET_REMOVE_BY_LEX = 36
export const EVENT_SORTED_SET_POP_MIN = 37
export const EVENT_SORTED_SET_POP_MAX = 38
export const EVENT_SET_ADD = 39
export const EVENT_SET_REMOVE = 40
export const EVENT_SET_POP = 41
export const EVENT_SORT_STORE = 42
export const EVENT_SET_INTERSECTION = 43
export const EVENT_SET_UNION = 44
export const EVENT_SET_DIFFERENCE = 45
export const EVENT_SORTED_SET_RANGE = 46
export const EVENT_SORTED_SET_INTERSECTION = 47
export const EVENT_SORTED_SET_UNION = 48
export const EVENT_SORTED_SET_DIFFERENCE = 49
/** The key is a prefix, and older entries of all keys with it were removed. */
export const EVENT_INVALIDATED = 127

/** Added to the number of an event whose key did not exist before. */
export const EVENT_NEW_KEY = 0x80

/** By number. A notification is a flag and a name. */
const EVENTS: readonly KeyEvent[] = [
  event('set'),
  event('delete'),
  event('set', '$set'),
  event('set', '$set', 'gexpire'),
  event('delete', 'gdel'),
  event('expire', 'xexpired'),
  event('evict', 'eevicted'),
  event('set', 'gexpire'),
  event('set', 'gpersist'),
  event('set', '$incrby'),
  event('set', '$incrbyfloat'),
  event('set', '$append'),
  event('set', '$setrange'),
  event('set', '$setbit'),
  event('delete', 'grename_from'),
  event('set', 'grename_to'),
  event('delete', 'gmove_from'),
  event('set', 'gmove_to'),
  event('set', 'gcopy_to'),
  event('set', 'hhset'),
  event('set', 'hhdel'),
  event('set', 'hhincrby'),
  event('set', 'hhincrbyfloat'),
  event('set', 'llpush'),
  event('set', 'lrpush'),
  event('set', 'llpop'),
  event('set', 'lrpop'),
  event('set', 'llinsert'),
  event('set', 'llset'),
  event('set', 'llrem'),
  event('set', 'lltrim'),
  event('set', 'zzadd'),
  event('set', 'zzincr'),
  event('set', 'zzrem'),
  event('set', 'zzremrangebyrank'),
  event('set', 'zzremrangebyscore'),
  event('set', 'zzremrangebylex'),
  event('set', 'zzpopmin'),
  event('set', 'zzpopmax'),
  event('set', 'ssadd'),
  event('set', 'ssrem'),
  event('set', 'sspop'),
  event('set', 'lsortstore'),
  event('set', 'ssinterstore'),
  event('set', 'ssunionstore'),
  event('set', 'ssdiffstore'),
  event('set', 'zzrangestore'),
  event('set', 'zzinterstore'),
  event('set', 'zzunionstore'),
  event('set', 'zzdiffstore'),
]
const NEW_KEY_EVENTS: readonly KeyEvent[] = EVENTS.map((known) => ({ ...known, isNew: true }))

/** An event of a later release counts as `EVENT_MERGED`. */
export function keyEvent(number: number): KeyEvent {
  const events = number < EVENT_NEW_KEY ? EVENTS : NEW_KEY_EVENTS
  return events[number & (EVENT_NEW_KEY - 1)] ?? (events[EVENT_MERGED] as KeyEvent)
}

function event(cause: KeyEvent['cause'], ...notifications: readonly string[]): KeyEvent {
  return {
    cause,
    notifications: notifications.map((text) => ({ flag: text.charAt(0), name: text.slice(1) })),
    isNew: false,
  }
}
