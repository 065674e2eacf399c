/** Servers for tests of exports and imports. */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { dirname, join } from 'node:path'
import { JackdawClient } from '../../../packages/client/src/index.ts'
import { dumpLines, openExport } from '../../../src/cli/backup-restore/backup.ts'
import { readEntries } from '../../../src/cli/backup-restore/dump-entries.ts'
import type { Loss } from '../../../src/cli/backup-restore/losses.ts'
import { importEntries } from '../../../src/cli/backup-restore/restore.ts'
import { Collection } from '../../../src/collections/index.ts'
import { Entry } from '../../../src/model/entry.ts'
import { slotOf } from '../../../src/model/slot.ts'
import type { Store } from '../../../src/store/index.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { localCache } from '../../support/local-cache.ts'
import { RedisServer } from '../../support/redis-server.ts'
import { respClient } from '../../support/resp-server.ts'

function into(losses: string[]): (loss: Loss) => void {
  return ({ key, reason }) => void losses.push(key === undefined ? reason : `${key.subarray(0, 20)}: ${reason}`)
}

/** A server, with a client for each database. */
export class Peer {
  /** The folder of the data of a Redis server. */
  readonly #folder: string
  #store: Store | null = null
  readonly #address: string
  readonly #clients = new Map<number, JackdawClient>()
  readonly #close: () => unknown

  private constructor(port: number, close: () => unknown, folder: string = '') {
    this.#folder = folder
    this.#address = `127.0.0.1:${port}`
    this.#close = close
  }

  static async jackdaw({ maxValueBytes = 2 ** 20, connectionBytes = 2 ** 26 } = {}): Promise<Peer> {
    const { cache, store } = localCache({ limits: { maxKeyBytes: 1024, maxValueBytes } })
    const server = respClient({ cache, clientMemory: clientMemory({ connectionBytes }) })
    const peer = new Peer(await server.listen('127.0.0.1', 0), () => server.close(0))
    peer.#store = store
    return peer
  }

  /** The client connects to ports only. */
  static async redis(): Promise<Peer> {
    const redis = await RedisServer.start()
    const proxy: Server = createServer((client) => {
      const server = connect(redis.path)
      for (const socket of [client, server]) socket.on('error', () => {})
      client.pipe(server).pipe(client)
    })
    proxy.listen(0, '127.0.0.1')
    await once(proxy, 'listening')
    const close = (): Promise<void> => {
      proxy.close()
      return redis.close()
    }
    return new Peer((proxy.address() as AddressInfo).port, close, dirname(redis.path))
  }

  client(database: number = 0): JackdawClient {
    const known =
      this.#clients.get(database) ??
      new JackdawClient({ addresses: [this.#address], database, connectTimeoutMs: 60_000, requestTimeoutMs: 60_000 })
    this.#clients.set(database, known)
    return known
  }

  /** The size of a large collection of Jackdaw without its unused bytes. */
  packedBytes(name: string): number {
    const [key, entry] = [Buffer.from(name), new Entry()]
    if (this.#store?.peek(key, 0, key.length, entry, slotOf(key)) !== true) throw new Error(`there is no ${name}`)
    return new Collection().open(entry.value, entry.valueStart, entry.valueEnd).packedBytes
  }

  /** The `dump.rdb` of a Redis server. */
  async dump(): Promise<Buffer> {
    await this.client().command(['SAVE'])
    return readFile(join(this.#folder, 'dump.rdb'))
  }

  async lines(losses: string[] = []): Promise<string> {
    const { pages } = await openExport(this.client(), ({ database }) => this.client(database), into(losses))
    let lines = ''
    for await (const some of dumpLines(pages, () => {})) lines += some
    return lines
  }

  /** Returns the number of stored entries, and the losses in the order of the alphabet. */
  async load(file: string | Buffer, nowMs: number = Date.now()): Promise<[number, string[]]> {
    const counts = { imported: 0, asText: 0, expired: 0 }
    const losses: string[] = []
    const onLoss = into(losses)
    const chunks = async function* (): AsyncGenerator<Buffer> {
      yield Buffer.from(file)
    }
    const clientOf = (database: number): JackdawClient => this.client(database)
    await importEntries(readEntries(chunks(), onLoss), {
      clientOf,
      counts,
      nowMs: () => nowMs,
      onLoss,
    })
    return [counts.imported, losses.sort()]
  }

  async close(): Promise<void> {
    for (const client of this.#clients.values()) client.destroy()
    await this.#close()
  }
}
