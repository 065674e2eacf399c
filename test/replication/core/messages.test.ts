/** Encoding and decoding of routing tables, terms, slot sets and slot statuses. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MalformedError } from '../../../src/lib/bytes.ts'
import type { InvalidationRule } from '../../../src/model/invalidation-rule.ts'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { ZERO_STAMP } from '../../../src/model/version.ts'
import type { Term } from '../../../src/placement/index.ts'
import {
  type Copy,
  decodeSlotSet,
  decodeSlotStatus,
  decodeTable,
  decodeTerms,
  encodeSlotSet,
  encodeSlotStatus,
  encodeTable,
  encodeTerms,
  type SlotStatus,
  type SlotStatuses,
} from '../../../src/replication/core/messages.ts'
import { term } from '../fakes.ts'

const test = suite('replication messages')

const malformed = (error: Error): boolean => error instanceof MalformedError

const slotSets = fc
  .uniqueArray(fc.integer({ min: 0, max: SLOT_COUNT - 1 }), { maxLength: 40 })
  .map((slots) => SlotSet.of(slots))

const terms: fc.Arbitrary<Term> = fc.record(
  {
    ms: fc.integer({ min: 0, max: 2 ** 47 }),
    counter: fc.integer({ min: 0, max: 0xffff }),
    name: fc.constantFrom('jackdaw-0', 'jackdaw-1', ''),
    generation: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
    hasQuorum: fc.boolean(),
    history: fc.constant(term('founder', 1).history),
  },
  { noNullPrototype: true },
)

const copies: fc.Arbitrary<Copy> = fc.record(
  {
    term: terms,
    position: fc.constantFrom(ZERO_STAMP, { ms: 7, counter: 3 }, { ms: 2 ** 47, counter: 0xffff }),
    isComplete: fc.boolean(),
    isRestored: fc.boolean(),
  },
  { noNullPrototype: true },
)

const SET = { ms: 8, counter: 1, term: term('a', 4), members: ['a', 'b'], voters: 3 }

const statuses: fc.Arbitrary<SlotStatus> = fc.record(
  {
    term: fc.option(terms),
    copy: fc.option(copies),
    inSync: fc.constantFrom(null, SET),
    since: fc.constantFrom('running', 'crashed', 'left'),
  },
  { noNullPrototype: true },
)

const COPY: Copy = { term: term('a', 4), position: { ms: 9, counter: 1 }, isComplete: true, isRestored: false }
const STATUS: SlotStatus = { term: term('a', 5), copy: COPY, inSync: SET, since: 'running' }

function plain(groups: ReadonlyMap<Term, SlotSet>): unknown {
  return [...groups].map(([of, slots]) => [of, [...slots]])
}

function ruleFor(scope: number | Uint8Array, index: number): InvalidationRule {
  const stamp = { ms: 2 ** 47 - index, counter: index }
  return typeof scope === 'number'
    ? { scope: 'database', ...stamp, database: scope }
    : { scope: 'prefix', ...stamp, prefix: Buffer.from(scope) }
}

test('a routing table survives a round trip', () => {
  const tables = fc.record({
    version: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
    primaryVersion: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
    rules: fc
      .uniqueArray(fc.oneof(fc.integer({ min: 0, max: 15 }), fc.uint8Array({ minLength: 1, maxLength: 256 })))
      .map((scopes) => scopes.map(ruleFor)),
    complete: slotSets,
    primaries: fc.array(fc.tuple(terms, slotSets), { maxLength: 5 }).map((groups) => new Map(groups)),
  })
  fc.assert(
    fc.property(tables, (table) => {
      const back = decodeTable(encodeTable(table))
      assert.is(back.version, table.version)
      assert.is(back.primaryVersion, table.primaryVersion)
      const describe = (rule: InvalidationRule): string =>
        `${rule.scope === 'prefix' ? rule.prefix.toString('hex') : rule.database} ${rule.ms} ${rule.counter}`
      const sorted = (rules: readonly InvalidationRule[]): string[] => rules.map(describe).sort()
      assert.equal(sorted(back.rules), sorted(table.rules))
      assert.ok(back.complete.equals(table.complete))
      assert.equal(plain(back.primaries), plain(table.primaries))
    }),
  )
})

test('a routing table with a separate term for every slot survives a round trip', () => {
  const primaries = new Map(Array.from({ length: SLOT_COUNT }, (_, slot) => [term('me', slot), SlotSet.of([slot])]))
  const back = decodeTable(
    encodeTable({ version: 1, primaryVersion: 2, rules: [], complete: SlotSet.all(), primaries }),
  )
  assert.is(back.primaries.size, SLOT_COUNT)
  assert.is(back.complete.size, SLOT_COUNT)
  assert.equal(plain(back.primaries), plain(primaries))
})

test('terms and slot sets survive a round trip', () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(terms, slotSets), { maxLength: 5 }), slotSets, (groups, slots) => {
      const known = new Map(groups)
      const back = decodeTerms(encodeTerms(known))
      assert.equal(plain(back), plain(known))
      assert.ok(decodeSlotSet(encodeSlotSet(slots)).equals(slots))
    }),
  )
})

test('two equal terms that are different objects keep all their slots', () => {
  const groups = new Map([
    [term('target', 7), SlotSet.of([1, 2])],
    [term('target', 7), SlotSet.of([2, 3])],
  ])
  const read = decodeTerms(encodeTerms(groups))
  assert.equal(
    [...read.values()].flatMap((slots) => [...slots]),
    [1, 2, 3],
  )
})

const countOf = (response: SlotStatuses): number =>
  [...SlotSet.all()].filter((slot) => response.get(slot) !== undefined).length

test('slot statuses survive a round trip, however they are grouped', () => {
  // Few distinct statuses over many slots, as in a real cluster.
  const kinds = fc.array(statuses, { minLength: 1, maxLength: 4 })
  fc.assert(
    fc.property(slotSets, kinds, (slots, few) => {
      const of = (slot: number): SlotStatus => few[slot % few.length] as SlotStatus
      const back = decodeSlotStatus(encodeSlotStatus(slots, of))
      assert.is(countOf(back), slots.size)
      for (const slot of slots) assert.equal(back.get(slot), of(slot))
    }),
  )
})

test('statuses that differ in only one field are not grouped', () => {
  const few: readonly SlotStatus[] = [
    STATUS,
    { ...STATUS, copy: null },
    { ...STATUS, copy: { ...COPY, term: term('b', 4) } },
    { ...STATUS, copy: { ...COPY, position: { ms: 9, counter: 2 } } },
    { ...STATUS, copy: { ...COPY, position: { ms: 10, counter: 1 } } },
    { ...STATUS, copy: { ...COPY, isComplete: false } },
    { ...STATUS, copy: { ...COPY, isRestored: true } },
    { ...STATUS, inSync: null },
    { ...STATUS, since: 'left' as const },
    { ...STATUS, term: null },
    { ...STATUS, term: term('b', 5) },
    { ...STATUS, term: term('a', 6) },
    { ...STATUS, term: term('a', 5, false) },
    { ...STATUS, term: term('a', 5, true, 2) },
    { ...STATUS, term: { ...term('a', 5), counter: 1 } },
  ]
  const slots = SlotSet.of(few.map((_, slot) => slot))
  const back = decodeSlotStatus(encodeSlotStatus(slots, (slot) => few[slot] as SlotStatus))
  for (const [slot, status] of few.entries()) assert.equal(back.get(slot), status)
})

test('slots with equal statuses form one group', () => {
  const body = encodeSlotStatus(SlotSet.all(), () => ({ ...STATUS }))
  assert.ok(body.length < 2200, `${body.length} bytes`)
  assert.is(countOf(decodeSlotStatus(body)), SLOT_COUNT)
})

test('fields that a later version adds are ignored', () => {
  const more = Buffer.of(14 << 3, 1)
  const table = {
    version: 1,
    primaryVersion: 2,
    rules: [],
    complete: SlotSet.of([3]),
    primaries: new Map([[term('a', 1), SlotSet.of([3])]]),
  }
  assert.is(decodeTable(Buffer.concat([encodeTable(table), more])).primaries.size, 1)
  assert.is(decodeSlotSet(Buffer.concat([encodeSlotSet(SlotSet.of([4, 5])), more])).size, 2)
  assert.is(countOf(decodeSlotStatus(Buffer.concat([encodeSlotStatus(SlotSet.of([4]), () => STATUS), more]))), 1)
})

test('a message that is truncated within a field is malformed', () => {
  const slots = SlotSet.of([1, 2, 3])
  const table = encodeTable({
    version: 1,
    primaryVersion: 2,
    rules: [],
    complete: slots,
    primaries: new Map([[term('a', 1), slots]]),
  })
  const cases: readonly (readonly [Buffer, (body: Buffer) => unknown])[] = [
    [table, decodeTable],
    [encodeSlotSet(slots), decodeSlotSet],
    [encodeSlotStatus(slots, () => STATUS), decodeSlotStatus],
  ]
  for (const [encoded, decode] of cases) {
    for (const length of [1, 3, encoded.length - 1])
      assert.throws(() => decode(encoded.subarray(0, length)), malformed, `${length} bytes`)
  }
})

test.run()
