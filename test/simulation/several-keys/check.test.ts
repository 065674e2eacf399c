/** The checker accepts what one server can do, and what a fault may do, and nothing else. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { check, type DeadEnd, type History } from './check.ts'
import { type NamedRequest, report } from './report.ts'
import type { Command, Reply } from './server-model.ts'

const test = suite('simulation: checker for several keys')

/** `text` has commands with `; ` between them. */
function request(fromMs: number, toMs: number, text: string, ...replies: Reply[]): NamedRequest {
  const commands = text.split('; ').map((line) => line.split(' ') as unknown as Command)
  return { name: 'client', fromMs, toMs, commands, replies }
}

function interrupted(base: NamedRequest, evictable: string[] = []): NamedRequest {
  return { ...base, replies: base.replies?.length === 0 ? null : base.replies, interruption: { evictable } }
}

const FIRST = request(0, 1, 'MSET a old b old; RPUSH p x; RPUSH p y', 'OK', 1, 2)

function history(requests: readonly NamedRequest[], final: string, ...replies: Reply[]): History<NamedRequest> {
  return { requests: [FIRST, ...requests], final: request(9000, 9001, final, ...replies) }
}

function holds(...given: Parameters<typeof history>): boolean {
  const result = check(history(...given))
  assert.is.not(result, 'undecided')
  return result === null
}

/** Returns the final values of `a` and `b` that the checker accepts. */
function endings(...requests: NamedRequest[]): string[] {
  const values = ['old', 'new', 'other', null]
  const pairs = values.flatMap((a) => values.map((b) => [a, b]))
  return pairs.filter((pair) => holds(requests, 'MGET a b', pair)).map(([a, b]) => `${a} ${b}`)
}

test('concurrent writes end in either order, but not mixed', () => {
  const first = request(10, 20, 'MSET a new b new', 'OK')
  assert.equal(endings(first, request(15, 25, 'MSET a other b other', 'OK')), ['new new', 'other other'])
  assert.equal(endings(first, request(21, 25, 'MSET a other b other', 'OK')), ['other other'])
})

test('a read sees all of a concurrent write or none of it', () => {
  const sees = (a: string, b: string): boolean =>
    holds([request(10, 20, 'MSET a new b new', 'OK'), request(11, 19, 'MGET a b', [a, b])], 'GET a', 'new')
  assert.equal([sees('old', 'old'), sees('new', 'new'), sees('new', 'old')], [true, true, false])
})

test('a read of several keys does not see the later of two single writes without the earlier', () => {
  const writes = [request(10, 11, 'SET a new', 'OK'), request(12, 13, 'SET b new', 'OK')]
  const sees = (a: string, b: string): boolean =>
    holds([...writes, request(9, 14, 'GET a; GET b', a, b)], 'GET a', 'new')
  assert.equal([sees('new', 'old'), sees('old', 'new')], [true, false])
})

test('a read does not go back behind an earlier read', () => {
  const write = request(10, 50, 'SET a new', 'OK')
  assert.ok(holds([write, request(11, 12, 'GET a', 'old'), request(13, 14, 'GET a', 'new')], 'GET a', 'new'))
  assert.not.ok(holds([write, request(11, 12, 'GET a', 'new'), request(13, 14, 'GET a', 'old')], 'GET a', 'new'))
})

test('only one of two transactions that watch the same value succeeds', () => {
  const watched = (value: string): NamedRequest => request(10, 20, `UNCHANGED a old; SET a ${value}`, 'OK', 'OK')
  assert.equal(endings(watched('new')), ['new old'])
  assert.equal(endings(watched('new'), watched('other')), [])
})

test('the replies of conditional commands, moves, streams and scripts count', () => {
  for (const [text, right, wrong] of [
    ['MSETNX a new c new', 0, 1],
    ['EXISTS a b c', 2, 3],
    ['RENAME c a', '-ERR no such key', 'OK'],
    ['LMOVE p q LEFT RIGHT', 'x', 'y'],
    ['XREAD STREAMS s t 0 0', null, [['s', ['x']]]],
    ['EVAL shift 2 a b new', 'old', 'new'],
    ['EVAL take 0 p q n 32', ['x', 32], ['x', 64]],
  ] as const) {
    const gets = (reply: Reply): boolean => holds([request(10, 11, text, reply)], 'GET c', null)
    assert.equal([gets(right), gets(wrong)], [true, false], text)
  }
})

test('concurrent transactions add to two streams in the same order', () => {
  const adds = ['u', 'v'].map((value) => request(10, 20, `XADD s * f ${value}; XADD t * f ${value}`, 'ID', 'ID'))
  const ends = (s: string, t: string): boolean =>
    holds(adds, 'XREAD STREAMS s 0; XREAD STREAMS t 0', [['s', [...s]]], [['t', [...t]]])
  assert.equal([ends('uv', 'uv'), ends('vu', 'vu'), ends('uv', 'vu')], [true, true, false])
})

test('a write with an unknown outcome ends whole or absent', () => {
  assert.equal(endings(interrupted(request(10, 20, 'MSET a new b new'))), ['old old', 'new new'])
  assert.equal(endings(interrupted(request(10, 20, 'SET a new; SET b new'))), ['old old', 'new new'])
  assert.equal(endings(interrupted(request(10, 20, 'RENAME a b'))), ['old old', 'null old'])
})

test('an interrupted write that was acknowledged ends whole, and is whole at its reply', () => {
  const write = interrupted(request(10, 20, 'MSET a new b new', 'OK'))
  assert.equal(endings(write, request(11, 12, 'MGET a b', ['new', 'old'])), ['new new'])
  assert.equal(endings(write, request(21, 22, 'MGET a b', ['new', 'old'])), [])
})

test('a half that a reader has seen must be completed', () => {
  const write = interrupted(request(10, 20, 'MSET a new b new'))
  assert.equal(endings(write, request(100, 101, 'MGET a b', ['new', 'old'])), ['new new'])
})

test('only the evictable keys of an interrupted request may miss', () => {
  const write = interrupted(request(10, 20, 'MSET a new b new'), ['b'])
  assert.equal(endings(write), ['old old', 'old null', 'new new', 'new null'])
  assert.not.ok(holds([write], 'LRANGE p 0 -1', []))
  assert.equal(endings(request(2, 3, 'GET b', null), write), [])
})

test('a late completion yields to a newer acknowledged write', () => {
  const write = interrupted(request(10, 20, 'MSET a new b new'))
  const newer = request(100, 101, 'SET b other GET', 'old')
  assert.equal(endings(write, newer), ['old other', 'new other'])
  assert.equal(endings(write, { ...newer, fromMs: 15 }), ['old other', 'new new', 'new other'])
})

test('no part of an interrupted transaction runs twice or not at all', () => {
  const write = interrupted(request(10, 20, 'INCRBY n 32; LPOP p'))
  const ends = (n: string | null, ...items: string[]): boolean => holds([write], 'GET n; LRANGE p 0 -1', n, items)
  assert.equal([ends(null, 'x', 'y'), ends('32', 'y')], [true, true])
  assert.equal([ends('64', 'y'), ends('32'), ends('32', 'x', 'y'), ends(null, 'y')], [false, false, false, false])
})

test('an interrupted move neither loses nor doubles its item, and keeps a newer push', () => {
  const requests = [interrupted(request(10, 20, 'LMOVE p q LEFT RIGHT')), request(100, 101, 'RPUSH q z', 1)]
  const ends = (p: string, q: string): boolean => holds(requests, 'LRANGE p 0 -1; LRANGE q 0 -1', [...p], [...q])
  assert.equal([ends('xy', 'z'), ends('y', 'zx')], [true, true])
  assert.equal([ends('y', 'z'), ends('xy', 'zx'), ends('y', 'x')], [false, false, false])
})

test('an item that an interrupted move takes is not popped by another client too', () => {
  const requests = [interrupted(request(10, 20, 'LMOVE p q LEFT RIGHT')), request(100, 101, 'LPOP p', 'x')]
  const ends = (p: string, q: string): boolean => holds(requests, 'LRANGE p 0 -1; LRANGE q 0 -1', [...p], [...q])
  assert.equal([ends('', 'y'), ends('', 'x')], [true, false])
})

test('a history with too many orders is undecided', () => {
  const pushes = Array.from({ length: 12 }, (_, i) => interrupted(request(10, 20, `RPUSH q ${i}`)))
  assert.is(check(history(pushes, 'GET a', 'never')), 'undecided')
})

test('a report has the requests that matter, and what one server would have replied', () => {
  const write = request(10, 20, 'MSET a new b new', 'OK')
  const harmless = request(2, 3, 'GET a', 'old')
  const broken = history([harmless, write, request(11, 19, 'MGET a b', ['new', 'old'])], 'GET a', 'new')
  assert.fixture(
    report(broken, check(broken) as DeadEnd<NamedRequest>),
    `no order of these requests explains their replies (times in ms):
    #1  0.00 to 1.00 client: MSET a old b old; RPUSH p x; RPUSH p y -> ["OK",1,2]
    #2  10.00 to 20.00 client: MSET a new b new -> ["OK"]
  > #3  11.00 to 19.00 client: MGET a b -> [["new","old"]]
    #4  9000.00 to 9001.00 client: GET a -> ["new"]
  the longest order is #1 #2
  after it, #3 would get [["new","new"]]`,
  )
})

test.run()
