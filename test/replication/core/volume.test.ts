/** Volume: what a member knows about its copies after a restart. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { ballotOf, ClusterView } from '../../../src/placement/index.ts'
import { Volume } from '../../../src/replication/core/volume.ts'
import { Evictions } from '../../../src/replication/memory/evictions.ts'
import { RECORD_COPIES_MS } from '../../../src/replication/options.ts'
import { InSyncSets } from '../../../src/replication/replicas/in-sync-sets.ts'
import { Replicas } from '../../../src/replication/replicas/replicas.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import { FakeDisk } from '../../persistence/fake-disk.ts'
import { Process } from '../../persistence/process.ts'
import { EPOCH_MS, FakeClock } from '../../support/fake-clock.ts'
import { contextOf, FakeNetwork, newTable, peer, term } from '../fakes.ts'

const test = suite('volume')

const SLOT = slotOf(Buffer.from('k'))
const EMPTY_SLOT = SLOT + 1
const TERM = term('me', EPOCH_MS)

async function start(clock: FakeClock, disk: FakeDisk, partition: 'serve' | 'refuse') {
  const process = await Process.start(clock, disk)
  const ringNames = ['me']
  const present = ringNames.map((name) => ({ ...peer(name), leaving: false }))
  const view = new ClusterView({ ringNames, present, confirmedGone: [], replicas: 1 })
  const [{ store }, table, calls] = [process, newTable(), new FakeNetwork(clock).join(peer('me'))]
  const context = contextOf({ self: () => peer('me'), clock, calls, store, table, view: () => view, partition })
  const streams = new SlotStreams(context)
  const sets = new InSyncSets(context, new Replicas(context, new Evictions(context)), {
    isNeededBy: () => false,
    refusesWrites: false,
    isQuorum: () => true,
    isOnlyVoter: false,
  })
  const volume = new Volume(context, streams, sets)
  volume.restore()
  const afterPowerCut = () => {
    clock.advance(2000)
    return start(clock, disk.afterPowerCut(clock, new SeededRandom(1)), partition)
  }
  return { clock, disk, process, sets, streams, table, volume, afterPowerCut }
}

/** The primary of two slots, with one entry. */
async function primary(partition: 'serve' | 'refuse' = 'serve') {
  const clock = new FakeClock()
  const member = await start(clock, new FakeDisk(clock), partition)
  clock.advance(2000)
  for (const slot of [SLOT, EMPTY_SLOT]) member.table.take(slot, TERM)
  member.sets.review()
  member.process.write('k', 'the value', clock.wallMs())
  clock.advance(2000)
  return member
}

test('a copy is restored with its term, also an empty one, and is as far as the newest entry of its stream', async () => {
  const before = await primary()
  const ms = before.clock.wallMs()
  before.process.write('k', 'later', ms)
  const { streams, table } = await before.afterPowerCut()
  const copy = { term: TERM, position: { ms, counter: 1 }, isComplete: true, isRestored: true }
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
  assert.equal(third.volume.statusOf(SLOT), second.volume.statusOf(SLOT))
})

test('the in-sync set is restored, with the way in which the process has ended', async () => {
  for (const end of ['crashed', 'left']) {
    const before = await primary()
    if (end === 'left') before.volume.onLeft()
    const { inSync, since } = (await (await before.afterPowerCut()).afterPowerCut()).volume.statusOf(SLOT)
    assert.equal([inSync?.members, since], [['me'], end])
  }
})

test('a store follows no lower term after a restart, and knows no primary', async () => {
  const { table } = await (await primary('refuse')).afterPowerCut()
  assert.equal([table.term(SLOT), table.unowned.has(SLOT)], [ballotOf(TERM), true])
  assert.not(table.adopt(SLOT, term('other', EPOCH_MS - 1)))
})

test.run()
