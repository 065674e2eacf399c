/**
 * A model of operation.ts: a `Map` of plain objects and one function for each operation, based on
 * the comments of the interface only. The model does not predict versions. It tells which keys get
 * a new one, and receives the version afterwards.
 */
import { Condition, ExpiryMode, Flag, Op, type Operation } from '../../../src/cache/operation.ts'
import { NEVER, ValueKind } from '../../../src/model/entry.ts'
import type { ErrorCode } from '../../../src/model/errors.ts'
import type { Version } from '../../../src/model/version.ts'

/** A known key. Values are strings with one character for each byte. */
export interface Known {
  readonly value: string
  readonly kind: ValueKind
  readonly expiresAtMs: number
  readonly tombstone: boolean
  version: Version
}

export interface Expected {
  readonly error: ErrorCode | null
  readonly existed: boolean
  readonly written: boolean
  readonly requirementMet?: boolean
  readonly entry: {
    readonly key: string
    readonly value: string
    readonly kind: ValueKind
    readonly expiresAtMs: number
  } | null
  /** Version of the returned entry: the earlier one of the key, or a new one. */
  readonly entryVersion: Version | 'new' | null
  readonly length: number
  /** Version of the key: the known one, a new one, or undefined by the contract. */
  readonly version: Version | 'new' | 'unsaid'
  /** Keys that were written and need their new version. */
  readonly changed: readonly string[]
}

const UNKNOWN: Version = { ms: 0, counter: 0, writer: '' }
/** Used until the new version is known. */
const NOT_TOLD: Version = { ms: -1, counter: 0, writer: '' }
const INTEGER = /^(0|-?[1-9][0-9]*)$/
const MIN_INTEGER = -(2n ** 63n)
const MAX_INTEGER = 2n ** 63n - 1n

/** The result of a write that had no effect, or the entry to store (`null`: delete). */
type Plan =
  | { readonly error: ErrorCode }
  | { readonly unwritten: true }
  | { readonly store: Omit<Known, 'version' | 'tombstone'> | null; readonly answersNew?: boolean }

export class OperationModel {
  readonly known = new Map<string, Known>()
  /** The versions of watched keys that have had no value since. */
  readonly missing = new Map<string, Version>()
  readonly #maxValueBytes: number

  constructor(maxValueBytes: number) {
    this.#maxValueBytes = maxValueBytes
  }

  live(key: string, nowMs: number): Known | null {
    const known = this.known.get(key)
    if (known === undefined || known.tombstone) return null
    return known.expiresAtMs !== NEVER && known.expiresAtMs <= nowMs ? null : known
  }

  versionOf(key: string): Version {
    return this.known.get(key)?.version ?? UNKNOWN
  }

  /** Until their versions are set, no version matches the changed keys. */
  run(operation: Operation, nowMs: number): Expected {
    const key = text(operation.key, operation.keyStart, operation.keyEnd)
    const live = this.live(key, nowMs)
    const before = this.versionOf(key)
    switch (operation.code) {
      case Op.Get:
        return this.#get(operation, key, live, before)
      case Op.Require:
        return unwritten(live, before, { requirementMet: this.#met(operation, key, live, nowMs) })
      case Op.Rename:
      case Op.Copy:
        return this.#move(operation, key, live, before, nowMs)
    }
    const old = (operation.flags & Flag.WantOld) !== 0 && live !== null ? shown(key, live) : null
    const plan = this.#plan(operation, key, live, nowMs)
    if ('error' in plan) return { ...unwritten(live, before), error: plan.error }
    const answered = { entry: old, entryVersion: old === null ? null : before }
    if ('unwritten' in plan || (plan.store === null && live === null)) return unwritten(live, before, answered)
    const stored = plan.store
    this.#store(key, stored)
    return {
      error: null,
      existed: live !== null,
      written: true,
      ...(plan.answersNew && stored !== null ? { entry: shown(key, stored), entryVersion: 'new' as const } : answered),
      length: stored?.value.length ?? 0,
      version: 'new',
      changed: [key],
    }
  }

  #get({ flags }: Operation, key: string, live: Known | null, before: Version): Expected {
    const said = ((flags & (Flag.NoValue | Flag.NoTouch)) !== 0 && (flags & Flag.Watch) === 0) || live !== null
    const entry = live === null ? null : { ...shown(key, live), ...((flags & Flag.NoValue) !== 0 ? { value: '' } : {}) }
    return {
      ...unwritten(live, before, { entry, entryVersion: entry === null ? null : before }),
      version: said ? before : 'unsaid',
    }
  }

  #plan(operation: Operation, key: string, live: Known | null, nowMs: number): Plan {
    const value = text(operation.value, operation.valueStart, operation.valueEnd)
    const { code } = operation
    if (code === Op.Expire && live === null) return { unwritten: true }
    if (!this.#met(operation, key, live, nowMs)) return { unwritten: true }
    const kept = live?.expiresAtMs ?? NEVER
    switch (code) {
      case Op.Set: {
        const expiresAtMs = expiryOf(operation, live, nowMs)
        return {
          store: isOver(expiresAtMs, nowMs) ? null : { value, kind: operation.kind, expiresAtMs: expiresAtMs ?? NEVER },
        }
      }
      case Op.Delete:
        return { store: null }
      case Op.Expire: {
        const expiresAtMs = expiryOf(operation, live, nowMs)
        if (isOver(expiresAtMs, nowMs)) return { store: null }
        if (expiresAtMs === null && live?.expiresAtMs === NEVER) return { unwritten: true }
        return {
          store: { value: live?.value ?? '', kind: live?.kind ?? ValueKind.String, expiresAtMs: expiresAtMs ?? NEVER },
        }
      }
      case Op.Increment: {
        const stored = live?.value ?? '0'
        if (!isInteger(stored) || !isInteger(value)) return { error: 'NOT_AN_INTEGER' }
        const sum = BigInt(stored) + BigInt(value)
        if (sum < MIN_INTEGER || sum > MAX_INTEGER) return { error: 'OVERFLOW' }
        const keeps =
          operation.expiry === ExpiryMode.None || (kept !== NEVER && (operation.flags & Flag.KeepOldExpiry) !== 0)
        const expiresAtMs = keeps ? kept : (expiryOf(operation, live, nowMs) ?? NEVER)
        return { store: { value: String(sum), kind: ValueKind.Json, expiresAtMs }, answersNew: true }
      }
      case Op.Append:
        return this.#bounded({ value: (live?.value ?? '') + value, kind: ValueKind.String, expiresAtMs: kept })
      case Op.SetRange: {
        if (value === '') return { unwritten: true }
        if (operation.offset > this.#maxValueBytes) return { error: 'VALUE_TOO_LARGE' }
        const padded = (live?.value ?? '').padEnd(operation.offset, '\0')
        const whole = padded.slice(0, operation.offset) + value + padded.slice(operation.offset + value.length)
        return this.#bounded({ value: whole, kind: ValueKind.String, expiresAtMs: kept })
      }
    }
    throw new Error(`the model has no operation ${code}`)
  }

  #bounded(store: Omit<Known, 'version' | 'tombstone'>): Plan {
    return store.value.length > this.#maxValueBytes ? { error: 'VALUE_TOO_LARGE' } : { store }
  }

  #move(operation: Operation, key: string, live: Known | null, before: Version, nowMs: number): Expected {
    const other = text(operation.value, operation.valueStart, operation.valueEnd)
    if (other === key && operation.code === Op.Copy) return { ...unwritten(live, before), error: 'SAME_KEY' }
    if (live === null)
      return { ...unwritten(null, before), error: operation.code === Op.Rename ? 'KEY_NOT_FOUND' : null }
    const free = operation.condition === Condition.Always || this.live(other, nowMs) === null
    if (!free || other === key) return unwritten(live, before)
    const { value, kind, expiresAtMs } = live
    this.#store(other, { value, kind, expiresAtMs })
    const copied = operation.code === Op.Copy
    if (!copied) this.#store(key, null)
    const changed = copied ? [other] : [key, other]
    const after = { length: copied ? value.length : 0, version: copied ? before : ('new' as const) }
    return { error: null, existed: true, written: true, entry: null, entryVersion: null, ...after, changed }
  }

  #met(operation: Operation, key: string, live: Known | null, nowMs: number): boolean {
    const named = (version: Version): boolean =>
      version.ms === operation.ms && version.counter === operation.counter && version.writer === operation.writer
    const oldMs = live === null || live.expiresAtMs === NEVER ? Number.POSITIVE_INFINITY : live.expiresAtMs
    const newMs = expiryOf(operation, live, nowMs) ?? Number.POSITIVE_INFINITY
    switch (operation.condition) {
      case Condition.Always:
        return true
      case Condition.IfAbsent:
        return live === null
      case Condition.IfPresent:
        return live !== null
      case Condition.IfVersion:
        return live !== null && named(live.version)
      case Condition.UnlessVersion:
        return live === null || !named(live.version)
      case Condition.IfPersistent:
        return live !== null && live.expiresAtMs === NEVER
      case Condition.IfVolatile:
        return live !== null && live.expiresAtMs !== NEVER
      case Condition.IfLater:
        return live !== null && newMs > oldMs
      case Condition.IfEarlier:
        return live !== null && newMs < oldMs
      case Condition.IfVolatileAndEarlier:
        return live !== null && live.expiresAtMs !== NEVER && newMs < oldMs
      case Condition.IfUnchanged:
        return live === null ? named(this.missing.get(key) ?? NOT_TOLD) : named(live.version)
    }
    throw new Error(`the model has no condition ${operation.condition}`)
  }

  #store(key: string, stored: Omit<Known, 'version' | 'tombstone'> | null): void {
    if (stored !== null) this.missing.delete(key)
    if (stored !== null) this.known.set(key, { ...stored, tombstone: false, version: NOT_TOLD })
    else
      this.known.set(key, { value: '', kind: ValueKind.String, expiresAtMs: NEVER, tombstone: true, version: NOT_TOLD })
  }
}

/** Returns `null` for no expiry. */
function expiryOf({ expiry, expiryMs }: Operation, live: Known | null, nowMs: number): number | null {
  if (expiry === ExpiryMode.Keep) return live === null || live.expiresAtMs === NEVER ? null : live.expiresAtMs
  if (expiry === ExpiryMode.In) return Math.max(1, Math.ceil(nowMs + expiryMs))
  if (expiry === ExpiryMode.At) return Math.max(1, Math.ceil(expiryMs))
  return null
}

function isOver(expiresAtMs: number | null, nowMs: number): boolean {
  return expiresAtMs !== null && expiresAtMs <= nowMs
}

function unwritten(live: Known | null, before: Version, change: Partial<Expected> = {}): Expected {
  const length = live?.value.length ?? 0
  const said = {
    error: null,
    existed: live !== null,
    written: false,
    entry: null,
    entryVersion: null,
    length,
    version: before,
    changed: [],
  }
  return { ...said, ...change }
}

function shown(
  key: string,
  { value, kind, expiresAtMs }: Omit<Known, 'version' | 'tombstone'>,
): NonNullable<Expected['entry']> {
  return { key, value, kind, expiresAtMs }
}

function isInteger(digits: string): boolean {
  if (!INTEGER.test(digits)) return false
  const number = BigInt(digits)
  return number >= MIN_INTEGER && number <= MAX_INTEGER
}

function text(bytes: Buffer, start: number, end: number): string {
  return bytes.toString('latin1', start, end)
}
