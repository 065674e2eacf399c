/**
 * A cluster of this version and the next. The next version is this code with rewrites
 * (chaos/rewrites.ts) that add a protocol version, fields in the member record and its metadata, a
 * member state, a stream frame, fields in frames, and a kind of call. Members are upgraded and
 * downgraded one by one under load. No request fails, nothing is lost, and this version passes the
 * additions on to members of the next.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cluster } from '../support/cluster.ts'
import { cluster } from '../support/cluster.ts'
import { Workload } from '../support/workload.ts'
import { otherProgram, type Rewrite, rewrite } from './chaos/rewrites.ts'

const NEXT: readonly Rewrite[] = [
  { file: 'model/peer-protocol.ts', find: 'PROTOCOL_MAX = 1', replace: 'PROTOCOL_MAX = 2' },
  // A new field in the metadata of a member, and one in its record.
  {
    file: 'membership/wire/record-codec.ts',
    find: 'maxFeatureLevel: appended(u8, 0),',
    replace:
      "maxFeatureLevel: { write: (writer, level) => writer.u8(level).text('spare'), read: appended(u8, 0).read },",
  },
  {
    file: 'membership/wire/record-codec.ts',
    find: 'encode(RECORD, record)',
    replace:
      "encode(RECORD, { ...record, extra: record.extra.length > 0 ? record.extra : Buffer.from('from the next') })",
  },
  // A new state: a member is `fresh` until its second incarnation. This version reads it as alive.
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
    find: '    encodeEntry(this.#writer, entry)\n    this.#end(at)\n',
    replace:
      "    encodeEntry(this.#writer, entry)\n    this.#end(at)\n    const more = this.#begin(200)\n    this.#writer.text('spare')\n    this.#end(more)\n",
  },
  {
    file: 'replication/stream/frames.ts',
    find: '    this.#writer.u8(fresh ? 1 : 0)\n    slots.encode(this.#writer)\n',
    replace: '    this.#writer.u8(fresh ? 1 : 0)\n    slots.encode(this.#writer)\n    this.#writer.u32(7)\n',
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
    find: 'this.#context.calls.tell(member.name, CallKind.RoutingTable, body)',
    replace:
      'this.#context.calls.tell(member.name, 250, body), this.#context.calls.tell(member.name, CallKind.RoutingTable, body)',
  },
]

rewrite(NEXT, 'other')

const next = await otherProgram()

const test = suite('simulation: this version and the next')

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

for (const seed of [1, 2]) {
  test(`members are replaced by the next version and back, one by one, and no request fails (seed ${seed})`, () => {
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
    runsNext = () => true
    rolled(run)
    assert.equal(codes(run), ['next', 'next', 'next'])
    runsNext = (name) => name === 'jackdaw-1'
    rolled(run)
    assert.equal(codes(run), ['next', 'this', 'this'])
    workload.stop()
    run.untilAgreed()
    assert.is(workload.missing(), 0)
    assert.equal([...workload.violations.slice(0, 5), ...workload.errors], [])
    assert.ok(workload.writes > 500)
    run.close()
  })
}

test('in a mixed cluster, the slots of a killed member of either version fail over', () => {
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

test.run()
