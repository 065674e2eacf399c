/** The verdict of the console for each state of a cluster. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { shownCopy } from '../../../src/observability/overview/overview.ts'
import type { ShownMember, ShownState, SlotGroup, Verdict } from '../../../src/observability/overview/overview-types.ts'
import { type VerdictInput, verdictOf } from '../../../src/observability/overview/verdict.ts'

const test = suite('monitoring: verdict')

function member(name: string, state: ShownState = 'ready'): ShownMember {
  const figures = { keys: 1000, requests: 0, cpu: 0, bytes: 0, maxBytes: 0, lagMs: 0, protectedShare: 0, volume: null }
  return { name, state, role: null, downMs: null, zone: '', version: '', slots: 8192, ...figures }
}

function group(primary: string | null, slots: number, ...replicas: readonly string[]): SlotGroup {
  return { primary, replicas, slots }
}

const BOTH = [group('a', 8192, 'b'), group('b', 8192, 'a')]

function verdict(input: Partial<VerdictInput>): Verdict {
  return verdictOf({
    members: [member('a'), member('b')],
    absent: [],
    slots: BOTH,
    copies: [],
    replicas: 1,
    isSharded: true,
    stalled: [],
    awaited: [],
    refusedWrites: [],
    overloaded: [],
    nodeRisks: [],
    waitingPods: [],
    ...input,
  })
}

function summary(input: Partial<VerdictInput>): readonly unknown[] {
  const { level, title, update } = verdict(input)
  return [level, title, update.mayStart, update.title]
}

function store(primary: Partial<ShownMember> = {}, replica: Partial<ShownMember> = {}): Partial<VerdictInput> {
  const members: ShownMember[] = [
    { ...member('a'), role: 'primary', ...primary },
    { ...member('b'), role: 'replica', ...replica },
    { ...member('c'), role: 'replica' },
  ]
  return { members, replicas: 2, isSharded: false }
}

const headline = (input: Partial<VerdictInput>): string => summary(input).slice(0, 2).join(': ')

test('a rolling update may start only if every slot has a replica and every member is ready', () => {
  assert.equal(summary({}), ['ok', 'Every key is served and has a replica.', true, 'May start now'])
  assert.equal(summary({ members: [member('a'), member('b', 'copying')] }), [
    'warn',
    'b is not ready yet.',
    false,
    'Wait',
  ])
  const bare = [group('a', 8128, 'b'), group('a', 64), group('b', 8192, 'a')]
  const copy = { from: 'a', to: 'b', slots: 100, done: 36, forMs: 10_000, leftMs: 17_777 }
  assert.equal(summary({ slots: bare, copies: [copy] }), [
    'warn',
    'Every key is served, but 64 slots have no replica yet.',
    false,
    'Wait about 18 s',
  ])
  assert.equal(summary({ members: [member('a'), member('b', 'down')] }), [
    'warn',
    'Every key is served, but b is down.',
    false,
    'Do not start',
  ])
})

test('an expected member that is not running is named, counted and awaited, unless something is worse', () => {
  const absent = ['c']
  const two = { ...store(), members: store().members?.slice(0, 2) ?? [] }
  for (const input of [{}, two, { members: [member('a')] }, { slots: [group('a', 16_384)] }])
    assert.equal(summary({ ...input, absent }), ['warn', 'c is not running.', false, 'Wait'])
  assert.equal(verdict({ absent }).checks[2], { level: 'warn', text: '2 of 3 members ready' })
  assert.is(summary({ absent, members: [member('a'), member('b', 'down')] })[3], 'Do not start')
  const unserved = summary({ absent, slots: [group('a', 8192, 'b'), group(null, 8192)] })
  assert.equal(unserved, ['bad', '50 % of the keys are not served.', false, 'Do not start'])
})

test('a wait has a duration only if a quarter of every copy is done', () => {
  const titleAfter = (...done: number[]): unknown => {
    const copies = done.map((each) => shownCopy('a', { to: 'b', slots: 100, done: each, forMs: 10_000 }))
    return summary({ slots: [group('a', 16_384)], copies }).at(-1)
  }
  assert.equal([titleAfter(25, 50), titleAfter(24, 50), titleAfter(1)], ['Wait about 30 s', 'Wait', 'Wait'])
})

test('slots without a primary are worse than everything else', () => {
  const slots = [group('a', 12_288, 'b'), group(null, 4096)]
  assert.equal(summary({ slots, members: [member('a'), member('b', 'down')] }).slice(0, 2), [
    'bad',
    '25 % of the keys are not served.',
  ])
  assert.equal(summary({ slots: [group(null, 16_384)] }).slice(0, 2), ['warn', 'The cache is starting.'])
})

test('the number of keys at risk is that of the member with the most keys without a replica', () => {
  // The 1,000 keys of a member are in about 941 of its slots.
  const slots = [group('a', 470), group('a', 7722, 'b'), group('b', 200), group('b', 7992, 'a')]
  const { text } = verdict({
    members: [member('a'), member('b')],
    slots,
    replicas: 1,
  })
  assert.match(text, 'about 500 keys will be lost')
})

test('a member that is silent or stopping is not described as one that starts', () => {
  const silent = verdict({
    members: [member('a'), member('b', 'unknown')],
    slots: BOTH,
    replicas: 1,
  })
  assert.equal([silent.title, silent.update.title], ['b does not respond.', 'Do not start'])
  assert.not.match(silent.text, 'Every key is served')
  assert.equal(summary({ members: [member('a'), member('b', 'leaving')] }), ['warn', 'b is stopping.', false, 'Wait'])
  const restarted = { ...member('b', 'unknown'), slots: 0 }
  assert.is(headline({ members: [member('a'), restarted] }), 'warn: b is not ready yet.')
})

test('with replicas=0, no verdict claims a replica', () => {
  for (const state of ['ready', 'copying', 'leaving', 'unknown', 'down'] as const) {
    const { title, text } = verdict({
      members: [member('a'), member('b', state)],
      slots: [group('a', 16_384)],
      replicas: 0,
    })
    assert.not.match(title + text, 'has a replica', state)
  }
})

test('without replicas, a rolling update needs a second member that takes the keys', () => {
  const alone = summary({ members: [member('a')], slots: [group('a', 16_384)] })
  assert.equal(alone, ['ok', 'Every key is served.', false, 'Causes downtime'])
  assert.equal(summary({ slots: [group('a', 8192), group('b', 8192)], replicas: 0 }), [
    'ok',
    'Every key is served.',
    true,
    'May start now',
  ])
})

test('a member that gets no data through is named, also after it is taken for dead', () => {
  for (const state of ['ready', 'unknown', 'down'] as const) {
    const members = [member('a'), member('b', state)]
    assert.equal(summary({ members, stalled: ['b'] }), ['bad', 'No data gets through to b.', false, 'Do not start'])
  }
})

test('slots that wait for absent members are not taken for an ordinary start', () => {
  const slots = [{ primary: null, replicas: [], slots: 16384 }]
  assert.equal(summary({ slots, awaited: ['b', 'c'] }), [
    'bad',
    '100 % of the keys wait for b and c.',
    false,
    'Do not start',
  ])
})

test('a nearly full member beside an empty one is a warning, unless no database is sharded', () => {
  const filled = (...all: number[]) => all.map((bytes, i) => ({ ...member(`m${i}`), bytes, maxBytes: 100 }))
  assert.equal(summary({ members: filled(90, 90, 5) }).slice(0, 3), [
    'warn',
    'Every key is served, but memory use is uneven.',
    true,
  ])
  for (const input of [
    { members: filled(90, 70) },
    { members: filled(40, 1) },
    { ...store({ bytes: 90, maxBytes: 100 }, { bytes: 0, maxBytes: 100 }) },
  ])
    assert.is(summary(input)[0], 'ok')
})

test('a store is healthy only with a primary and two replicas in sync', () => {
  assert.equal(summary(store()), ['ok', 'a is the primary, with 2 replicas in sync.', true, 'May start now'])
  assert.equal(summary(store({}, { role: 'none' })), [
    'warn',
    'a is the primary, with 1 replica in sync.',
    false,
    'Do not start',
  ])
  assert.is(headline(store({}, { role: 'out_of_sync' })), 'warn: a is the primary, but b is not in sync yet.')
  assert.is(headline(store({ state: 'unknown' })), 'bad: a is the primary, but it does not respond.')
  assert.is(headline(store({ role: 'none' })), 'bad: No member is the primary.')
})

test('protected memory and volumes get a warning from 80 %, also at a replica', () => {
  const volume = (usedShare: number, isFailing = false) => ({ volume: { usedShare, isFailing } })
  assert.match(headline(store({ protectedShare: 0.79, ...volume(0.79) })), /^ok/)
  assert.is(headline(store({}, { protectedShare: 0.8 })), 'warn: The usable memory of b is 80 % full.')
  assert.is(
    headline(store({ protectedShare: 0.9 }, { protectedShare: 0.999 })),
    'bad: The usable memory of b is 100 % full.',
  )
  assert.is(headline(store({}, volume(0.8))), 'warn: The volume of b is 80 % full.')
  assert.is(headline(store({}, volume(0.1, true))), 'warn: Changes are not reaching the volume of b.')
  assert.is(summary(store({}, volume(0.1, true)))[3], 'Do not start')
})

test('refused writes are the headline, unless all keys wait for an absent member', () => {
  const down = store({ protectedShare: 0.9 }, { state: 'down', role: 'none' })
  assert.is(headline(down), 'warn: a is the primary, but b is down.')
  assert.is(headline({ ...down, refusedWrites: ['memory'] }), 'bad: Writes are refused: the memory is full.')
  assert.is(
    headline({ ...store({ role: 'none' }), awaited: ['a'], refusedWrites: ['members'] }),
    'bad: All keys wait for a.',
  )
})

test('overloaded members are named, and an update waits for them', () => {
  assert.equal(summary({ overloaded: ['a'] }).slice(2), [false, 'Wait'])
  assert.is(summary({ ...store({}, { state: 'down' }), overloaded: ['a'] })[3], 'Do not start')
  assert.is(headline({ overloaded: ['a', 'b'] }), 'warn: a and b are overloaded.')
  assert.is(headline({ overloaded: ['a'] }), 'warn: a is overloaded.')
})

test('a wait that only an operator can end has its own headline', () => {
  const waiting = { ...store({ role: 'none' }), awaited: ['a'], needsTakeover: true }
  assert.is(headline(waiting), 'bad: The store waits for a takeover.')
})

test('a loss of keys is the headline, unless keys are not served now', () => {
  const lost = 'Keys were lost at 00:00:01 UTC.'
  const members = [member('a'), member('b', 'down')]
  assert.is(headline({ lostMs: 1000, members, slots: [group('a', 16_384)] }), `bad: ${lost}`)
  assert.equal(summary({ lostMs: 1000 }), ['warn', lost, true, 'May start now'])
  assert.match(headline({ lostMs: 1000, members, slots: [group('a', 8192), group(null, 8192)] }), 'not served')
  assert.match(headline({ lostMs: 1000, ...store() }), 'Keys may have been lost')
})

test.run()
