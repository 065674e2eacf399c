/**
 * A server over a real cache of one member, clients that speak bytes, and a cache whose answers a
 * test holds back.
 */

import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { Test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache, Cluster } from '../../../src/cache/cache.ts'
import type { Operation, Outcome } from '../../../src/cache/operation.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import type { Done } from '../../../src/model/errors.ts'
import { RespServer, type RespServerOptions } from '../../../src/protocols/resp/index.ts'
import { accessWith } from '../../support/access.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { localCache } from '../../support/local-cache.ts'
import { setOf } from '../../support/operations.ts'
import { PATIENCE_MS } from '../../support/until.ts'

export interface Running {
  readonly resp: RespServer
  readonly cache: Cache
  readonly port: number
  readonly errors: string[]
  /** With `ca`, the client uses TLS. */
  client(ca?: Buffer): Promise<Client>
  /** Closes the server and all clients. */
  close(): Promise<void>
}

export async function startServer(options: Partial<RespServerOptions> = {}): Promise<Running> {
  const local = localCache()
  const errors: string[] = []
  const settings = new Map([
    ['maxmemory', '1024'],
    ['save', ''],
  ])
  const resp = new RespServer({
    access: accessWith(undefined, local.clock),
    cache: local.cache,
    clock: local.clock,
    random: new SeededRandom(1),
    logger: { ...SILENT, error: (fields, message) => errors.push(`${message}: ${JSON.stringify(fields)}`) },
    version: '1.2.3',
    clientMemory: clientMemory(),
    maxClients: 100,
    idleTimeoutMs: 0,
    maxRequestBytes: 8 * 1024 * 1024,
    debugCommands: false,
    observe: () => {},
    info: () => [{ name: 'Memory', fields: [['used_memory', 42]] }],
    settings: {
      names: () => [...settings.keys()],
      get: (name) => settings.get(name) ?? '',
      refusal: (name) => (name === 'maxmemory' ? null : "can't set immutable config"),
      set: (name, value) => settings.set(name, value),
    },
    ...options,
  })
  const port = await resp.listen('127.0.0.1', 0)
  const clients: Client[] = []
  return {
    resp,
    cache: options.cache ?? local.cache,
    port,
    errors,
    client: async (ca) => {
      const client = await Client.connect(port, ca)
      clients.push(client)
      return client
    },
    close: async () => {
      for (const client of clients) client.destroy()
      await resp.close(50)
    },
  }
}

/**
 * Starts a server for a test of the suite. After each test its server is closed, and nothing may
 * have been logged as an error.
 */
export function serversOf(test: Test): (options?: Partial<RespServerOptions>) => Promise<Running> {
  let running: Running | null = null
  test.after.each(async () => {
    const errors = running?.errors ?? []
    await running?.close()
    running = null
    assert.equal(errors, [])
  })
  return async (options = {}) => {
    running = await startServer(options)
    return running
  }
}

/** A command as client libraries encode it. */
export function bulks(...words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
}

function brief(text: string): string {
  return JSON.stringify(text.length > 1000 ? `${text.slice(0, 1000)}... (${text.length} bytes)` : text)
}

/** Speaks bytes; text is latin1. */
export class Client {
  readonly socket: Socket
  #received = ''
  #closed = false
  #wake: () => void = () => {}

  private constructor(socket: Socket) {
    this.socket = socket
    socket.on('data', (piece) => {
      this.#received += piece.toString('latin1')
      this.#wake()
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      this.#closed = true
      this.#wake()
    })
  }

  static connect(port: number, ca?: Buffer): Promise<Client> {
    return new Promise((resolve, reject) => {
      const options = { host: '127.0.0.1', port, noDelay: true }
      const connected = (): void => {
        socket.off('error', reject)
        resolve(new Client(socket))
      }
      const socket = ca === undefined ? connect(options, connected) : connectTls({ ...options, ca }, connected)
      socket.once('error', reject)
    })
  }

  get received(): string {
    return this.#received
  }

  send(text: string): void {
    this.socket.write(text, 'latin1')
  }

  /** Inline commands, one a line; waits for exactly these replies, and fails when others come. */
  async ask(lines: string, expected: string): Promise<void> {
    this.send(lines.replaceAll('\n', '\r\n').concat('\r\n'))
    await this.expect(expected)
  }

  async expect(expected: string): Promise<void> {
    await this.until(() => this.#received.length >= expected.length, expected)
    const got = this.#received.slice(0, expected.length)
    this.#received = this.#received.slice(expected.length)
    if (got !== expected) throw new Error(`got ${brief(got)}, expected ${brief(expected)}`)
  }

  /** Everything up to and with `end`. */
  async readTo(end: string): Promise<string> {
    await this.until(() => this.#received.includes(end), end)
    const at = this.#received.indexOf(end) + end.length
    const text = this.#received.slice(0, at)
    this.#received = this.#received.slice(at)
    return text
  }

  /** Returns what was received and not read. */
  async closed(): Promise<string> {
    await this.until(() => this.#closed, 'the end of the connection')
    return this.#received
  }

  destroy(): void {
    this.socket.destroy()
  }

  async until(done: () => boolean, what: string): Promise<void> {
    const deadline = Date.now() + PATIENCE_MS
    while (!done()) {
      if (this.#closed && !done())
        throw new Error(`closed while waiting for ${brief(what)}; got ${brief(this.#received)}`)
      const left = deadline - Date.now()
      if (left <= 0) throw new Error(`no ${brief(what)} in time; got ${brief(this.#received)}`)
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, left)
        this.#wake = () => {
          clearTimeout(timer)
          resolve()
        }
      })
    }
  }
}

/** A cache with the key `n` and no memory for another one. */
export function fullCache(): Cache {
  const { cache } = localCache({ maxMemoryBytes: 1024 * 1024, evictionPolicy: 'noeviction' })
  cache.execute(setOf('n', '1'), () => {})
  for (const value of ['v'.repeat(10_000), 'v']) {
    let isFull = false
    for (let i = 0; !isFull; i++)
      cache.execute(setOf(`${value.length}:${i}`, value), (error, _) => (isFull = error !== null))
  }
  return cache
}

/** Returns the cache with some services of its cluster replaced. */
export function withCluster(real: Cache, replacements: Partial<Cluster>): Cache {
  const cluster = new Proxy(real.cluster, {
    get: (target, wanted) => {
      const value = Reflect.get(wanted in replacements ? replacements : target, wanted) as unknown
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
  return withMethod(real, 'cluster', cluster)
}

/** The same cache, but for one member. With another `execute` nothing is executed past it. */
export function withMethod<Name extends 'cluster' | 'execute' | 'transact'>(
  real: Cache,
  name: Name,
  replacement: Cache[Name],
): Cache {
  const changed: Cache = new Proxy(real, {
    get: (target, wanted) => {
      if (wanted === name) return replacement
      if (wanted === 'select') return () => changed
      if (wanted === 'executeBatch' && name === 'execute') return () => 0
      const value = Reflect.get(target, wanted, target) as unknown
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
  return changed
}

interface Held {
  readonly key: string
  readonly operation: Operation
  readonly done: Done<Outcome>
}

/** Executes operations on keys that `holds` names only when the test says so; all else at once. */
export class HeldCache {
  readonly cache: Cache
  readonly held: Held[] = []
  readonly #real: Cache

  constructor(real: Cache, holds: (key: string) => boolean) {
    this.#real = real
    const held = this.held
    this.cache = withMethod(real, 'execute', (operation, done) => {
      const key = operation.key.toString('latin1', operation.keyStart, operation.keyEnd)
      if (holds(key)) held.push({ key, operation: operation.copy(), done })
      else real.execute(operation, done)
    })
  }

  keys(): string[] {
    return this.held.map(({ key }) => key)
  }

  /** Executes the first held operation on `key`. */
  release(key: string): void {
    const at = this.held.findIndex((one) => one.key === key)
    const [one] = this.held.splice(at, 1)
    if (at < 0 || one === undefined) throw new Error(`nothing is held for ${key}`)
    this.#real.execute(one.operation, one.done)
  }
}
