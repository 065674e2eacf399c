/** Local replicas: entries of a stream, and when a copy is in sync. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CommandRunner, HashCommand, putString, stringBytes } from '../../src/collections/index.ts'
import { Delta } from '../../src/model/delta.ts'
import { Entry } from '../../src/model/entry.ts'
import { ValueKind } from '../../src/model/item.ts'
import { sameTerm } from '../../src/placement/index.ts'
import { ReplicaState } from '../../src/replication/stream/sender.ts'
import { freeDiscardedBuffers, isFreed } from '../support/freed-buffers.ts'
import { entry, term } from './fakes.ts'
import { EARLIER, KEY, LATER, Scene, SLOT } from './replica-scene.ts'

const test = suite('local replicas')

test('writes to one key in one message are applied in order', () => {
  const scene = new Scene().streamed(EARLIER, 'before')
  const sender = scene.of(EARLIER.name)
  for (const [i, length] of [3, 2000, 1, 4, 2].entries())
    sender.writeEntry(entry(KEY, String(i).repeat(length), EARLIER.ms + 10 + i, 0, EARLIER.name))
  for (let i = 0; i < 40; i++)
    sender.writeEntry(entry(`{${KEY}}${i % 20}`, String(i), EARLIER.ms + 100 + i, 0, EARLIER.name))
  scene.pass(10)
  const found = new Entry()
  const stored = (key: string): string => {
    assert.ok(scene.store.peek(Buffer.from(key), 0, key.length, found))
    return found.valueBytes().toString()
  }
  assert.is(stored(KEY), '44')
  for (let i = 0; i < 20; i++) assert.is(stored(`{${KEY}}${i}`), String(20 + i))
  assert.is(scene.store.slotEntries(SLOT), 21)
})

test('the copy of another history is emptied, and a late entry of its primary is not stored', () => {
  const scene = new Scene().streamed(EARLIER, 'v').compared(EARLIER, true)
  scene.of(EARLIER.name).writeEntry(entry(`{${KEY}}early`, 'v', LATER.ms + 5, 0, EARLIER.name))
  scene.pass(10).streamed(LATER, 'w')
  scene.of(EARLIER.name).writeEntry(entry(`{${KEY}}late`, 'v', LATER.ms + 6, 0, EARLIER.name))
  assert.equal([scene.pass(10).store.slotEntries(SLOT), scene.table.isCopyComplete(SLOT)], [1, false])
  assert.equal([scene.localReplicas.replacedEntriesTotal, scene.localReplicas.differedTotal], [2, 0])
})

test('a copy that equals that of a new primary is in sync at once', () => {
  const scene = new Scene().streamed(EARLIER, 'v')
  const checks = [{ slot: SLOT, digest: scene.store.slotDigest(SLOT) }]
  scene.of(LATER.name).write((frames) => frames.follow(LATER, checks, false))
  assert.ok(scene.pass(10).table.isInSync(SLOT) && scene.hasCopy)
})

test('a copy that may take its slot back follows no other primary', () => {
  const scene = new Scene().streamed(EARLIER, 'v').compared(EARLIER, true)
  scene.isClaimed = true
  const copy = scene.streamed(LATER, 'w').streams.copyOf(SLOT)
  const found = new Entry()
  assert.ok(scene.store.peek(Buffer.from(KEY), 0, KEY.length, found))
  assert.equal([copy?.term, copy?.isComplete, String(found.valueBytes())], [EARLIER, true, 'v'])
})

test('a snapshot of a former primary is ignored', () => {
  const scene = new Scene().streamed(EARLIER, 'v').streamed(LATER, 'w')
  scene.copied(EARLIER, [entry(`{${KEY}}deleted`, 'v', 140)])
  assert.is(scene.store.slotEntries(SLOT), 1)
  scene.copied(LATER, [entry(KEY, 'w', 201), entry(`{${KEY}}copied`, 'v', 141)])
  assert.is(scene.store.slotEntries(SLOT), 2)
})

test('a copy takes what its primary sends, even if the version is earlier', () => {
  const scene = new Scene().streamed(EARLIER, 'later')
  scene.of(EARLIER.name).writeEntry(entry(KEY, 'new', EARLIER.ms - 50, 0, EARLIER.name))
  const found = new Entry()
  assert.ok(scene.pass(10).store.peek(Buffer.from(KEY), 0, KEY.length, found))
  assert.is(found.valueBytes().toString(), 'new')
})

test('a copy that differs from its primary is not in sync until a snapshot was applied', () => {
  const scene = new Scene().streamed(EARLIER, 'v').compared(EARLIER, true)
  assert.ok(scene.table.isInSync(SLOT))
  scene.compared(EARLIER, false)
  assert.not(scene.table.isInSync(SLOT))
  assert.is(scene.localReplicas.differedTotal, 1)
  scene.filled(EARLIER, true)
  assert.ok(scene.table.isInSync(SLOT))
})

test('a snapshot replaces a copy that has differed, and only an equal digest puts the copy in sync', () => {
  const scene = new Scene().streamed(EARLIER, 'removed').compared(EARLIER, true).compared(EARLIER, false)
  scene.copied(EARLIER, [entry(`{${KEY}}copied`, 'v', 50)])
  assert.not(scene.store.peek(Buffer.from(KEY), 0, KEY.length, new Entry()))
  assert.is(scene.store.slotEntries(SLOT), 1)
  assert.not(scene.filled(EARLIER, false).table.isInSync(SLOT))
})

test('a later term of the same owner is not another owner', () => {
  const scene = new Scene().streamed(EARLIER, 'v')
  const sender = scene.of('one')
  scene.table.adopt(SLOT, term('one', 150))
  scene.localReplicas.statusChanged()
  assert.is(scene.pass(10) && sender.state(SLOT), ReplicaState.Streaming)
  scene.table.adopt(SLOT, LATER)
  scene.localReplicas.statusChanged()
  assert.is(scene.pass(10) && sender.state(SLOT), ReplicaState.NotReplicated)
  assert.ok(sameTerm(scene.table.term(SLOT), LATER))
})

test('a delta is applied to the version before it, and to no other one', () => {
  const scene = new Scene().streamed(EARLIER, 'v')
  const sender = scene.of(EARLIER.name)
  const commands = new CommandRunner()
  const set = (field: string, value: string): Buffer => {
    const command = Buffer.alloc(1 + stringBytes(field.length) + stringBytes(value.length), HashCommand.Set)
    return command.subarray(
      0,
      putString(
        command,
        putString(command, 1, Buffer.from(field), 0, field.length),
        Buffer.from(value),
        0,
        value.length,
      ),
    )
  }
  const first = set('a', '1'.repeat(300))
  assert.is(commands.run(first, 0, first.length, null), null)
  const { buffer, start, end } = commands.collection
  const hash = entry(KEY, '', EARLIER.ms + 10, 0, EARLIER.name).setValue(buffer, start, end)
  hash.kind = ValueKind.Hash
  sender.writeEntry(hash)
  const change = (ms: number, from: number): void => {
    const command = set('b', String(ms))
    const version = { ms: EARLIER.ms + from, counter: 0, writer: EARLIER.name }
    const changed = entry(KEY, '', EARLIER.ms + ms, 0, EARLIER.name)
    sender.write((frames) => frames.delta(changed, new Delta().set(version, command, 0, command.length)))
  }
  change(20, 10)
  scene.pass(10)
  const found = new Entry()
  assert.ok(scene.store.peek(Buffer.from(KEY), 0, KEY.length, found))
  assert.is(found.ms, EARLIER.ms + 20)
  assert.is(found.kind, ValueKind.Hash)
  const read = Buffer.of(HashCommand.Get, 1, 0x62)
  assert.is(commands.run(read, 0, read.length, found), null)
  assert.is(commands.results.view().toString('latin1'), '\x0220')
  change(40, 30)
  change(50, 40)
  scene.pass(10)
  scene.store.peek(Buffer.from(KEY), 0, KEY.length, found)
  assert.is(found.ms, EARLIER.ms + 20)
})

test('a delta without the version before it is not confirmed, and its copy is no longer in sync', () => {
  const scene = new Scene().streamed(EARLIER, 'v').compared(EARLIER, true)
  const sender = scene.of(EARLIER.name)
  const arrivals: string[] = []
  const changed = entry(`{${KEY}}missing`, 'value', EARLIER.ms + 10, 0, EARLIER.name)
  const before = { ms: EARLIER.ms + 9, counter: 0, writer: EARLIER.name }
  sender.write((frames) => frames.delta(changed, new Delta().set(before, Buffer.alloc(0), 0, 0)))
  sender.onAcknowledged(SLOT, (arrival) => arrivals.push(arrival))
  scene.pass(10)
  assert.equal(arrivals, ['void'])
  assert.not(scene.table.isInSync(SLOT))
})

test('the memory of a replaced value is freed before the next write of the same callback', () => {
  freeDiscardedBuffers()
  const scene = new Scene().streamed(EARLIER, 'x'.repeat(3_000_000))
  const found = new Entry()
  assert.ok(scene.store.peek(Buffer.from(KEY), 0, KEY.length, found))
  for (const ms of [10, 11]) scene.of(EARLIER.name).writeEntry(entry(KEY, 'v', EARLIER.ms + ms, 0, EARLIER.name))
  scene.pass(10)
  assert.ok(isFreed(found.value))
})

test.run()
