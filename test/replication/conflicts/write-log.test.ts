/** The write log: which keys it returns, and when it no longer knows them. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WriteLog } from '../../../src/replication/conflicts/write-log.ts'
import { WRITE_LOG_CHUNK_BYTES } from '../../../src/replication/options.ts'

const test = suite('write log')

const [SLOT, OTHER] = [7, 8]

function add(log: WriteLog, key: string, ms: number, counter: number = 0, slot: number = SLOT): void {
  log.add(Buffer.from(`<${key}>`, 'latin1'), 1, 1 + key.length, slot, { ms, counter })
}

function since(log: WriteLog, ms: number, counter: number = 0): string[] | 'all' {
  const keys = log.keysSince(new Map([[SLOT, { ms, counter }]])).get(SLOT) ?? []
  return keys === 'all' ? keys : [...keys]
}

function fillChunks(log: WriteLog, chunks: number, ms: number): void {
  for (let i = 0; i < (chunks * WRITE_LOG_CHUNK_BYTES) / 1000; i++) add(log, 'k'.repeat(1000), ms, 0, OTHER)
}

test('each key of the slot from a stamp on is returned once', () => {
  const log = new WriteLog(() => WRITE_LOG_CHUNK_BYTES)
  for (const [counter, key] of ['before', 'at', '\xff\0', '', 'at'].entries()) add(log, key, 10, counter)
  add(log, 'of another slot', 11, 0, OTHER)
  assert.equal(since(log, 10, 1), ['at', '\xff\0', ''])
  assert.equal([since(log, 11), log.writtenStampMs(SLOT), log.writtenStampMs(0)], [[], 10, 0])
})

test('the whole slot counts as written if the log has lost a key that is asked for', () => {
  const log = new WriteLog(() => 3 * WRITE_LOG_CHUNK_BYTES)
  add(log, 'old', 10)
  fillChunks(log, 2, 15)
  assert.equal(since(log, 10), ['old'])
  fillChunks(log, 1, 15)
  add(log, 'new', 20)
  assert.equal([since(log, 10), since(log, 11)], ['all', ['new']])
})

test('`trim` frees only chunks without later writes', () => {
  const log = new WriteLog(() => Number.POSITIVE_INFINITY)
  add(log, 'old', 10)
  fillChunks(log, 2, 15)
  log.trim(15)
  assert.equal(since(log, 10), ['old'])
  log.trim(16)
  assert.is(since(log, 10), 'all')
})

test('a slot that was added as a whole counts until its stamp', () => {
  const log = new WriteLog(() => WRITE_LOG_CHUNK_BYTES)
  log.addSlot(SLOT, { ms: 10, counter: 0 })
  assert.equal([since(log, 10), since(log, 11), log.writtenStampMs(SLOT)], ['all', [], 10])
})

test('withheld keys enter the log when they are released, with their own bytes and stamps', () => {
  const log = new WriteLog(() => WRITE_LOG_CHUNK_BYTES)
  const [key, stamp] = [Buffer.from('held'), { ms: 10, counter: 0 }]
  const release = log.withhold(() => log.add(key, 0, key.length, SLOT, stamp))
  key.fill(0)
  stamp.ms = 99
  assert.equal([since(log, 0), log.writtenStampMs(SLOT)], [[], 0])
  release()
  assert.equal([since(log, 10), since(log, 11)], [['held'], []])
})

test('a write that throws does not withhold later ones', () => {
  const log = new WriteLog(() => WRITE_LOG_CHUNK_BYTES)
  assert.throws(() => log.withhold(() => JSON.parse('')), /JSON/)
  add(log, 'later', 10)
  assert.equal(since(log, 0), ['later'])
})

function partitioned(): WriteLog {
  const log = new WriteLog(() => 4 * WRITE_LOG_CHUNK_BYTES)
  log.setCalm(false)
  return log
}

for (const [kind, write] of Object.entries<(log: WriteLog, key: string, ms: number) => unknown>({
  plain: add,
  confirmed: (log, key, ms) => log.withhold(() => add(log, key, ms))(),
})) {
  test(`during a partition, ${kind} writes of the same keys do not fill the log`, () => {
    const log = partitioned()
    const keys = Array.from({ length: 1000 }, (_, i) => `${i}`.padEnd(60))
    add(log, 'once', 1)
    for (let ms = 1; ms <= 50; ms++) for (const key of keys) write(log, key, ms)
    assert.equal([since(log, 1), since(log, 50), since(log, 51)], [['once', ...keys], keys, []])
  })
}

test('a key counts with its latest acknowledged write, in any order of acknowledgements', () => {
  const log = partitioned()
  const [first, second] = [1, 2, 3].map((counter) => log.withhold(() => add(log, 'key', 10, counter)))
  assert.equal(since(log, 0), [])
  second?.()
  first?.()
  assert.equal([since(log, 10, 2), since(log, 10, 3)], [['key'], []])
})

test('a log that overflows during a partition still has the latest write of a hot key', () => {
  const log = partitioned()
  for (let ms = 1; ms < 1000; ms++) {
    add(log, 'hot', ms)
    add(log, `${ms}`.padEnd(2000), ms, 0, OTHER)
    assert.equal(since(log, ms), ['hot'])
  }
  assert.is(since(log, 1), 'all')
})

test.run()
