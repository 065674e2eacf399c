/** Servers for tests of exports and imports. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { dirname } from 'node:path'
import { readEntries } from '../../../src/cli/dump-entries.ts'
import { dumpLines, openExport } from '../../../src/cli/export.ts'
import { importEntries } from '../../../src/cli/import.ts'
import { JackdawClient } from '../../../src/client/index.ts'
import { localCache } from '../../support/local-cache.ts'
import { RedisServer } from '../../support/redis-server.ts'
import { respClient } from '../../support/resp-server.ts'

/** A server, with a client for each database. */
export class Peer {
  /** The folder of the data of a Redis server. */
  readonly folder: string
  readonly #address: string
  readonly #clients = new Map<number, JackdawClient>()
  readonly #close: () => unknown

  private constructor(port: number, close: () => unknown, folder: string = '') {
    this.folder = folder
    this.#address = `127.0.0.1:${port}`
    this.#close = close
  }

  static async jackdaw(): Promise<Peer> {
    const server = respClient({ cache: localCache().cache })
    return new Peer(await server.listen('127.0.0.1', 0), () => server.close(0))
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

  async lines(): Promise<string> {
    const { pages } = await openExport(this.client(), ({ database }) => this.client(database))
    let lines = ''
    for await (const some of dumpLines(pages, () => {})) lines += some
    return lines
  }

  /** Returns the numbers of stored entries and of skipped ones. */
  async load(file: string | Buffer): Promise<unknown[]> {
    const counts = { imported: 0, asText: 0, skipped: new Map<string, number>() }
    const chunks = async function* (): AsyncGenerator<Buffer> {
      yield Buffer.from(file)
    }
    const entries = readEntries(chunks(), Date.now())
    await importEntries(
      (database) => this.client(database),
      entries,
      counts,
      () => {},
    )
    return [counts.imported, Object.fromEntries(counts.skipped)]
  }

  async close(): Promise<void> {
    for (const client of this.#clients.values()) client.destroy()
    await this.#close()
  }
}
