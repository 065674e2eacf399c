/** Each condition of the in-sync rule, in a case that only this condition decides. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Term } from '../../../src/placement/index.ts'
import type { Since } from '../../../src/replication/core/messages.ts'
import { CURRENT_ON_DISK_MS as RECENT_MS } from '../../../src/replication/options.ts'
import { type Answer, type Attendance, judge } from '../../../src/replication/ownership/in-sync-rule.ts'
import { forked, term, transferred } from '../../support/terms.ts'

const test = suite('conditions of the in-sync rule')

const SET_MS = 100_000
const OF_A = term('a', 1)

/** A complete copy: how its process ended, how far it is behind the set, and its term. */
type Volume = Since | 'new' | readonly [since: Since, behindMs: number, term?: Term]

interface Facts extends Partial<Attendance> {
  readonly term?: Term
  readonly voters?: number
}

function attendance(facts: Facts): Attendance {
  const { absent = [] } = facts
  const store = { refuses: true, hasVolumes: true, syncsWrites: false }
  return { absent, running: [], withVolume: [], mayReturn: (name) => absent.includes(name), ...store, ...facts }
}

/** By default, a store with volumes whose members have all answered. Names have one letter. */
function verdict(listed: string, volumes: Readonly<Record<string, Volume>>, facts: Facts = {}): string {
  const inSync = { ms: SET_MS, counter: 0, term: facts.term ?? OF_A, members: [...listed], voters: facts.voters ?? 3 }
  const answers = Object.entries(volumes).flatMap(([name, volume]): Answer[] => {
    if (volume === 'new') return []
    const [since, behindMs, of = inSync.term] = typeof volume === 'string' ? [volume, 0] : volume
    const position = { ms: SET_MS - behindMs, counter: 0 }
    const copy = { term: of, position, isComplete: true, isRestored: since !== 'running' }
    return [{ name, term: null, copy, inSync, since }]
  })
  const { awaited, isWhole, needsTakeover } = judge(answers, attendance(facts))
  return needsTakeover ? 'takeover' : awaited.join('') || (isWhole ? 'whole' : 'lost')
}

const CACHE = { refuses: false }
const OLD: Volume = ['crashed', RECENT_MS + 1]

test('a store follows the set with the higher term, and a cache the one with the later history', () => {
  const answers = [OF_A, term('b', 5, false)].map((of): Answer => {
    const inSync = { ms: SET_MS, counter: 0, term: of, members: [of.name], voters: 3 }
    return { name: of.name, term: null, copy: null, inSync, since: 'running' }
  })
  assert.equal(judge(answers, attendance({})).set?.members, ['a'])
  assert.equal(judge(answers, attendance(CACHE)).set?.members, ['b'])
})

test('without a set, volumes wait for all absent members, a store for the running ones, and a cache for none', () => {
  const facts = { absent: ['a', 'b'], running: ['b'], hasVolumes: false }
  assert.is(verdict('', {}, { ...facts, hasVolumes: true }), 'ab')
  assert.is(verdict('', {}, facts), 'b')
  assert.is(verdict('', {}, { ...facts, ...CACHE }), 'lost')
})

test('a restored replica counts, except after a crash in a store, or if writes are synced', () => {
  assert.is(verdict('ab', { b: 'crashed', c: 'running' }, { absent: ['a'], ...CACHE }), 'whole')
  assert.is(verdict('ab', { b: 'crashed', c: 'running' }, { absent: ['a'] }), 'a')
  assert.is(verdict('abc', { a: 'running', b: 'left' }, { absent: ['c'] }), 'whole')
  assert.is(verdict('abc', { a: 'running', b: 'left' }, { absent: ['c'], syncsWrites: true }), 'c')
  assert.is(verdict('ab', { b: 'running', c: 'running' }, { absent: ['a'], syncsWrites: true }), 'whole')
})

test('with volumes, half of the voters must answer, and in a store that has grown most members', () => {
  const alone = (facts: Facts): string => verdict('a', { a: 'running' }, facts)
  assert.is(alone({ absent: ['b', 'c'] }), 'bc')
  assert.is(alone({ absent: ['b', 'c'], hasVolumes: false }), 'whole')
  assert.is(alone({ absent: ['b'], voters: 2 }), 'whole')
  assert.is(alone({ absent: ['b'], voters: 1 }), 'b')
  assert.is(alone({ absent: ['b'], voters: 1, ...CACHE }), 'whole')
})

test('a cache that has stopped waits for all members, unless a majority has crashed', () => {
  const facts = { absent: ['c'], ...CACHE }
  assert.is(verdict('ab', { a: 'left', b: 'left' }, facts), 'c')
  assert.is(verdict('ab', { a: 'running', b: 'left' }, facts), 'whole')
  assert.is(verdict('ab', { a: 'crashed', b: 'crashed' }, facts), 'whole')
  assert.is(verdict('ab', { a: 'crashed', b: 'crashed' }, { ...facts, absent: ['c', 'd'] }), 'cd')
})

test('a store in which no member runs rules out a lone writer only if most voters have crashed', () => {
  const volumes = { a: 'crashed', b: 'left', d: 'crashed' } as const
  const among = (voters: number): string => verdict('abc', volumes, { absent: ['c'], voters })
  assert.equal([3, 4].map(among), ['whole', 'c'])
})

test('only a store with volumes waits for a takeover', () => {
  const volumes = { a: 'new', b: 'left', c: 'left' } as const
  assert.is(verdict('ab', volumes), 'takeover')
  assert.is(verdict('ab', volumes, CACHE), 'lost')
  assert.is(verdict('ab', volumes, { hasVolumes: false }), 'lost')
})

test('a new volume may have been that of the last primary, if another member of the set has left', () => {
  assert.is(verdict('abc', { a: 'crashed', b: 'left', c: 'new' }), 'takeover')
  assert.is(verdict('abc', { a: 'crashed', b: 'left', c: OLD }, { voters: 5 }), 'lost')
})

test('a power cut explains a small lag of the latest primary, and no larger one', () => {
  assert.is(verdict('a', { a: ['crashed', RECENT_MS], b: 'crashed' }), 'lost')
  assert.is(verdict('a', { a: OLD, b: 'crashed' }), 'takeover')
  assert.is(verdict('ab', { a: OLD, b: ['left', 1, transferred(OF_A, 'b', SET_MS - 1)], c: OLD }), 'lost')
})

test('if the primary has not recorded its term, a recent copy of a crashed member is enough', () => {
  const beside = (a: Volume): string =>
    verdict('ab', { a, b: ['crashed', RECENT_MS + 1, OF_A] }, { term: transferred(OF_A, 'b', SET_MS) })
  assert.is(beside(['crashed', 1]), 'lost')
  assert.is(beside(['left', 1]), 'takeover')
  assert.is(beside(OLD), 'takeover')
})

test('the volume of the primary may look new only in the first seconds of a store that does not sync', () => {
  const first = term('a', SET_MS - RECENT_MS)
  const beside = (b: Volume, facts: Facts): string => verdict('ab', { a: 'new', b }, facts)
  assert.is(beside('crashed', { term: first }), 'lost')
  assert.is(beside('crashed', { term: first, syncsWrites: true }), 'takeover')
  assert.is(beside('crashed', { term: forked(first, OF_A, 0) }), 'takeover')
  assert.is(beside(['crashed', -1], { term: first }), 'takeover')
  assert.is(beside(['crashed', 1], { term: term('a', first.ms - 1) }), 'takeover')
})

test('the time without a primary before a failover does not count as lag', () => {
  const forkMs = SET_MS / 2
  const withLag = (beforeMs: number, afterMs: number): string => {
    const failover = forked(term('b', SET_MS - afterMs), OF_A, forkMs)
    return verdict('b', { b: ['crashed', SET_MS - forkMs + beforeMs, OF_A] }, { term: failover })
  }
  assert.is(withLag(RECENT_MS, RECENT_MS), 'lost')
  assert.is(withLag(RECENT_MS + 1, 0), 'takeover')
  assert.is(withLag(0, RECENT_MS + 1), 'takeover')
})

test.run()
