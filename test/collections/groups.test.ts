/** What consumer groups cost, and what happens when their stream is full. */
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { GroupCommand, StreamCommand, StringReader, TrimBy } from '../../src/collections/index.ts'
import { Entry, ValueKind } from '../../src/model/entry.ts'
import type { ErrorCode } from '../../src/model/errors.ts'
import { StoredCollection } from './stored.ts'

const test = suite('consumer groups')

function add(stored: StoredCollection): ErrorCode | null {
  return stored.run(StreamCommand.Add, '', String(TrimBy.Length), '0', '0', 'job', 'x'.repeat(100))
}

function read(stored: StoredCollection, count: number): ErrorCode | null {
  return stored.run(GroupCommand.Read, '', 'group', 'consumer', String(count), '0')
}

function entriesOf({ runner }: StoredCollection): number {
  return new StringReader(runner.results.view()).count() / 2
}

/** Reads and acknowledges one entry. */
function consume(stored: StoredCollection): void {
  assert.equal(read(stored, 1), null)
  const id = Buffer.from(new StringReader(stored.runner.results.view()).bytes())
  assert.equal(stored.run(GroupCommand.Acknowledge, 'group', id), null)
  assert.equal(stored.runner.count, 1)
}

function streamOf(entries: number): StoredCollection {
  const stored = new StoredCollection()
  stored.run(GroupCommand.Create, 'group', '', '-1', '1')
  for (let i = 0; i < entries; i++) add(stored)
  return stored
}

/** The items that `run` examines. */
function stepsOf(stored: StoredCollection, run: () => void): number {
  const { items } = stored.runner.collection
  const [seekFirst, next] = [items.seekFirst.bind(items), items.next.bind(items)]
  let steps = 0
  items.seekFirst = (isBefore) => seekFirst(() => ++steps > 0 && isBefore())
  items.next = () => ++steps > 0 && next()
  run()
  Object.assign(items, { seekFirst, next })
  return steps
}

/** The items that are examined to read and acknowledge 500 entries. */
function stepsWith(pending: number): number {
  const stored = streamOf(pending + 500)
  for (let left = pending; left > 0; left -= 100) read(stored, 100)
  stored.copies = 0
  const steps = stepsOf(stored, () => {
    for (let i = 0; i < 500; i++) consume(stored)
  })
  assert.ok(stored.copies <= 1, `${stored.copies} copies`)
  return steps
}

test('an entry takes at most twice as many steps with 50,000 others pending as with 100', () => {
  const [few, many] = [stepsWith(100), stepsWith(50_000)]
  assert.ok(many <= 2 * few, `${many} and ${few} steps`)
})

test('a consumer or a group is deleted in one pass, and other consumers keep their entries', () => {
  const pending = 3000
  const stored = streamOf(pending)
  for (let i = 0; i < pending / 50; i++) stored.run(GroupCommand.Read, '', 'group', `c${i % 3}`, '50', '0')
  const listOf = (...consumer: string[]): Buffer => {
    stored.run(GroupCommand.Pending, 'group', Buffer.alloc(16), Buffer.alloc(16, 0xff), `${pending}`, '0', ...consumer)
    return Buffer.from(stored.runner.results.view())
  }
  const kept = listOf('c1')
  for (const consumer of ['c2', 'c0']) {
    const steps = stepsOf(stored, () => stored.run(GroupCommand.DeleteConsumer, 'group', consumer))
    assert.equal(stored.runner.count, pending / 3)
    assert.ok(steps < pending, `${steps} steps`)
  }
  assert.ok(kept.length > 0 && listOf().equals(kept))
  const steps = stepsOf(stored, () => stored.run(GroupCommand.Destroy, 'group'))
  assert.ok(steps < pending / 3, `${steps} steps`)
})

test('a consumer that polls an empty stream changes it every 50 ms', () => {
  const stored = streamOf(0)
  let changes = 0
  for (let ms = 1000; ms < 1200; ms++) {
    stored.runner.nowMs = ms
    read(stored, 1)
    if (stored.runner.changed) changes++
  }
  assert.equal(changes, 4)
})

test('a stream that may not grow for new entries can still be read', () => {
  const stored = streamOf(2000)
  stored.runner.collection.mayGrow = () => false
  while (add(stored) === null);
  assert.equal(read(stored, 40), null)
  for (let i = 0; i < 100; i++) consume(stored)
})

test('a read delivers as many entries as have space, and a replica delivers the same', () => {
  const [stored, replica] = [streamOf(2000), new StoredCollection()]
  const copy = Buffer.from(stored.value as Buffer)
  stored.runner.collection.mayGrow = () => false
  assert.equal(read(stored, 2000), null)
  const delivered = entriesOf(stored)
  assert.ok(delivered > 0 && delivered < 2000)
  const effect = stored.runner.effect as Buffer
  const entry = new Entry().setValue(copy)
  entry.kind = ValueKind.Stream
  assert.equal(replica.runner.run(effect, 0, effect.length, entry), null)
  assert.ok(stored.value?.equals(copy))
})

test('one command delivers at most 5,000 entries', () => {
  const stored = streamOf(6000)
  for (const expected of [5000, 1000]) {
    read(stored, 1e6)
    assert.equal(entriesOf(stored), expected)
  }
  stored.run(GroupCommand.ReadAgain, '', 'group', 'consumer', '1000000', Buffer.alloc(16))
  assert.equal(entriesOf(stored), 5000)
  stored.run(GroupCommand.ClaimIdle, '', 'group', 'other', '0', '0', Buffer.alloc(16), '1000000')
  assert.equal(stored.runner.count, 5000)
})

test('a read without room for its reply changes nothing', () => {
  const stored = streamOf(2000)
  const before = Buffer.from(stored.value as Buffer)
  stored.runner.mayReturn = () => false
  assert.equal(read(stored, 1), 'MESSAGE_TOO_LARGE')
  assert.ok(stored.value?.equals(before))
})

test.run()
