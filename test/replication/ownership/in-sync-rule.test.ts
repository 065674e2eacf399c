/** The in-sync rule: whom a failover waits for. `test/model-check` has longer histories. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Since } from '../../../src/replication/core/messages.ts'
import { judge } from '../../../src/replication/ownership/in-sync-rule.ts'
import { explore } from '../../model-check/store.ts'
import { term } from '../../support/terms.ts'

const test = suite('in-sync rule')

const STAMP = { ms: 2, counter: 0 }
const TERM = term('a', 1)

type Answered = Readonly<Record<string, Since | 'empty'>>

/** `listed` and the awaited members are written as one letter each. `a` was the primary. */
function verdict(listed: string, answered: Answered): string {
  const inSync = { ...STAMP, term: TERM, members: [...listed], voters: 3 }
  const answers = Object.entries(answered).flatMap(([name, since]) => {
    const copy = { term: TERM, position: STAMP, isComplete: true, isRestored: since !== 'running' }
    return since === 'empty' ? [] : { name, term: null, copy, inSync, since }
  })
  const mayReturn = (name: string): boolean => !(name in answered)
  const absent = [...'abc'].filter(mayReturn)
  const { awaited, isWhole, needsTakeover } = judge(answers, {
    absent,
    running: [],
    withVolume: [],
    mayReturn,
    refuses: true,
    hasVolumes: true,
    syncsWrites: false,
  })
  if (needsTakeover) return `takeover for ${awaited.join('')}`
  return awaited.join('') || (isWhole ? 'whole' : 'lost')
}

const CASES: readonly (readonly [string, string, Answered, string])[] = [
  ['a listed replica takes over', 'ab', { b: 'running', c: 'running' }, 'whole'],
  ['an unlisted replica waits', 'a', { b: 'running', c: 'running' }, 'a'],
  ['a replica may have gone on alone after a crash and a stop', 'ab', { a: 'crashed', c: 'left' }, 'b'],
  ['a restarted primary needs no replica', 'ab', { a: 'crashed', c: 'running' }, 'whole'],
  ['crashed replicas wait for the primary', 'abc', { b: 'crashed', c: 'crashed' }, 'a'],
  ['after a power cut, the absent member may have been the last primary', 'abc', { a: 'crashed', b: 'crashed' }, 'c'],
  ['the primary goes on if the volume of a replica is lost', 'abc', { a: 'crashed', b: 'crashed', c: 'empty' }, 'lost'],
  ['a majority that has left waits for the last member', 'ab', { b: 'crashed', c: 'left' }, 'a'],
  ['a pod without a listed copy is not awaited', 'ab', { a: 'left', b: 'left' }, 'whole'],
  ['a new volume rules out no later set', 'ab', { b: 'running', c: 'empty' }, 'a'],
  ['new volumes wait for the old one', 'a', { b: 'empty', c: 'empty' }, 'a'],
  [
    'an operator must act if all have returned without the data',
    'a',
    { a: 'empty', b: 'left', c: 'left' },
    'takeover for a',
  ],
]

for (const [rule, listed, answered, expected] of CASES) test(rule, () => assert.is(verdict(listed, answered), expected))

test('no history of three steps loses a write', () => assert.is(explore(3).counterexample, null))

test.run()
