/** The backup of unsharded databases is the state of one moment, or it fails. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Command, JackdawClient } from '../../packages/client/src/index.ts'
import { openExport } from '../../src/cli/backup-restore/backup.ts'
import { writeDumpLine } from '../../src/cli/backup-restore/dump-line.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import { rounds } from '../support/rounds.ts'
import { keysOf } from '../support/scene.ts'
import { SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: backups')

const KEYS = 12_000
const LISTS = 30

class BackupScene extends SimulatedResp {
  readonly #clients: JackdawClient[] = []

  constructor(nodes: number, seed: number) {
    super({ nodes, seed, node: { unshardedDatabases: 1, partition: 'refuse' } })
    this.run.clock.advance(10_000)
  }

  get primary(): string {
    return this.names.find((name) => this.run.instance(name).node.isPrimary(UNSHARDED_SLOT)) as string
  }

  async client(name: string): Promise<JackdawClient> {
    const client = new JackdawClient({ addresses: [`127.0.0.1:${await this.portOf(name)}`], requestTimeoutMs: 120_000 })
    this.#clients.push(client)
    return client
  }

  async write(client: JackdawClient, commands: readonly Command[]): Promise<void> {
    for (const reply of await this.during(client.pipeline(commands))) if (reply instanceof Error) throw reply
  }

  fill(client: JackdawClient): Promise<void> {
    return this.write(client, [
      ...keysOf('key', KEYS).map((key, i) => ['SET', key, key.repeat(10), 'TAGS', 1, `tag${i % 500}`]),
      ...keysOf('list', LISTS).map((key) => ['RPUSH', key, ...keysOf(key, 1000)]),
    ])
  }

  /** Returns the sorted lines of database 0. */
  async backUp(client: JackdawClient, afterPage: () => unknown = () => {}): Promise<string[]> {
    const { pages } = await this.during(
      openExport(
        client,
        () => client,
        ({ reason }) => assert.unreachable(reason),
      ),
    )
    const iterator = pages[Symbol.asyncIterator]()
    const lines: string[] = []
    for (let page = await iterator.next(); !page.done; page = await this.during(iterator.next())) {
      const entries = page.value.entries.filter(({ database }) => database === 0)
      lines.push(...entries.map(writeDumpLine))
      if (entries.length > 0) await afterPage()
    }
    return lines.sort()
  }

  [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients) client.destroy()
    return this.close()
  }
}

for (let seed = 1; seed <= rounds(2, 4); seed++) {
  test(`a backup under writes equals one that was made just before, through any member (seed ${seed})`, async () => {
    await using scene = new BackupScene(seed % 2 === 0 ? 1 : 3, seed)
    const random = new SeededRandom(seed)
    const pick = (prefix: string, count: number): string => `${prefix}${randomBelow(random, count)}`
    const writer = await scene.client(scene.primary)
    const say = await scene.connect(scene.names.find((name) => name !== scene.primary) ?? scene.primary)
    const changes = (): Command[] => [
      ['LMOVE', pick('list', LISTS), pick('list', LISTS), 'LEFT', 'RIGHT'],
      ['SETRANGE', pick('key', KEYS), 0, pick('', 1000)],
      ['COPY', pick('key', KEYS), pick('key', 2 * KEYS), 'REPLACE'],
      ['DEL', pick('key', KEYS)],
      ['EXPIRE', pick('key', KEYS), 100_000],
      ['INVALIDATE', 'TAG', pick('tag', 500)],
    ]
    await scene.fill(writer)
    for (const name of scene.names) {
      const client = await scene.client(name)
      const wanted = await scene.backUp(client)
      assert.ok(wanted.length > 10_000)
      const found = await scene.backUp(client, async () => {
        await scene.write(writer, [...changes(), ...changes()])
        // This transaction has keys of two slots, so it locks them and sends its changes as deltas.
        for (const words of ['MULTI', `LPOP ${pick('list', LISTS)}`, 'COPY key0 n DB 1']) await say(words)
        assert.match(await say('EXEC'), /^\*2 /)
      })
      assert.ok(found.join() === wanted.join(), `through ${name}`)
    }
  })
}

for (const event of ['crash', 'stop'] as const) {
  test(`a backup fails after a ${event} of the primary, and the next one is complete`, async () => {
    await using scene = new BackupScene(3, 1)
    const { primary, run } = scene
    const client = await scene.client(scene.names.find((name) => name !== primary) as string)
    await scene.fill(client)
    await scene.advance(2000)
    const failed = scene.backUp(client, async () => {
      if (!scene.names.includes(primary)) return
      if (event === 'crash') run.kill(primary)
      else run.stop(primary, () => {})
      await scene.advance(15_000)
    })
    assert.match(await failed.then(() => 'complete', String), 'must be started again: the primary has changed')
    assert.is((await scene.backUp(client)).length, KEYS + LISTS)
  })
}

test.run()
