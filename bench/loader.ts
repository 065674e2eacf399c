/**
 * Fills a server with entries over one connection, and checks their number. Not part of the
 * measured time.
 *
 * It supports the Redis protocol and the text protocol of memcached. A reply other than the
 * expected one ends the benchmark.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { HOST } from './machine.ts'

export interface Exchange {
  readonly request: string
  readonly reply: string
}

export interface Dialect {
  /** Several writes in one request. */
  sets(pairs: readonly (readonly [key: string, value: string])[]): Exchange
  readonly flush: Exchange
  /** Checks the number of entries. `null` if the replies to the writes are sufficient. */
  holds(entries: number): Exchange | null
}

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`

export const REDIS: Dialect = {
  sets: (pairs) => ({
    request: pairs.map(([key, value]) => `*3\r\n${bulk('SET')}${bulk(key)}${bulk(value)}`).join(''),
    reply: '+OK\r\n'.repeat(pairs.length),
  }),
  flush: { request: '*1\r\n$8\r\nFLUSHALL\r\n', reply: '+OK\r\n' },
  holds: (entries) => ({ request: '*1\r\n$6\r\nDBSIZE\r\n', reply: `:${entries}\r\n` }),
}

export const MEMCACHED: Dialect = {
  // `noreply` suppresses only successful replies. The reply to `mn` follows after all errors.
  sets: (pairs) => ({
    request: `${pairs.map(([key, value]) => `set ${key} 0 0 ${value.length} noreply\r\n${value}\r\n`).join('')}mn\r\n`,
    reply: 'MN\r\n',
  }),
  flush: { request: 'flush_all\r\n', reply: 'OK\r\n' },
  holds: () => null,
}

const PAIRS_AT_A_TIME = 1_000
const REPLY_LIMIT_MS = 30_000

export class Loader {
  readonly #socket: Socket
  readonly #dialect: Dialect
  #received = ''
  #failure: Error | null = null
  #changed: () => void = () => {}

  private constructor(socket: Socket, dialect: Dialect) {
    this.#socket = socket
    this.#dialect = dialect
    socket.setEncoding('latin1')
    socket.on('data', (text: string) => {
      this.#received += text
      this.#changed()
    })
    const fail = (error: Error): void => {
      this.#failure ??= error
      this.#changed()
    }
    socket.on('error', fail)
    socket.on('close', () => fail(new Error('the server closed the connection')))
    socket.on('timeout', () => fail(new Error(`no response for ${REPLY_LIMIT_MS} ms`)))
  }

  static async connect(port: number, dialect: Dialect): Promise<Loader> {
    const socket = connect({ host: HOST, port, noDelay: true })
    await once(socket, 'connect')
    return new Loader(socket, dialect)
  }

  /** Sets `count` keys. Keys and values are ASCII. */
  async set(count: number, keyOf: (i: number) => string, value: string): Promise<void> {
    for (let from = 0; from < count; from += PAIRS_AT_A_TIME) {
      const pairs = Array.from(
        { length: Math.min(PAIRS_AT_A_TIME, count - from) },
        (_, i) => [keyOf(from + i), value] as const,
      )
      await this.#send(this.#dialect.sets(pairs))
    }
  }

  async flush(): Promise<void> {
    await this.#send(this.#dialect.flush)
  }

  /** Rejects unless the server has this number of entries. */
  async expect(entries: number): Promise<void> {
    const exchange = this.#dialect.holds(entries)
    if (exchange !== null) await this.#send(exchange)
  }

  close(): void {
    this.#socket.destroy()
  }

  async #send({ request, reply }: Exchange): Promise<void> {
    this.#received = ''
    this.#socket.setTimeout(REPLY_LIMIT_MS).write(request, 'latin1')
    while (this.#received.length < reply.length) {
      await new Promise<void>((resolve) => {
        this.#changed = resolve
        if (this.#failure !== null) resolve()
      })
      if (this.#failure !== null) throw this.#failure
      if (!reply.startsWith(this.#received))
        throw new Error(`unexpected response ${firstDifference(this.#received, reply)}`)
    }
    this.#socket.setTimeout(0)
  }
}

/** Returns the first line of a reply that differs from the expected one. */
function firstDifference(received: string, reply: string): string {
  const lines = reply.split('\r\n')
  return JSON.stringify(received.split('\r\n').find((line, i) => line !== lines[i]) ?? received)
}

/** Returns a key of 24 bytes. Consecutive numbers have keys in random order. */
export function mixedKey(i: number): string {
  const mixed = Math.imul(i, 0x9e3779b1) >>> 0
  return `user:${mixed.toString(16).padStart(8, '0')}:${String(i).padStart(10, '0')}`
}
