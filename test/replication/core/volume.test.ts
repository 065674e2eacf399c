/** Volume: what a member knows about its copies after a restart. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { Volume } from '../../../src/replication/core/volume.ts'
import { CURRENT_ON_DISK_MS, RECORD_COPIES_MS } from '../../../src/replication/options.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import { FakeDisk } from '../../persistence/fake-disk.ts'
import { Process } from '../../persistence/process.ts'
import { EPOCH_MS, FakeClock } from '../../support/fake-clock.ts'
import { contextOf, FakeNetwork, newTable, peer, term } from '../fakes.ts'

const test = suite('volume')

const SLOT = slotOf(Buffer.from('k'))
const EMPTY_SLOT = SLOT + 1
const TERM = term('me', EPOCH_MS)

async function start(clock: FakeClock, disk: FakeDisk, others: readonly string[] = []) {
  const process = await Process.start(clock, disk)
  const ringNames = ['me', ...others]
  const present = ringNames.map((name) => ({ ...peer(name), leaving: false }))
  const view = new ClusterView({ ringNames, present, confirmedGone: [], replicas: 1 })
  const [{ store }, table, calls] = [process, newTable(), new FakeNetwork(clock).join(peer('me'))]
  const context = contextOf({ self: () => peer('me'), clock, calls, store, table, view: () => view })
  const streams = new SlotStreams(context)
  const volume = new Volume(context, streams)
  volume.restore()
  const afterPowerCut = () => {
    clock.advance(2000)
    return start(clock, disk.afterPowerCut(clock, new SeededRandom(1)))
  }
  return { clock, disk, process, streams, table, volume, afterPowerCut }
}

/** The primary of two slots, with one entry. */
async function primary(others: readonly string[] = []) {
  const clock = new FakeClock()
  const member = await start(clock, new FakeDisk(clock), others)
  clock.advance(2000)
  for (const slot of [SLOT, EMPTY_SLOT]) member.table.take(slot, TERM)
  member.process.write('k', 'the value', clock.wallMs())
  clock.advance(2000)
  return member
}

test('a copy is restored with its term, also an empty one, and is as far as the newest entry of its stream', async () => {
  const before = await primary()
  const ms = before.clock.wallMs()
  before.process.write('k', 'later', ms)
  const { streams, table } = await before.afterPowerCut()
  const copy = { term: TERM, position: { ms: ms + 1, counter: 0 }, isComplete: true, isRestored: true }
  assert.equal([streams.copyOf(SLOT), streams.copyOf(EMPTY_SLOT), streams.copyOf(0)], [copy, copy, null])
  assert.is(table.term(SLOT), null)
})

test('a copy that has left its stream does not advance with the later entries of that stream', async () => {
  const before = await primary()
  const { clock, process, streams, table, volume } = before
  const position = { ms: clock.wallMs(), counter: 0 }
  const owner = term('other', EPOCH_MS + 1)
  for (const slot of [SLOT, EMPTY_SLOT]) {
    table.adopt(slot, owner)
    table.markInSync(slot, owner)
    streams.end(slot, position)
  }
  volume.review(clock.now() + RECORD_COPIES_MS)
  const left = { ...position, counter: 1 }
  streams.end(EMPTY_SLOT, left)
  clock.advance(3000)
  process.write('k', 'later', clock.wallMs())
  assert.equal((await before.afterPowerCut()).streams.copyOf(EMPTY_SLOT)?.position, left)
})

test('a copy that was emptied is not complete after a restart, and a deleted one is gone', async () => {
  const before = await primary()
  before.table.adopt(SLOT, term('other', EPOCH_MS + 1))
  before.table.adopt(EMPTY_SLOT, term('other', EPOCH_MS + 1))
  before.streams.empty(SLOT)
  before.streams.discard(EMPTY_SLOT)
  const { streams } = await before.afterPowerCut()
  assert.equal([streams.copyOf(SLOT)?.isComplete, streams.copyOf(EMPTY_SLOT)], [false, null])
})

test('no copy of a damaged log is complete, also after a further restart', async () => {
  const before = await primary()
  before.clock.advance(5000)
  before.volume.review(before.clock.now())
  before.clock.advance(2000)
  const bytes = before.disk.files.get('log-1')?.bytes as Buffer
  bytes.write('?', bytes.indexOf('the value'))
  const second = await before.afterPowerCut()
  assert.is(second.streams.copyOf(SLOT)?.isComplete, false)
  assert.not((await second.afterPowerCut()).table.isCopyComplete(SLOT))
})

test('a process that learns no term does not make its volume look more recent', async () => {
  const before = await primary()
  const second = await before.afterPowerCut()
  second.clock.advance(60_000)
  second.volume.review(second.clock.now())
  const third = await second.afterPowerCut()
  assert.ok(second.volume.seenStampMs(SLOT) > EPOCH_MS)
  assert.equal(
    [third.volume.seenStampMs(SLOT), third.streams.copyOf(SLOT)],
    [second.volume.seenStampMs(SLOT), second.streams.copyOf(SLOT)],
  )
})

test('a member that stops while others stay records that the slots were used for longer', async () => {
  for (const others of [[], ['other']]) {
    const before = await primary(others)
    const stoppedMs = before.clock.wallMs()
    before.volume.onLeft()
    const { volume } = await before.afterPowerCut()
    assert.is(volume.seenStampMs(SLOT) - stoppedMs, others.length * 2 * CURRENT_ON_DISK_MS)
  }
})

test.run()
