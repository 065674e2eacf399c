/**
 * A cluster of this release and the next. The next release is this code with rewrites
 * (chaos/rewrites.ts) that add a feature level, a protocol version, fields in the member record and
 * its metadata, a member state, a stream frame, fields in frames, and a kind of call. Members are
 * replaced one by one under load. No request fails, nothing is lost, and this release passes the
 * additions on to members of the next.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL, PROTOCOL_MAX } from '../../src/model/peer-protocol.ts'
import { type Cluster, cluster, get, set } from '../support/cluster.ts'
import { Workload } from '../support/workload.ts'
import { otherProgram, type Rewrite, rewrite } from './chaos/rewrites.ts'

const NEXT_LEVEL = FEATURE_LEVEL + 1

const NEXT: readonly Rewrite[] = [
  {
    file: 'model/peer-protocol.ts',
    find: `FEATURE_LEVEL = ${FEATURE_LEVEL}`,
    replace: `FEATURE_LEVEL = ${NEXT_LEVEL}`,
  },
  {
    file: 'model/peer-protocol.ts',
    find: `PROTOCOL_MAX = ${PROTOCOL_MAX}`,
    replace: `PROTOCOL_MAX = ${PROTOCOL_MAX + 1}`,
  },
  // A new field in the metadata of a member, and one in its record.
  {
    file: 'membership/wire/record-codec.ts',
    find: 'maxFeatureLevel: u8,',
    replace: "maxFeatureLevel: { write: (writer, level) => writer.u8(level).text('spare'), read: u8.read },",
  },
  {
    file: 'membership/wire/record-codec.ts',
    find: 'encode(RECORD, record)',
    replace:
      "encode(RECORD, { ...record, extra: record.extra.length > 0 ? record.extra : Buffer.from('from the next') })",
  },
  // A new state: a member is `fresh` until its second incarnation. This release reads it as alive.
  {
    file: 'membership/wire/record-codec.ts',
    find: 'return encode(RECORD,',
    replace:
      "if (record.state === 'alive' && record.incarnation < 2) record = { ...record, state: 'fresh' }\n  return encode(RECORD,",
  },
  {
    file: 'membership/wire/record-codec.ts',
    find: 'STATES.indexOf(state)',
    replace: "[...STATES, 'fresh'].indexOf(state)",
  },
  {
    file: 'membership/wire/record-codec.ts',
    find: 'STATES[reader.u8()]',
    replace: "[...STATES, 'alive' as const][reader.u8()]",
  },
  // A new frame after every entry, and a new field at the end of two frames.
  {
    file: 'replication/stream/frames.ts',
    find: '(FrameType.Entry)\n    encodeEntry(this.#writer, entry)\n    this.#end(at)\n',
    replace:
      "(FrameType.Entry)\n    encodeEntry(this.#writer, entry)\n    this.#end(at)\n    const more = this.#begin(200)\n    this.#writer.text('spare')\n    this.#end(more)\n",
  },
  {
    file: 'replication/stream/frames.ts',
    find: 'if (fresh !== undefined) this.#writer.u8(fresh ? 1 : 0)\n',
    replace: 'if (fresh !== undefined) this.#writer.u8(fresh ? 1 : 0)\n    this.#writer.u32(7)\n',
  },
  {
    file: 'replication/stream/frames.ts',
    find: '    this.#writer.u32(number)\n    encodeTerm(this.#writer, term)\n    slots.encode(this.#writer)\n',
    replace:
      '    this.#writer.u32(number)\n    encodeTerm(this.#writer, term)\n    slots.encode(this.#writer)\n    this.#writer.u32(7)\n',
  },
  // A new call with every routing table broadcast.
  {
    file: 'replication/ownership/routing-table.ts',
    find: 'this.#context.calls.tell(member.name, CallKind.ROUTING_TABLE, body)',
    replace:
      'this.#context.calls.tell(member.name, 250, body), this.#context.calls.tell(member.name, CallKind.ROUTING_TABLE, body)',
  },
]

rewrite(NEXT, 'other')

const next = await otherProgram()

const test = suite('simulation: this release and the next')

function rolled(run: Cluster): void {
  let done = false
  run.roll(() => {
    done = true
  })
  run.runUntil(() => done, 300_000, 'the roll to end', 100)
}

function codes(run: Cluster): string[] {
  return [...run.instances.values()].map(({ node }) => (node instanceof next.Node ? 'next' : 'this')).sort()
}

function levels(run: Cluster): number[] {
  return [...new Set([...run.instances.values()].map(({ node }) => node.stats().featureLevel))]
}

for (const seed of [1, 2]) {
  test(`an update can be rolled back until the last member raises the level, and no request fails (seed ${seed})`, () => {
    let runsNext = (_name: string): boolean => false
    const run = cluster({
      nodes: 3,
      seed,
      network: { loss: seed === 2 ? 0.02 : 0, maxDelayMs: 1 + seed },
      codeOf: (name) => (runsNext(name) ? next : undefined),
    })
    run.startAll()
    run.untilReady()
    const workload = new Workload(run, { keys: 6, intervalMs: 100, oneExecutor: true })
    runsNext = (name) => name !== 'jackdaw-0'
    rolled(run)
    assert.equal(codes(run), ['next', 'next', 'this'])
    run.untilAgreed()
    assert.equal(levels(run), [FEATURE_LEVEL])
    runsNext = (name) => name === 'jackdaw-1'
    rolled(run)
    assert.equal(codes(run), ['next', 'this', 'this'])
    assert.equal(levels(run), [FEATURE_LEVEL])
    runsNext = () => true
    rolled(run)
    assert.equal(codes(run), ['next', 'next', 'next'])
    run.clock.advance(5000)
    assert.equal(levels(run), [NEXT_LEVEL])
    workload.stop()
    run.untilAgreed()
    assert.is(workload.missing(), 0)
    assert.equal([...workload.violations.slice(0, 5), ...workload.errors], [])
    assert.ok(workload.writes > 500)
    run.close()
  })
}

test('in a mixed cluster, the slots of a killed member of either release fail over', () => {
  for (const victim of ['jackdaw-0', 'jackdaw-1']) {
    const run = cluster({ nodes: 4, seed: 7, codeOf: (name) => (Number(name.at(-1)) % 2 === 1 ? next : undefined) })
    run.startAll()
    run.untilReady()
    run.untilAgreed()
    assert.equal(codes(run), ['next', 'next', 'this', 'this'])
    const workload = new Workload(run, { keys: 6, intervalMs: 100, oneExecutor: true })
    workload.exact = false
    run.clock.advance(2000)
    run.kill(victim, true)
    run.clock.advance(8000)
    run.start(victim)
    run.clock.advance(8000)
    workload.stop()
    run.untilAgreed(90_000)
    assert.equal(workload.violations, [])
    run.close()
  }
})

test('after the level has risen, a member of this release gets no slots, is not ready, and forwards requests', () => {
  const old = new Set<string>()
  const run = cluster({ nodes: 4, seed: 3, codeOf: (name) => (old.has(name) ? undefined : next) })
  run.startAll()
  run.untilReady()
  assert.equal(levels(run), [NEXT_LEVEL])
  const workload = new Workload(run, { keys: 10, intervalMs: 100, oneExecutor: true })
  old.add('jackdaw-3')
  run.stop('jackdaw-3', () => run.start('jackdaw-3'))
  run.clock.advance(60_000)
  workload.stop()
  assert.equal([...workload.violations.slice(0, 5), ...workload.errors], [])
  const { node } = run.instance('jackdaw-3')
  assert.equal(node.ready(), { ok: false, reason: 'the cluster uses a feature level of a later release' })
  assert.is(node.stats().replication.primarySlots, 0)
  assert.is(node.stats().replication.inSyncSlots, 0)
  assert.equal(levels(run), [NEXT_LEVEL])

  // The slots of a member that crashes go to the others.
  run.kill('jackdaw-1', true)
  run.clock.advance(10_000)
  assert.is(node.stats().replication.primarySlots, 0)
  let value: string | undefined
  set(run.instance('jackdaw-3'), 'through', 'the old member', () =>
    get(run.instance('jackdaw-0'), 'through', (_, read) => {
      value = read
    }),
  )
  run.clock.advance(1000)
  assert.is(value, 'the old member')

  // After its update, the member receives its share of the slots.
  old.clear()
  run.start('jackdaw-1')
  run.stop('jackdaw-3', () => run.start('jackdaw-3'))
  run.clock.advance(40_000)
  run.untilReady()
  run.untilAgreed()
  assert.ok(run.instance('jackdaw-3').node.stats().replication.primarySlots > 0)
  run.close()
})

test.run()
