/** Reads at replicas, as the members see them. Time is virtual, the sockets are real. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClientOptions, JackdawClient } from '../../packages/client/src/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { until } from '../support/until.ts'
import { ScriptedCluster } from './scripted-cluster.ts'

const test = suite('client: replica choice')

const NAMES = ['a', 'b', 'c']
const READS = 12

interface Scene {
  readonly client: JackdawClient
  readonly cluster: ScriptedCluster
  readonly clock: FakeClock
  /** Reads a key of `a`, and returns how many of the reads each member has received. */
  readonly spread: (key?: string) => Promise<string>
  /** Reads until the client has the outboxes for this result of `spread`. */
  readonly untilSpread: (expected: string) => Promise<void>
}

/** Each of three members has a copy of every key, and a zone with its name. */
async function scene(options: ClientOptions, defaultMs: number, body: (scene: Scene) => Promise<void>): Promise<void> {
  const cluster = await ScriptedCluster.start(NAMES, ['a:1', 'a:2'])
  cluster.replicate(defaultMs)
  const clock = new FakeClock()
  const client = new JackdawClient({ addresses: cluster.addresses, clock, random: () => 0, ...options })
  const counts = (): number[] =>
    [...cluster.members.values()].map((member) => member.cluster.heard.filter((line) => line.includes('GET')).length)
  const spread = async (key: string = 'a:1'): Promise<string> => {
    const before = counts()
    for (let i = 0; i < READS; i++) await client.get(key)
    return String(counts().map((count, i) => count - (before[i] as number)))
  }
  const untilSpread = async (expected: string): Promise<void> => {
    await until(async () => (await spread()) === expected, `reads to be spread as ${expected}`)
  }
  try {
    await client.ping()
    clock.advance(1000)
    await body({ client, cluster, clock, spread, untilSpread })
  } finally {
    client.destroy()
    await cluster.close()
  }
}

test('reads with a limit go to all copies in turn, on connections that have the limit', () =>
  scene({ maxStaleMs: 250 }, 0, async ({ cluster, untilSpread }) => {
    await untilSpread('4,4,4')
    assert.is(cluster.members.get('b')?.cluster.heard[0], '1 CLIENT MAXSTALE 250')
  }))

test('without a limit of its own, the client uses that of the members', () =>
  scene({}, 500, ({ untilSpread }) => untilSpread('4,4,4')))

test('reads go to the copy in the zone of the client, if there is one', async () => {
  await scene({ zone: 'c' }, 500, ({ untilSpread }) => untilSpread('0,0,12'))
  await scene({ zone: 'other' }, 500, ({ untilSpread }) => untilSpread('4,4,4'))
})

test('with the limit 0, each connection asks for the primary', () =>
  scene({ maxStaleMs: 0 }, 500, async ({ cluster, untilSpread }) => {
    await untilSpread('12,0,0')
    const member = cluster.members.get('a')
    assert.equal([member?.plain.heard[0], member?.cluster.heard[0]], ['1 READWRITE', '1 READWRITE'])
  }))

test('after a write, the primary serves its slot for as long as the limit', () =>
  scene({}, 500, async ({ client, clock, spread, untilSpread }) => {
    await untilSpread('4,4,4')
    await client.set('a:1', 'v')
    clock.advance(500)
    await untilSpread('12,0,0')
    assert.is(await spread('a:2'), '4,4,4')
    clock.advance(1)
    assert.is(await spread(), '4,4,4')
  }))

test('a read follows a write that has no reply yet', () =>
  scene({}, 500, async ({ client, cluster, untilSpread }) => {
    await untilSpread('4,4,4')
    cluster.unconfirmed.add('SET')
    const results = Promise.all([client.set('a:1', 'new'), ...NAMES.map(() => client.get('a:1'))])
    const servers = [...cluster.members.values()].flatMap((member) => [member.plain, member.cluster])
    await until(() => servers.some(({ heard }) => heard.some((line) => line.includes('SET'))), 'the write')
    cluster.unconfirmed.clear()
    cluster.release()
    assert.equal((await results).slice(1).map(String), ['new', 'new', 'new'])
  }))

test('no read fails if a member with a copy is killed', () =>
  scene({}, 500, async ({ cluster, untilSpread }) => {
    await untilSpread('4,4,4')
    await cluster.kill('c')
    await untilSpread('8,4,0')
  }))

test.run()
