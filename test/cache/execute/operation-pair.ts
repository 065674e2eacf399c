/**
 * Runs the same operations on a cache of one member and on its model, and compares all results and
 * entries.
 */
import * as assert from 'uvu/assert'
import type { Database } from '../../../src/cache/databases.ts'
import { Flag, Op, type Operation, operationRow } from '../../../src/cache/operation.ts'
import { compareVersions, type Version } from '../../../src/model/version.ts'
import { EPOCH_MS, FakeClock } from '../../support/fake-clock.ts'
import { localCache } from '../../support/local-cache.ts'
import { ask, askTransaction, getOf, type Told } from '../../support/operations.ts'
import { type Expected, OperationModel } from './operation-model.ts'

export const MAX_VALUE_BYTES = 64
export const KEYS = ['a', 'b', 'c'] as const
const ZERO: Version = { ms: 0, counter: 0, writer: '' }
const REFUSED: Expected = {
  error: 'EARLIER_COMMAND_REFUSED',
  existed: false,
  written: false,
  entry: null,
  entryVersion: null,
  length: 0,
  version: 'unsaid',
  changed: [],
}

export class Pair {
  readonly clock = new FakeClock()
  readonly cache: Database
  readonly model = new OperationModel(MAX_VALUE_BYTES)
  /** The largest version so far. */
  last: Version = ZERO

  constructor() {
    const limits = { maxKeyBytes: 64, maxValueBytes: MAX_VALUE_BYTES }
    // Tests create thousands of pairs, and a small store is created much faster.
    this.cache = localCache({ clock: this.clock, limits, maxMemoryBytes: 4 * 1024 * 1024 }).cache
  }

  get nowMs(): number {
    return EPOCH_MS + Math.floor(this.clock.now())
  }

  /** Runs an operation on both, and compares the results and all entries. */
  run(operation: Operation, what: string = ''): Told | null {
    const asked = ask(this.cache, operation)
    assert.is(asked.times, 1, `${what} is answered inside the call`)
    this.compare(this.model.run(operation, this.nowMs), asked.told, asked.error?.code ?? null, what)
    this.compareAll(what)
    return asked.told
  }

  compare(expected: Expected, told: Told | null, code: string | null, what: string): void {
    if (expected.error !== null) {
      assert.is(code, expected.error, what)
      return
    }
    assert.is(code, null, what)
    if (told === null) throw new Error('no outcome')
    const { existed, written, length, entry } = expected
    const { version, ...shown } = told.entry ?? { version: '' }
    assert.equal(
      { existed: told.existed, written: told.written, length: told.length, entry: told.entry === null ? null : shown },
      { existed, written, length, entry },
      what,
    )
    assert.is(told.requirementMet, expected.requirementMet ?? false, what)
    assert.equal([told.count, told.usage, told.token], [0, null, null], what)
    if (expected.version !== 'new' && expected.version !== 'unsaid')
      assert.equal(plainVersion(told), plainVersion(expected.version), what)
    this.#adopt(expected.changed, what)
    if (expected.version === 'new') assert.ok(compareVersions(told, ZERO) > 0, what)
    if (expected.entryVersion === 'new') assert.is(version, told.version, what)
    else if (expected.entryVersion !== null) assert.is(version, textOf(expected.entryVersion), what)
  }

  /** Runs the operations as one transaction. */
  transact(operations: readonly Operation[], what: string = ''): void {
    const asked = askTransaction(this.cache, operations)
    assert.equal([asked.times, asked.state], [1, 'done'], what)
    // A transaction has one time but a version for each write, so versions are compared at the end.
    const told = [...asked.told]
    const expected: [number, Expected][] = []
    for (let i = 0; i < operations.length; i++) {
      const operation = operations[i] as Operation
      const isRefused =
        operationRow(operation.code)?.writes && expected.some(([, { error }]) => error === 'VALUE_TOO_LARGE')
      const one = isRefused ? REFUSED : this.model.run(operation, this.nowMs)
      expected.push([i, one])
      if (operation.code === Op.Require && !one.requirementMet) i += operation.skipCount
    }
    assert.equal(
      told.map(([i, { error, existed, written, length, entry }]) => ({
        i,
        error,
        existed,
        written,
        length,
        value: entry?.value ?? null,
      })),
      expected.map(([i, { error, existed, written, length, entry }]) => ({
        i,
        error,
        existed,
        written,
        length,
        value: entry?.value ?? null,
      })),
      what,
    )
    this.#adopt(new Set(expected.flatMap(([, { changed }]) => changed)), what)
    this.compareAll(what)
  }

  /** Checks that all entries match the model and that no other version has changed. */
  compareAll(what: string): void {
    for (const key of KEYS) {
      const { told } = ask(this.cache, getOf(key, { flags: Flag.NoTouch }))
      const live = this.model.live(key, this.nowMs)
      const wanted = live === null ? null : { value: live.value, kind: live.kind, expiresAtMs: live.expiresAtMs }
      const held = told?.entry
      const { value, kind, expiresAtMs } = held ?? {}
      assert.equal(held ? { value, kind, expiresAtMs } : null, wanted, `${what}: ${key} afterwards`)
      assert.equal(
        plainVersion(told as Told),
        plainVersion(this.model.versionOf(key)),
        `${what}: version of ${key} afterwards`,
      )
    }
  }

  /** Checks that new versions are above all earlier ones, and stores them in the model. */
  #adopt(changed: Iterable<string>, what: string): void {
    const before = this.last
    for (const key of changed) {
      const version = plainVersion(ask(this.cache, getOf(key, { flags: Flag.NoValue })).told as Told)
      assert.ok(compareVersions(version, before) > 0, `${what}: ${textOf(version)} is not above ${textOf(before)}`)
      if (compareVersions(version, this.last) > 0) this.last = version
      const known = this.model.known.get(key)
      if (known !== undefined) known.version = version
    }
  }
}

function plainVersion({ ms, counter, writer }: Version): Version {
  return { ms, counter, writer }
}

function textOf({ ms, counter, writer }: Version): string {
  return `${ms}-${counter}/${writer}`
}
