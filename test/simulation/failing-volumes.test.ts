/** A store on full, slow and failing volumes acknowledges no write that a restart loses. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../src/cache/operation.ts'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import type { DiskLog, SyncMode } from '../../src/persistence/disk-log.ts'
import type { FakeDisk } from '../persistence/fake-disk.ts'
import { Disks } from '../support/disks.ts'
import { ask, getOf, setOf } from '../support/operations.ts'
import { encodeCommand, RawClient } from '../support/raw-resp.ts'
import { rounds } from '../support/rounds.ts'
import { SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: failing volumes')

const MIB = 2 ** 20
const FAULTS = {
  full: (disk: FakeDisk) => (disk.capacityBytes = disk.usedBytes),
  broken: (disk: FakeDisk) => (disk.fault = () => new Error('EIO')),
  hung: (disk: FakeDisk) => (disk.fault = () => 3_600_000),
}

interface Options {
  readonly nodes: number
  readonly sync?: SyncMode
  readonly isSharded?: boolean
}

class Scene extends SimulatedResp {
  readonly #disks: Disks

  constructor(seed: number, { nodes, sync, isSharded }: Options) {
    const disks = new Disks(seed, sync)
    const ack = nodes === 1 ? AckMode.Local : AckMode.Replica
    const node = {
      ack,
      partition: 'refuse',
      unshardedDatabases: isSharded ? 0 : 0xffff,
      maxMemoryBytes: 64 * MIB,
    } as const
    super({ nodes, seed, replicas: 2, node }, {}, disks)
    this.#disks = disks
    this.run.clock.advance(10_000)
  }

  get primary(): string {
    return this.names.find((name) => this.run.instance(name).node.isPrimary(UNSHARDED_SLOT)) as string
  }

  get replicas(): [string, string] {
    return this.names.filter((name) => name !== this.primary) as [string, string]
  }

  disk(name: string): FakeDisk {
    return this.#disks.volumes.get(name) as FakeDisk
  }

  log(name: string): DiskLog {
    return this.#disks.logs.get(name) as DiskLog
  }

  stop(name: string): Promise<void> {
    return this.during(new Promise((resolve) => this.run.stop(name, resolve)))
  }
}

function scenario(name: string, options: Options, play: (scene: Scene) => Promise<void>): void {
  for (let seed = 1; seed <= rounds(1, 3); seed++) {
    test(`${name} (${JSON.stringify({ ...options, seed })})`, async () => {
      const scene = new Scene(seed, options)
      await play(scene).finally(() => scene.close())
    })
  }
}

for (const sync of ['always', 'everysec', 'no'] as const) {
  scenario('a planned stop on a volume that the store has filled loses nothing', { nodes: 1, sync }, async (scene) => {
    const { primary, run } = scene
    scene.disk(primary).capacityBytes = 4 * MIB
    await scene.advance(1000)
    const { cache } = run.instance(primary).node
    const writes = Array.from({ length: 300 }, (_, i) => ask(cache, setOf(`k${i}`, 'x'.repeat(20_000))))
    await scene.advance(2000)
    assert.equal([...new Set(writes.map(({ state }) => state))], ['done', 'DISK_FAILING'])
    await scene.stop(primary)
    run.start(primary)
    run.untilReady()
    assert.is(await (await scene.connect(primary))('DBSIZE'), `:${writes.filter(({ error }) => !error).length}`)
  })
}

for (const nodes of [1, 3]) {
  for (const isSharded of [false, true]) {
    scenario(
      'full volumes refuse every kind of write and no read, until there is room',
      { nodes, isSharded },
      async (scene) => {
        const first = await scene.connect(scene.primary)
        await first('SET a 1')
        await first('RPUSH list x')
        await scene.advance(1000)
        for (const name of scene.names) FAULTS.full(scene.disk(name))
        await scene.advance(5000)
        for (const name of scene.names) {
          const say = await scene.connect(name)
          const writes = [
            'SET a 2',
            'INCR a',
            'DEL a',
            'MSET a 2 b 2',
            'RENAME a b',
            'BLPOP list 1',
            'LMOVE list b LEFT LEFT',
            'FLUSHALL',
            "EVAL return(redis.call('INCR','a')) 1 a",
            "EVAL return(redis.call('INCR','a')) 2 a b",
          ]
          if (!isSharded) writes.push("EVAL return(redis.call('FLUSHDB')) 0")
          for (const write of writes) assert.match(await say(write), /^-MISCONF/, write)
          for (const command of ['MULTI', 'INCR a', 'INCR a']) await say(command)
          assert.match(await say('EXEC'), /^-MISCONF/)
          for (const read of ['GET a', "EVAL return(redis.call('GET','a')) 2 a b"]) assert.is(await say(read), '$1 1')
          assert.ok(scene.run.instance(name).node.ready().ok)
        }
        scene.disk(scene.replicas[0] ?? scene.primary).capacityBytes = 2 ** 40
        await scene.advance(10_000)
        assert.is(await first('INCR a'), ':2')
      },
    )
  }

  scenario('a pipeline onto a slow volume keeps its order, and stays close to the disk', { nodes }, async (scene) => {
    const { primary, run } = scene
    scene.disk(primary).syncedBytesPerMs = 4000
    const client = await RawClient.connect({
      host: '127.0.0.1',
      port: await scene.portOf(scene.replicas[0] ?? primary),
    })
    const script = "redis.call('SET', 'v', ARGV[1]) return redis.call('INCR', 'n')"
    const value = 'x'.repeat(15_000)
    let [mostBytes, waits] = [0, 0]
    const watch = (): void => {
      const unsynced = scene
        .disk(primary)
        .files.values()
        .reduce((sum, file) => sum + file.bytes.length - file.syncedBytes, 0)
      mostBytes = Math.max(mostBytes, unsynced + scene.log(primary).stats().behindBytes)
      if (scene.log(primary).admission === 'wait') waits++
      assert.is(ask(run.instance(primary).node.cache, getOf('n')).state, 'done', 'a read waits')
      timer = run.clock.after(10, watch)
    }
    let timer = run.clock.after(0, watch)
    const pair = Buffer.concat([encodeCommand(['SET', 'v', value]), encodeCommand(['INCR', 'n'])])
    const commands = Array.from({ length: 1600 }, (_, i) =>
      i < 800 ? pair : encodeCommand(['EVAL', script, '0', value]),
    )
    const replies = await scene.during(client.exchange([Buffer.concat(commands)], 2400)).finally(() => client.close())
    const counts = replies.map(String).filter((reply) => reply !== '+OK\r\n')
    for (const [i, reply] of counts.entries()) assert.is(reply, `:${i + 1}\r\n`)
    timer.cancel()
    assert.ok(waits > 0 && mostBytes < 5 * MIB, `${mostBytes} bytes`)
  })
}

scenario('writes that wait for a hung volume are refused in the end', { nodes: 1 }, async (scene) => {
  const say = await scene.connect(scene.primary)
  FAULTS.hung(scene.disk(scene.primary))
  await say('SET a 1')
  await scene.advance(2000)
  assert.match(await say('SET a 2'), /^-MISCONF/)
})

scenario('a transaction that the log cannot hold is not confirmed', { nodes: 1 }, async (scene) => {
  const say = await scene.connect(scene.primary)
  await say('SET a', 'x'.repeat(1_000_000))
  await say('MULTI')
  for (let i = 0; i < 220; i++) await say('COPY a b REPLACE')
  assert.match(await say('EXEC'), /^-NOTCONFIRMED/)
})

for (const index of [0, 1]) {
  for (const cause of ['full', 'broken', 'hung', 'stopping'] as const) {
    scenario(
      `replica ${index} is full and stops no write, and a ${cause} primary avoids it`,
      { nodes: 3 },
      async (scene) => {
        const { primary, replicas, run } = scene
        const [full, healthy] = [replicas[index] as string, replicas[1 - index]]
        const say = await scene.connect(full)
        FAULTS.full(scene.disk(full))
        await scene.advance(10_000)
        assert.equal([await say('FLUSHALL'), await say('INCR n')], ['+OK', ':1'])
        if (cause === 'stopping') run.stop(primary, () => {})
        else FAULTS[cause](scene.disk(primary))
        for (let ms = 0; ms < 20_000; ms += 10) {
          run.clock.advance(10)
          assert.is.not(scene.primary, full)
        }
        assert.equal([scene.primary, await say('INCR n')], [healthy, ':2'])
      },
    )
  }
}

scenario('a stopping primary still hands over if all other volumes are full', { nodes: 3 }, async (scene) => {
  const { primary, replicas, run } = scene
  for (const name of replicas) FAULTS.full(scene.disk(name))
  await scene.advance(10_000)
  run.instance(primary).node.leave(false)
  await scene.advance(2000)
  assert.ok(replicas.includes(scene.primary))
})

test.run()
