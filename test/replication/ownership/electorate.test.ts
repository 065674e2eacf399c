/** Electorate: which votes are a quorum, also while the voters change. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PROMISE_MS } from '../../../src/replication/options.ts'
import {
  allVoters,
  Electorate,
  quorumUntilMs,
  type Vote,
  type Voters,
} from '../../../src/replication/ownership/electorate.ts'

const test = suite('electorate')

const NONE = Number.NEGATIVE_INFINITY

/** Each letter is the name of a voter. */
function voters(names: string, { stopped = '', fresh = '' } = {}): Voters {
  const byName = [...names].map(
    (name) => [name, { mayRun: !stopped.includes(name), isNew: fresh.includes(name) }] as const,
  )
  return { byName: new Map(byName), isLoaded: true }
}

/** The votes end after 10, 20, 30 ms and so on. */
function votes(names: string, known: Voters = voters('')): Vote[] {
  return [...names].map((name, i) => ({ name, untilMs: 10 * (i + 1), voters: known }))
}

function update(electorate: Electorate, names: string, nowMs: number, held: Vote[] = []): Voters {
  return electorate.update({ mayRun: new Map([...names].map((name) => [name, true])), isLoaded: true }, held, nowMs)
}

test('a quorum lasts as long as more than half of the voters, or all that may run, confirm it', () => {
  assert.is(quorumUntilMs(voters('abcde'), votes('abcd')), 20)
  assert.is(quorumUntilMs(voters('abcd'), votes('ab')), NONE)
  assert.is(quorumUntilMs(voters('abcde', { stopped: 'cde' }), votes('ab')), 10)
  assert.is(quorumUntilMs(voters('abcde', { stopped: 'de' }), votes('ab')), NONE)
  assert.is(quorumUntilMs({ ...voters('a'), isLoaded: false }, votes('a')), NONE)
})

test('new voters count only if all running voters agree', () => {
  assert.is(quorumUntilMs(voters('abc', { fresh: 'b' }), votes('ab')), NONE)
  assert.is(quorumUntilMs(voters('abc', { fresh: 'abc' }), votes('abc')), 10)
})

test('the lists of several members combine to the most demanding one', () => {
  const lists = [voters('abc', { stopped: 'bc', fresh: 'b' }), voters('abcd', { stopped: 'c', fresh: 'd' })]
  assert.equal([...allVoters(lists).byName], [...voters('abcd', { stopped: 'c', fresh: 'bd' }).byName])
})

test('a process is new until the promises of its predecessor have ended', () => {
  const electorate = new Electorate('a', 0)
  assert.equal(update(electorate, 'abc', PROMISE_MS - 1), voters('abc', { fresh: 'a' }))
  assert.equal(update(electorate, 'abc', PROMISE_MS), voters('abc'))
})

test('an added voter is new until most earlier ones have listed it for as long as a promise lasts', () => {
  const electorate = new Electorate('a', NONE)
  const [before, after] = [voters('abc'), voters('abcd', { fresh: 'd' })]
  update(electorate, 'abc', 0)
  update(electorate, 'abcd', 0, [...votes('ad', after), ...votes('b', before)])
  assert.equal(update(electorate, 'abcd', 5000, votes('ab', after)), after)
  assert.equal(update(electorate, 'abcd', 5000 + PROMISE_MS - 1), after)
  assert.equal(update(electorate, 'abcd', 5000 + PROMISE_MS), voters('abcd'))
})

test('a removed voter counts until its promises have ended', () => {
  const electorate = new Electorate('a', NONE)
  update(electorate, 'abc', 0)
  assert.equal(update(electorate, 'ab', 5000), voters('abc', { stopped: 'c' }))
  assert.equal(update(electorate, 'ab', 5000 + PROMISE_MS), voters('ab'))
})

test.run()
