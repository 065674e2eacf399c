/**
 * Checks the contract of operation.ts and cache.ts on a cache of one member. Every operation runs
 * on every state of a key, with every condition, expiry and flag, and in random sequences. The
 * results are compared with a simple model.
 */
import '../../support/few-slots.ts'
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Condition, ExpiryMode, Flag, Op, type Operation } from '../../../src/cache/operation.ts'
import { ValueKind } from '../../../src/model/entry.ts'
import { EPOCH_MS } from '../../support/fake-clock.ts'
import { type Change, deleteOf, getOf, operationOf, setOf, type Told } from '../../support/operations.ts'
import { rounds } from '../../support/rounds.ts'
import { KEYS, MAX_VALUE_BYTES, Pair } from './operation-pair.ts'

const test = suite('operation contract')

/** Functions that create the state of a key. The operation runs 5,000 ms later. */
const STATES: Readonly<Record<string, (pair: Pair, key: string) => void>> = {
  absent: () => {},
  'a string': (pair, key) => pair.run(setOf(key, 'text')),
  'a number': (pair, key) => pair.run(setOf(key, '41')),
  'an empty string': (pair, key) => pair.run(setOf(key, '')),
  'a string that expires': (pair, key) => pair.run(setOf(key, '7', { expiry: ExpiryMode.In, expiryMs: 15_000 })),
  'a JSON value': (pair, key) => pair.run(setOf(key, '{"n":1}', { kind: ValueKind.Json })),
  'a JSON number that expires': (pair, key) =>
    pair.run(setOf(key, '12', { kind: ValueKind.Json, expiry: ExpiryMode.In, expiryMs: 15_000 })),
  expired: (pair, key) => pair.run(setOf(key, '5', { expiry: ExpiryMode.In, expiryMs: 5000 })),
  'a tombstone': (pair, key) => {
    pair.run(setOf(key, '5'))
    pair.run(deleteOf(key))
  },
  'the largest number': (pair, key) => pair.run(setOf(key, '9223372036854775807')),
  'a value at its limit': (pair, key) => pair.run(setOf(key, 'x'.repeat(MAX_VALUE_BYTES))),
}

const PLAIN_CONDITIONS: Readonly<Record<string, Condition>> = {
  always: Condition.Always,
  'if absent': Condition.IfAbsent,
  'if present': Condition.IfPresent,
  'if the version is': Condition.IfVersion,
  'unless the version is': Condition.UnlessVersion,
}
const EXPIRE_CONDITIONS: Readonly<Record<string, Condition>> = {
  ...PLAIN_CONDITIONS,
  'if lasting': Condition.IfPersistent,
  'if expiring': Condition.IfVolatile,
  'if later': Condition.IfLater,
  'if earlier': Condition.IfEarlier,
  'if expiring and earlier': Condition.IfVolatileAndEarlier,
}
const EXPIRIES: readonly (readonly [what: string, expiry: ExpiryMode, expiryMs: number])[] = [
  ['without an expiry', ExpiryMode.None, 0],
  ['keeping its expiry', ExpiryMode.Keep, 0],
  ['for 9.5 s', ExpiryMode.In, 9500],
  ['for a part of a millisecond', ExpiryMode.In, 0.25],
  ['for a minute', ExpiryMode.In, 60_000],
  // The remaining time of the states that expire.
  ['for the time it has', ExpiryMode.In, 10_000],
  ['until a moment to come', ExpiryMode.At, EPOCH_MS + 5001],
  ['until a part of a millisecond to come', ExpiryMode.At, EPOCH_MS + 6000.5],
  ['until now', ExpiryMode.At, EPOCH_MS + 5000],
  ['until a moment gone by', ExpiryMode.At, 1],
]

/**
 * Runs each operation on a key in each state, while the second key is in the state `there`.
 * Conditions with a version use the key's own version and another one.
 */
function matrix(
  what: string,
  conditions: Readonly<Record<string, Condition>>,
  make: (change: Change) => Iterable<readonly [string, Operation]>,
  there: string = 'absent',
): void {
  for (const state of Object.keys(STATES)) {
    test(`${what} on a key in the state "${state}" follows its contract under every condition`, () => {
      for (const [name, condition] of Object.entries(conditions)) {
        const versions =
          condition === Condition.IfVersion || condition === Condition.UnlessVersion
            ? ['its own', 'another', 'none']
            : ['none']
        for (const version of versions) {
          for (const [detail, operation] of make({ condition })) {
            const pair = new Pair()
            STATES[state]?.(pair, 'a')
            STATES[there]?.(pair, 'b')
            pair.clock.advance(5000)
            const own = pair.model.versionOf('a')
            if (version === 'its own') operation.setVersion(own.ms, own.counter, own.writer)
            else if (version === 'another') operation.setVersion(own.ms, own.counter + 1, own.writer)
            pair.run(operation, `${what} ${detail} ${name} (version: ${version})`)
          }
        }
      }
    })
  }
}

matrix('get', { always: Condition.Always }, function* () {
  for (const flags of [0, Flag.NoValue, Flag.NoTouch, Flag.NoValue | Flag.NoTouch])
    yield [`flags ${flags}`, getOf('a', { flags })]
})

matrix('set', PLAIN_CONDITIONS, function* (change) {
  for (const [what, expiry, expiryMs] of EXPIRIES) {
    for (const kind of [ValueKind.String, ValueKind.Json] as const) {
      for (const flags of [0, Flag.WantOld])
        yield [`${what}, flags ${flags}`, setOf('a', '8', { ...change, expiry, expiryMs, kind, flags })]
    }
  }
})

matrix('delete', PLAIN_CONDITIONS, function* (change) {
  for (const flags of [0, Flag.WantOld]) yield [`flags ${flags}`, deleteOf('a', { ...change, flags })]
})

matrix('expire', EXPIRE_CONDITIONS, function* (change) {
  for (const [what, expiry, expiryMs] of [
    ...EXPIRIES,
    ['in no time', ExpiryMode.In, 0] as const,
    ['before now', ExpiryMode.In, -1000] as const,
    ['in 1970', ExpiryMode.In, -EPOCH_MS - 5000] as const,
    ['before 1970', ExpiryMode.At, -1] as const,
    ['at the dawn of 1970', ExpiryMode.At, 0] as const,
  ]) {
    for (const flags of [0, Flag.WantOld])
      yield [`${what}, flags ${flags}`, operationOf(Op.Expire, 'a', '', { ...change, expiry, expiryMs, flags })]
  }
})

matrix('increment', PLAIN_CONDITIONS, function* (change) {
  for (const amount of [
    '1',
    '0',
    '-41',
    '9223372036854775807',
    '-9223372036854775808',
    '9223372036854775808',
    '1.5',
    '',
    'x',
  ])
    yield [`by ${amount}`, operationOf(Op.Increment, 'a', amount, change)]
})

matrix('append', PLAIN_CONDITIONS, function* (change) {
  for (const value of ['more', '', 'y'.repeat(MAX_VALUE_BYTES)])
    yield [`of ${value}`, operationOf(Op.Append, 'a', value, change)]
})

matrix('set-range', PLAIN_CONDITIONS, function* (change) {
  for (const offset of [0, 2, 4, 9, MAX_VALUE_BYTES - 2, MAX_VALUE_BYTES, 2 ** 31, 2 ** 32, 2 ** 32 + 1]) {
    for (const value of ['RA', ''])
      yield [`of ${value} at ${offset}`, operationOf(Op.SetRange, 'a', value, { ...change, offset })]
  }
})

for (const [name, code] of [
  ['rename', Op.Rename],
  ['copy', Op.Copy],
] as const) {
  for (const there of ['absent', 'a JSON number that expires', 'expired', 'a tombstone', 'a value at its limit']) {
    const conditions = { always: Condition.Always, 'if absent': Condition.IfAbsent }
    const onto = function* (change: Change): Generator<readonly [string, Operation]> {
      yield ['to another', operationOf(code, 'a', 'b', change)]
      yield ['to itself', operationOf(code, 'a', 'a', change)]
    }
    matrix(`${name} to ${there}`, conditions, onto, there)
  }
}

matrix('require', { 'if absent': Condition.IfAbsent }, function* (change) {
  yield ['', operationOf(Op.Require, 'a', '', change)]
})

for (const state of Object.keys(STATES)) {
  test(`REQUIRE with an unchanged key in the state "${state}" holds until the key is written or expires`, () => {
    const demand = (pair: Pair): Operation => {
      const { existed, ms, counter, writer } = pair.run(getOf('a', { flags: Flag.NoValue | Flag.Watch })) as Told
      if (!existed) pair.model.missing.set('a', { ms, counter, writer })
      return operationOf(Op.Require, 'a', '', {
        condition: Condition.IfUnchanged,
        ms,
        counter,
        writer,
      })
    }
    const met = (pair: Pair, operation: Operation, what: string): boolean =>
      pair.run(operation, what)?.requirementMet ?? false
    const fresh = (): Pair => {
      const pair = new Pair()
      STATES[state]?.(pair, 'a')
      pair.clock.advance(4999)
      return pair
    }
    const unchanged = fresh()
    assert.is(met(unchanged, demand(unchanged), 'unchanged'), true)
    const others = fresh()
    const asked = demand(others)
    others.run(setOf('b', 'v'))
    assert.is(met(others, asked, 'another key written'), true)
    for (const write of [setOf('a', 'v'), setOf('a', 'text'), operationOf(Op.Append, 'a', '')]) {
      const pair = fresh()
      const operation = demand(pair)
      pair.run(write)
      assert.is(met(pair, operation, 'written'), false)
    }
    const gone = fresh()
    const was = demand(gone)
    gone.run(setOf('a', 'for a moment'))
    gone.run(deleteOf('a'))
    assert.is(met(gone, was, 'written and deleted'), false)
    const aged = fresh()
    const before = demand(aged)
    aged.clock.advance(20_000)
    assert.is(met(aged, before, 'later'), !state.includes('expire'))
  })
}

interface Step {
  readonly operation: Operation
  /** The key whose version a condition uses, or none. */
  readonly named: (typeof KEYS)[number] | null
  readonly advanceMs: number
}

const CONDITIONS = [Condition.Always, Condition.Always, Condition.Always, ...Object.values(EXPIRE_CONDITIONS)]
const FLAGS = new Map<Op, number>([
  [Op.Get, Flag.NoValue | Flag.NoTouch],
  [Op.Set, Flag.WantOld],
  [Op.Delete, Flag.WantOld],
  [Op.Expire, Flag.WantOld],
  [Op.Increment, Flag.KeepOldExpiry],
])

/**
 * Conditions about the expiry are only for EXPIRE. Of the others, the model supports only IF_ABSENT
 * for renames and copies.
 */
function conditionFor(code: Op, condition: Condition): Condition {
  if (code === Op.Rename || code === Op.Copy)
    return condition === Condition.IfAbsent ? Condition.IfAbsent : Condition.Always
  return code === Op.Expire || condition < Condition.IfPersistent ? condition : Condition.Always
}

const steps: fc.Arbitrary<Step> = fc
  .record({
    code: fc.constantFrom(
      Op.Get,
      Op.Set,
      Op.Set,
      Op.Delete,
      Op.Expire,
      Op.Increment,
      Op.Append,
      Op.SetRange,
      Op.Rename,
      Op.Copy,
    ),
    key: fc.constantFrom(...KEYS),
    other: fc.constantFrom(...KEYS),
    value: fc.oneof(
      fc.constantFrom('', '1', '-7', '9223372036854775807', 'x'.repeat(40)),
      fc.string({ maxLength: 12, unit: 'grapheme-ascii' }),
    ),
    flags: fc.constantFrom(
      0,
      Flag.WantOld,
      Flag.NoValue,
      Flag.NoTouch,
      Flag.NoValue | Flag.NoTouch,
      Flag.KeepOldExpiry,
    ),
    condition: fc.constantFrom(...CONDITIONS),
    expiry: fc.constantFrom<ExpiryMode>(ExpiryMode.None, ExpiryMode.Keep, ExpiryMode.In, ExpiryMode.At),
    expiryMs: fc.oneof(fc.integer({ min: 1, max: 3000 }), fc.double({ min: 0.01, max: 50, noNaN: true })),
    kind: fc.constantFrom<ValueKind>(ValueKind.String, ValueKind.Json),
    offset: fc.nat(70),
    named: fc.option(fc.constantFrom(...KEYS)),
    advanceMs: fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 1500 })),
  })
  .map(({ code, key, other, value, flags, condition, expiry, expiryMs, kind, offset, named, advanceMs }) => {
    const moves = code === Op.Rename || code === Op.Copy
    const change = {
      flags: flags & (FLAGS.get(code) ?? 0),
      condition: conditionFor(code, condition),
      expiry,
      expiryMs: expiry === ExpiryMode.At ? EPOCH_MS + expiryMs : expiryMs,
      kind,
      offset,
    }
    return { operation: operationOf(code, key, moves ? other : value, change), named, advanceMs }
  })

function nameVersion(pair: Pair, { operation, named }: Step): Operation {
  const { ms, counter, writer } = named === null ? { ms: 1, counter: 2, writer: 'other' } : pair.model.versionOf(named)
  return operation.copy().setVersion(ms, counter, writer)
}

test('random operations match the model, and each write has a larger version', () => {
  fc.assert(
    fc.property(fc.array(steps, { minLength: 1, maxLength: 30 }), (list) => {
      const pair = new Pair()
      for (const step of list) {
        pair.clock.advance(step.advanceMs)
        pair.run(nameVersion(pair, step))
      }
    }),
    { numRuns: rounds(40, 400) },
  )
})

test('random transactions match the model, including conditions and skipped operations', () => {
  const demands = fc.record({
    skipCount: fc.nat(3),
    condition: fc.constantFrom(Condition.IfAbsent, Condition.IfUnchanged),
  })
  const parts = fc.oneof({ weight: 4, arbitrary: steps }, { weight: 1, arbitrary: fc.tuple(steps, demands) })
  fc.assert(
    fc.property(
      fc.array(fc.array(parts, { minLength: 1, maxLength: 8 }), { minLength: 1, maxLength: 6 }),
      (transactions) => {
        const pair = new Pair()
        for (const transaction of transactions) {
          pair.clock.advance(300)
          const list = transaction.map((part) => {
            if (!Array.isArray(part)) return nameVersion(pair, part)
            const [step, { skipCount, condition }] = part
            const demand = operationOf(Op.Require, step.operation.key, '', { condition, skipCount })
            return nameVersion(pair, { ...step, operation: demand })
          })
          pair.transact(list)
        }
      },
    ),
    { numRuns: rounds(30, 300) },
  )
})

test.run()
