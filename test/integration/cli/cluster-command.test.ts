/** The command `cluster` with a server that returns a scripted report. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { clusterReport } from '../../../src/cache/topology/cluster-report.ts'
import type { ClusterSnapshot } from '../../../src/cache/topology/topology.ts'
import { SLOT_COUNT, setUnshardedDatabases } from '../../../src/model/slot.ts'
import { bulk, ScriptedServer } from '../../client/scripted-server.ts'
import { clusterMember, memberStats } from '../../support/fake-topology.ts'
import { type Ended, jackdaw } from './command-line.ts'

const test = suite('cli: cluster')

const REPLICAS = [
  { name: 'b', lagMs: 3.4, backlogBytes: 10, outOfSyncSlots: 1 },
  { name: 'c', lagMs: 1, backlogBytes: 5, outOfSyncSlots: 2 },
]
const SNAPSHOT: ClusterSnapshot = {
  version: 4,
  members: [clusterMember('a', { zone: 'east' }), clusterMember('b', { state: 'suspect', leaving: true })],
  ranges: [{ from: 0, to: SLOT_COUNT - 1, owner: 'a', minorityTerm: false, copies: [{ name: 'b', complete: true }] }],
}
const STATS = new Map([['a', memberStats({ replicas: REPLICAS })]])

async function ask(
  snapshot: ClusterSnapshot,
  args: readonly string[],
  expected: readonly string[] = [],
  info: string | Buffer = '-NOPERM no permissions\r\n',
): Promise<Ended & { heard: readonly string[] }> {
  const server = await ScriptedServer.start((words, peer) => {
    const [name, subcommand, option] = words.map(String)
    if (name === 'CLUSTER' && subcommand === 'REPORT')
      peer.send(bulk(JSON.stringify(clusterReport(snapshot, STATS, expected, option === 'RANGES'))))
    else if (name === 'INFO') peer.send(info)
    else peer.send('-ERR unknown command\r\n')
  })
  try {
    return { ...(await jackdaw(['cluster', ...args], { addresses: server.address })), heard: server.heard }
  } finally {
    await server.close()
  }
}

test('each member is one line, and problems are shown', async () => {
  const { code, stdout, stderr } = await ask(SNAPSHOT, [])
  assert.is(code, 0)
  assert.equal(
    stdout.split('\n').map((line) => line.split(/ {2,}/)),
    [
      [
        'member',
        'state',
        'ready',
        'slots',
        'in sync',
        'entries',
        'bytes',
        'lag ms',
        'backlog',
        'out of sync',
        'gossip',
        'zone',
      ],
      ['a', 'alive', 'yes', '16384', '16384', '3', '1000', '3', '15', '3', 'host-a:7946', 'east'],
      ['b', 'suspect, leaving', '-', '0', '-', '-', '-', '-', '-', '-', 'host-b:7946', '-'],
      [''],
    ],
  )
  assert.is(stderr, 'seen by a: 16384 slots, 0 without a primary, 0 without an in-sync replica\n')
})

test('a single member is not reported as lacking replicas', async () => {
  const gone = clusterMember('b', { state: 'left' })
  const alone: ClusterSnapshot = {
    ...SNAPSHOT,
    members: [clusterMember('a'), gone],
    ranges: [{ from: 0, to: SLOT_COUNT - 1, owner: 'a', minorityTerm: false, copies: [] }],
  }
  assert.is(
    (await ask(alone, [])).stderr,
    'seen by a: 16384 slots, 0 without a primary, no replicas: there is only one member\n',
  )
  const lacking: ClusterSnapshot = { ...alone, members: [clusterMember('a'), clusterMember('b')] }
  assert.is(
    (await ask(lacking, [])).stderr,
    'seen by a: 16384 slots, 0 without a primary, 16384 without an in-sync replica\n',
  )
})

test('--json prints the whole report, with ranges if requested', async () => {
  const plain = await ask(SNAPSHOT, ['--json'])
  assert.equal(JSON.parse(plain.stdout), JSON.parse(JSON.stringify(clusterReport(SNAPSHOT, STATS, [], false))))
  const detailed = await ask(SNAPSHOT, ['--json', '--ranges'])
  assert.equal(JSON.parse(detailed.stdout).members[0].ranges, [[0, SLOT_COUNT - 1]])
})

test('the exit code is 1 if a slot has no primary', async () => {
  const broken: ClusterSnapshot = {
    ...SNAPSHOT,
    ranges: [{ from: 0, to: SLOT_COUNT - 1, owner: null, minorityTerm: false, copies: [] }],
  }
  const { code, stderr } = await ask(broken, [])
  assert.is(code, 1)
  assert.match(stderr, '16384 without a primary')
})

test('a member that should run is named and makes the exit code 6, unlike one that was scaled down', async () => {
  const members = [clusterMember('a'), clusterMember('b'), clusterMember('c', { state: 'left', leaving: true })]
  const scaledDown = await ask({ ...SNAPSHOT, members }, [], ['a', 'b'])
  assert.is(scaledDown.code, 0)
  assert.not.match(scaledDown.stderr, 'WARNING')
  const { code, stdout, stderr } = await ask({ ...SNAPSHOT, members }, [], ['a', 'b', 'c', 'd'])
  assert.is(code, 6)
  assert.equal(stdout.match(/^[cd] +\w+ \w*/gm), ['c       not running', 'd       not running'])
  assert.match(stderr, 'WARNING: 2 of 4 members running: c and d are missing.')
  const crashed = await ask({ ...SNAPSHOT, members: members.with(2, clusterMember('c', { state: 'dead' })) }, [], ['c'])
  assert.is(crashed.code, 6)
  assert.match(crashed.stderr, 'WARNING: 2 of 3 members running: c is missing.')
})

test('a node that must not fail is a warning, and does not change the exit code', async () => {
  const info = bulk('# Cluster\r\nnode_loss_warning:The loss of node west would stop writes.\r\n')
  const { code, stderr } = await ask(SNAPSHOT, [], [], info)
  assert.is(code, 0)
  assert.match(stderr, 'WARNING: The loss of node west would stop writes. See docs/')
})

test('explain prints why a key is gone, and has exit code 1 then', async () => {
  const place = { slot: 7, primary: 'a', replicas: [{ name: 'b', inSync: false }] }
  const gone = { ...place, value: null, absence: { reason: 'expired', ms: 1, text: 'It expired 5 s ago.' } }
  const value = {
    type: 'json',
    bytes: 10,
    memoryBytes: 90,
    expiresInMs: 1500,
    writtenMs: 1,
    writer: 'a',
    version: '1-0-a',
    idleMs: 0,
  }
  const server = await ScriptedServer.start(([, key], peer) =>
    peer.send(bulk(JSON.stringify(String(key) === 'gone' ? gone : { ...place, value, absence: null }))),
  )
  const where = 'slot 7, primary a, replicas b (copying)\n'
  const missing = await jackdaw(['explain', 'gone'], { addresses: server.address })
  assert.equal([missing.code, missing.stdout, missing.stderr], [1, 'It expired 5 s ago.\n', where])
  const found = await jackdaw(['explain', 'there'], { addresses: server.address })
  assert.equal(
    [found.code, found.stdout, found.stderr],
    [
      0,
      'type json, 10 bytes, 90 bytes of memory\nexpires in 2 s\nwritten 1970-01-01T00:00:00.001Z by a\nversion 1-0-a\nlast access 0 s ago\n',
      where,
    ],
  )
  await server.close()
})

test('without sharded databases, roles replace the slots, and empty slots do not count', async () => {
  const copies = [
    { name: 'a', complete: true },
    { name: 'c', complete: false },
  ]
  const ranges = [
    { from: 0, to: 0, owner: 'b', minorityTerm: false, copies },
    { from: 1, to: SLOT_COUNT - 1, owner: null, minorityTerm: false, copies: [] },
  ]
  const members = [...'abcd'].map((name) => clusterMember(name))
  setUnshardedDatabases(0xffff)
  const { code, stdout, stderr } = await ask({ version: 1, members, ranges }, []).finally(() =>
    setUnshardedDatabases(0),
  )
  assert.equal(stdout.match(/(?<=^\w+ +)\w+/gm), ['role', 'replica', 'primary', 'out_of_sync', 'none'])
  assert.not.match(stdout, /slots|16384/)
  assert.equal([code, stderr], [0, 'seen by a: primary b, 1 replica in sync\n'])
})

test.run()
