/**
 * Returned entries refer to memory of the store. They must stay valid while the store grows, moves
 * or evicts entries. Operations without enough memory must have no partial effect.
 */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Database } from '../../../src/cache/databases.ts'
import { Condition, ExpiryMode, Flag, Op, Operation } from '../../../src/cache/operation.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { ValueKind } from '../../../src/model/entry.ts'
import { EventCode } from '../../../src/model/key-event.ts'
import type { EvictionPolicy } from '../../../src/store/index.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { localCache } from '../../support/local-cache.ts'
import { ask, askTransaction, deleteOf, getOf, operationOf, setOf, type Told } from '../../support/operations.ts'

const test = suite('operation lending')

const MIB = 1024 * 1024

/** A store of 2 MiB that has reached its limit. */
function full(evictionPolicy: EvictionPolicy): { cache: Database; clock: FakeClock; keys: string[] } {
  const clock = new FakeClock()
  const { cache } = localCache({
    clock,
    maxMemoryBytes: 2 * MIB,
    evictionPolicy,
    limits: { maxKeyBytes: 1024, maxValueBytes: 4 * MIB },
  })
  const keys: string[] = []
  for (let i = 0; i < 4000; i++) {
    const key = `key-${i}`
    if (ask(cache, setOf(key, textFor(key, 1000))).state !== 'done') break
    keys.push(key)
  }
  return { cache, clock, keys }
}

/** A value that repeats its key, so that foreign bytes are detected. */
function textFor(key: string, bytes: number): string {
  return `${key}|`.repeat(Math.ceil(bytes / (key.length + 1))).slice(0, bytes)
}

function held(cache: Database, key: string): Told['entry'] {
  return ask(cache, getOf(key, { flags: Flag.NoTouch })).told?.entry ?? null
}

function fresh(): Database {
  return localCache({ clock: new FakeClock() }).cache
}

test('a SET that returns the old value returns it completely, wherever the new one is stored', () => {
  for (const [oldBytes, newBytes] of [
    [100, 100],
    [100, 10],
    [10, 100],
    [1, 100_000],
    [100_000, 1],
    [100_000, 100_001],
    [0, 50],
    [50, 0],
  ] as const) {
    const cache = fresh()
    ask(cache, setOf('k', textFor('old', oldBytes), { kind: ValueKind.Json }))
    const { told } = ask(cache, setOf('k', textFor('new', newBytes), { flags: Flag.WantOld }))
    assert.is(told?.entry?.value, textFor('old', oldBytes), `${oldBytes} to ${newBytes}`)
    assert.is(told?.entry?.kind, ValueKind.Json)
    assert.is(told?.entry?.key, 'k')
    assert.is(told?.length, newBytes)
    assert.is(held(cache, 'k')?.value, textFor('new', newBytes))
  }
})

test('DELETE and EXPIRE return the complete old value', () => {
  const cache = fresh()
  ask(cache, setOf('k', textFor('old', 300)))
  const kept = ask(
    cache,
    operationOf(Op.Expire, 'k', '', { flags: Flag.WantOld, expiry: ExpiryMode.In, expiryMs: 5000 }),
  ).told
  assert.equal([kept?.entry?.value, kept?.entry?.expiresAtMs, kept?.length], [textFor('old', 300), 0, 300])
  assert.is(held(cache, 'k')?.value, textFor('old', 300))
  const expired = ask(
    cache,
    operationOf(Op.Expire, 'k', '', { flags: Flag.WantOld, expiry: ExpiryMode.In, expiryMs: 0 }),
  ).told
  assert.equal([expired?.entry?.value, expired?.length, expired?.written], [textFor('old', 300), 0, true])
  ask(cache, setOf('k', textFor('old', 300)))
  assert.is(ask(cache, deleteOf('k', { flags: Flag.WantOld })).told?.entry?.value, textFor('old', 300))
})

test('key and value of an operation may refer to the result of an earlier one', () => {
  const cache = fresh()
  ask(cache, setOf('k', textFor('text', 500)))
  let stored: Told | null = null
  cache.execute(getOf('k'), (_error, outcome) => {
    const entry = outcome?.entry
    if (!entry) throw new Error('no entry')
    // The value overwrites the memory that it is read from.
    const again = new Operation()
      .reset(Op.Set)
      .setKey(entry.key, entry.keyStart, entry.keyEnd)
      .setValue(entry.value, entry.valueStart, entry.valueEnd)
    stored = ask(cache, again).told
  })
  assert.is((stored as Told | null)?.length, 500)
  assert.is(held(cache, 'k')?.value, textFor('text', 500))
  for (const code of [Op.Append, Op.SetRange]) {
    cache.execute(getOf('k'), (_error, outcome) => {
      const entry = outcome?.entry
      if (!entry) throw new Error('no entry')
      const operation = new Operation().reset(code).setKey(entry.key, entry.keyStart, entry.keyEnd)
      operation.offset = 500
      ask(cache, operation.setValue(entry.value, entry.valueStart, entry.valueStart + 500))
    })
    assert.is(held(cache, 'k')?.value, textFor('text', 500) + textFor('text', 500))
    if (code === Op.Append) ask(cache, setOf('k', textFor('text', 500)))
  }
})

test('APPEND extends a value through all sizes and returns its length', () => {
  const cache = fresh()
  let wanted = ''
  for (let i = 0; i < 300; i++) {
    const piece = textFor(`piece-${i}`, (i * 7) % 311)
    wanted += piece
    assert.is(ask(cache, operationOf(Op.Append, 'k', piece)).told?.length, wanted.length)
    ask(cache, setOf(`other-${i % 10}`, textFor(`other-${i}`, (i * 13) % 400)))
  }
  assert.is(held(cache, 'k')?.value, wanted)
})

test('an increment returns its own result and version', () => {
  const cache = fresh()
  ask(cache, setOf('k', '9', { expiry: ExpiryMode.In, expiryMs: 5000 }))
  for (const [code, amount, sum] of [
    [Op.Increment, '91', '100'],
    [Op.IncrementFloat, '0.5', '100.5'],
    [Op.IncrementFloat, '1e300', `1${'0'.repeat(300)}`],
  ] as const) {
    const { told } = ask(cache, operationOf(code, 'k', amount))
    assert.is(told?.entry?.value.length, sum.length)
    if (sum.length < 10) assert.is(told?.entry?.value, sum)
    assert.is(told?.length, sum.length)
    assert.is(told?.entry?.version, told?.version)
    assert.equal(held(cache, 'k'), told?.entry)
    assert.is(told?.entry?.kind, ValueKind.Json)
  }
})

test('RENAME to a longer, a shorter or an expiring value leaves exactly the moved value', () => {
  for (const bytes of [0, 10, 5000]) {
    const cache = fresh()
    ask(cache, setOf('from', textFor('from', 700), { kind: ValueKind.Json, expiry: ExpiryMode.In, expiryMs: 9000 }))
    ask(cache, setOf('to', textFor('to', bytes), { expiry: ExpiryMode.In, expiryMs: 50 }))
    const before = held(cache, 'from')
    assert.is(ask(cache, operationOf(Op.Rename, 'from', 'to')).told?.written, true)
    assert.is(held(cache, 'from'), null)
    const { value, kind, expiresAtMs } = held(cache, 'to') ?? {}
    assert.equal([value, kind, expiresAtMs], [before?.value, before?.kind, before?.expiresAtMs])
  }
})

test('COPY and RENAME of a key to itself change nothing', () => {
  const cache = fresh()
  ask(cache, setOf('k', textFor('k', 500)))
  const before = held(cache, 'k')
  for (const condition of [Condition.Always, Condition.IfAbsent]) {
    assert.is(ask(cache, operationOf(Op.Copy, 'k', 'k', { condition })).state, 'SAME_KEY')
    assert.is(ask(cache, operationOf(Op.Rename, 'k', 'k', { condition })).told?.written, false)
  }
  assert.equal(held(cache, 'k'), before)
})

test('all operations work while every write evicts entries', () => {
  const { cache, clock } = full('allkeys-lru')
  const random = new SeededRandom(7)
  const wanted = new Map<string, string>()
  const name = (): string => `{t}${Math.floor(random.next() * 30)}`
  let done = 0
  for (let i = 0; i < 6000; i++) {
    const [key, other] = [name(), name()]
    const piece = textFor(`p${i}`, Math.floor(random.next() * 3000))
    clock.advance(1)
    const now = held(cache, key)?.value
    // Missing entries were evicted. Existing ones must be correct.
    if (now !== undefined) assert.is(now, wanted.get(key), `${key} at ${i}`)
    const draw = random.next()
    if (draw < 0.3) {
      const { told } = ask(cache, setOf(key, piece, { flags: Flag.WantOld }))
      assert.is(told?.entry?.value, now)
      wanted.set(key, piece)
    } else if (draw < 0.5) {
      const whole = ((now ?? '') + piece).slice(0, 8000)
      ask(cache, operationOf(Op.Append, key, whole.slice((now ?? '').length)))
      wanted.set(key, whole)
    } else if (draw < 0.65) {
      const { told, error } = ask(cache, operationOf(Op.Rename, key, other))
      if (now === undefined) assert.is(error?.code, 'KEY_NOT_FOUND')
      else if (key !== other) {
        assert.is(told?.written, true)
        assert.is(held(cache, key), null, 'moved away')
        wanted.set(other, now)
      }
    } else if (draw < 0.8) {
      const { told } = ask(cache, operationOf(Op.Copy, key, other))
      if (now !== undefined && told?.written) wanted.set(other, now)
    } else if (draw < 0.9) {
      const { told } = ask(cache, deleteOf(key, { flags: Flag.WantOld }))
      assert.is(told?.entry?.value, now)
      assert.is(held(cache, key), null)
    } else {
      ask(cache, operationOf(Op.Expire, key, '', { expiry: ExpiryMode.In, expiryMs: 100_000 }))
      assert.is(held(cache, key)?.value, now)
    }
    done++
    // Other entries are written, so that memory stays full.
    if (i % 3 === 0) ask(cache, setOf(`filler-${i}`, textFor(`filler-${i}`, 4000)))
  }
  assert.is(done, 6000)
})

for (const evictionPolicy of ['noeviction', 'volatile-lru'] as const) {
  test(`with ${evictionPolicy}, a write without enough memory changes nothing`, () => {
    const { cache, keys } = full(evictionPolicy)
    assert.ok(keys.length > 500 && keys.length < 4000)
    const [first, second] = keys as [string, string]
    const before = keys.map((key) => held(cache, key))
    const large = 'x'.repeat(3 * MIB)
    const writes: readonly (readonly [string, Operation])[] = [
      ['set', setOf('new', large)],
      ['set over', setOf(first, large, { flags: Flag.WantOld, expiry: ExpiryMode.Keep })],
      ['append', operationOf(Op.Append, first, large)],
      ['set-range', operationOf(Op.SetRange, first, 'x', { offset: 3 * MIB })],
      ['small set', setOf('another', textFor('another', 2000))],
      ['copy', operationOf(Op.Copy, first, 'copied')],
      ['rename', operationOf(Op.Rename, first, 'renamed')],
      ['increment', operationOf(Op.Increment, 'n'.repeat(1000), '1')],
    ]
    for (const [what, write] of writes) {
      const { error, told } = ask(cache, write)
      assert.is(error?.code, 'OUT_OF_MEMORY', what)
      assert.is(told, null)
      const { told: told2, state } = askTransaction(cache, [write])
      assert.is(state, 'done')
      const outcome = told2.get(0)
      assert.equal([outcome?.error, outcome?.written, outcome?.entry], ['OUT_OF_MEMORY', false, null], what)
      for (const [i, key] of keys.entries()) assert.equal(held(cache, key), before[i], `${key} after ${what}`)
      for (const key of ['new', 'another', 'copied', 'renamed'])
        assert.is(held(cache, key), null, `${key} after ${what}`)
    }
    assert.is(ask(cache, setOf(second, 'shorter')).state, 'done', 'a smaller value still fits')
  })

  test(`with ${evictionPolicy}, all entries of a full store can be deleted`, () => {
    const { cache, keys } = full(evictionPolicy)
    for (const key of keys) {
      assert.is(ask(cache, deleteOf(key)).state, 'done', key)
      assert.is(held(cache, key), null)
    }
  })
}

test('DESCRIBE returns the size and the idle time of an entry, and does not change the idle time', () => {
  const clock = new FakeClock()
  const { cache } = localCache({ clock })
  ask(cache, setOf('k', textFor('k', 1000)))
  clock.advance(120_000)
  const described = (): Told | null => ask(cache, operationOf(Op.Describe, 'k')).told
  const first = described()
  // Includes its share of the indexes, which is large for the first entry of a slot.
  assert.ok(
    first?.usage && first.usage.memoryBytes > 1000 && first.usage.memoryBytes < 8000,
    `${first?.usage?.memoryBytes} bytes`,
  )
  assert.equal([first?.existed, first?.written, first?.entry, first?.usage?.frequency], [true, false, null, null])
  assert.ok(
    (first?.usage?.idleMs ?? 0) > 100_000 && (first?.usage?.idleMs ?? 0) <= 121_000,
    `${first?.usage?.idleMs} ms`,
  )
  clock.advance(60_000)
  assert.ok((described()?.usage?.idleMs ?? 0) > 160_000)
  ask(cache, getOf('k', { flags: Flag.NoTouch }))
  assert.ok((described()?.usage?.idleMs ?? 0) > 160_000)
  ask(cache, getOf('k'))
  assert.ok((described()?.usage?.idleMs ?? 99_999) < 2000, `${described()?.usage?.idleMs} ms`)
  const { told } = ask(cache, operationOf(Op.Describe, 'none'))
  assert.equal([told?.existed, told?.length, told?.usage], [false, 0, null])
})

test('reset clears all fields of an operation', () => {
  const used = setOf('k', 'v', {
    flags: 7,
    condition: Condition.IfVersion,
    expiry: ExpiryMode.In,
    expiryMs: 5,
    kind: ValueKind.Json,
    offset: 9,
    skipCount: 8,
    comparedBytes: 7,
    refreshMs: 6,
    event: EventCode.SortStore,
    ms: 1,
    counter: 2,
    writer: 'w',
  })
  assert.equal({ ...used.reset(Op.Append) }, { ...new Operation(), code: Op.Append })
})

test('a copy of an operation is equal and owns its bytes', () => {
  const bytes = Buffer.from('..key..value..')
  const operation = setOf('', '', {
    flags: 7,
    condition: Condition.IfVersion,
    expiry: ExpiryMode.In,
    expiryMs: 5,
    kind: ValueKind.Json,
    offset: 9,
    skipCount: 8,
    comparedBytes: 7,
    refreshMs: 6,
    event: EventCode.SortStore,
    ms: 1,
    counter: 2,
    writer: 'w',
  })
  operation.setKey(bytes, 2, 5).setValue(bytes, 7, 12)
  const copy = operation.copy()
  bytes.fill(0)
  assert.equal(
    { ...copy },
    {
      ...operation,
      ...{ key: Buffer.from('key'), keyStart: 0, keyEnd: 3, value: Buffer.from('value'), valueStart: 0, valueEnd: 5 },
    },
  )
})

test.run()
