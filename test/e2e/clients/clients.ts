/**
 * Clients of RESP, text and gRPC for checked keys. Keys and values are plain letters, so they need
 * no escaping.
 *
 * RESP and text use connections that reconnect like a client library (reconnecting-wire.ts). gRPC
 * uses @grpc/grpc-js without a retry policy. Only the fields for key and value are encoded and
 * decoded, so no proto files are needed.
 */
import {
  type Client,
  connectivityState,
  credentials,
  makeGenericClientConstructor,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import type { CheckedClient } from '../checked-keys.ts'
import { ReconnectingWire } from './reconnecting-wire.ts'

export interface CountingClient extends CheckedClient {
  /** Number of connections. */
  connections(): number
  /**
   * Number of requests that were repeated because the connection closed. gRPC repeats requests
   * itself, without reporting it.
   */
  repeats(): number
  close(): void
}

export interface Target {
  readonly host: string
  readonly port: number
}

const DEADLINE_MS = 3_000
const NOT_FOUND = 'ERROR: Key not found'

export function respClient(target: Target): CountingClient {
  const wire = new ReconnectingWire({ ...target, complete: isWholeReply })
  const ask = async (...args: readonly string[]) => (await wire.ask(Buffer.from(command(...args)))).toString()
  return {
    async write(key, value) {
      const reply = await ask('SET', key, value)
      if (reply !== '+OK\r\n') throw new Error(reply.slice(0, 120))
    },
    read: async (key) => valueIn(await ask('GET', key)),
    ...counting(wire),
  }
}

/**
 * Each write is one pipeline of plain commands, a script and a transaction, on two keys. Its
 * replies show whether each command ran once and in order. It begins by overwriting both keys, so
 * it can be repeated after a stopping member has answered only a part.
 */
export function pipeliningClient(target: Target): CountingClient {
  const [ok, pong] = ['+OK\r\n', '+PONG\r\n']
  /** The replies to the current write, or `null` during a read. */
  let expected: string | null = null
  const wire = new ReconnectingWire({
    ...target,
    complete: (bytes) => bytes.toString().endsWith(pong),
    mayCloseAfter: (bytes) => bytes.at(-1) === 0x0a && (expected === null || expected.startsWith(bytes.toString())),
  })
  const ask = async (commands: string) =>
    (await wire.ask(Buffer.from(commands + command('PING')))).toString().slice(0, -pong.length)
  return {
    async write(key, value) {
      const counter = `${key}-counter`
      const steps = [
        [command('MSET', key, '', counter, '0'), ok],
        [command('INCR', counter), ':1\r\n'],
        [command('EVAL', "return redis.call('INCR', KEYS[1])", '1', counter), ':2\r\n'],
        [command('APPEND', key, value), `:${value.length}\r\n`],
        [command('MULTI') + command('INCR', counter) + command('EXEC'), `${ok}+QUEUED\r\n*1\r\n:3\r\n`],
        [command('GET', counter), bulk('3')],
        [command('GET', key), bulk(value)],
      ]
      expected = steps.map(([, reply]) => reply).join('')
      const replies = await ask(steps.map(([request]) => request).join(''))
      if (replies !== expected) throw new Error(JSON.stringify(replies.slice(0, 400)))
    },
    async read(key) {
      expected = null
      // After a reconnect, a replica of the profile read-heavy could rightly return an older value.
      return valueIn((await ask(command('READWRITE') + command('GET', key))).slice(ok.length))
    },
    ...counting(wire),
  }
}

export function textClient(target: Target): CountingClient {
  const wire = new ReconnectingWire({ ...target, complete: (bytes) => bytes.at(-1) === 0x0a })
  const ask = async (line: string) => (await wire.ask(Buffer.from(`${line}\n`))).toString().trimEnd()
  return {
    async write(key, value) {
      const answer = await ask(`SET ${key} ${value}`)
      if (answer !== 'OK') throw new Error(answer.slice(0, 120))
    },
    async read(key) {
      const answer = await ask(`GET ${key}`)
      if (answer === NOT_FOUND) return null
      if (answer.startsWith('ERROR: ')) throw new Error(answer.slice(0, 120))
      return answer
    },
    ...counting(wire),
  }
}

export function grpcClient({ host, port }: Target): CountingClient {
  // Channels to one address would otherwise share a connection.
  const client = new CacheClient(`${host}:${port}`, credentials.createInsecure(), {
    'grpc.use_local_subchannel_pool': 1,
  })
  let connections = 0
  const channel = client.getChannel()
  const watch = (): void => {
    const state = channel.getConnectivityState(false)
    if (state === connectivityState.READY) connections++
    if (state !== connectivityState.SHUTDOWN)
      channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => watch())
  }
  watch()
  const call = (method: 'Get' | 'Set', request: Buffer): Promise<Buffer> =>
    new Promise((resolve, reject) => {
      const path = `/jackdaw.cache.v1.Cache/${method}`
      const done = (error: ServiceError | null, answer?: Buffer) =>
        error === null ? resolve(answer ?? Buffer.alloc(0)) : reject(error)
      client.makeUnaryRequest(path, asIs, asIs, request, { deadline: Date.now() + DEADLINE_MS }, done)
    })
  return {
    async write(key, value) {
      await call('Set', Buffer.concat([field(1, key), field(2, value)]))
    },
    async read(key) {
      try {
        return firstField(await call('Get', field(1, key)))
      } catch (error) {
        if ((error as ServiceError).code === status.NOT_FOUND) return null
        throw error
      }
    },
    connections: () => connections,
    repeats: () => 0,
    close: () => client.close(),
  }
}

const CacheClient = makeGenericClientConstructor({}, 'Cache') as unknown as new (
  ...args: ConstructorParameters<typeof Client>
) => Client

function counting(wire: ReconnectingWire): Pick<CountingClient, 'connections' | 'repeats' | 'close'> {
  return { connections: () => wire.connections, repeats: () => wire.repeats, close: () => wire.close() }
}

function asIs(bytes: Buffer): Buffer {
  return bytes
}

function command(...args: readonly string[]): string {
  return `*${args.length}\r\n${args.map(bulk).join('')}`
}

function bulk(text: string): string {
  return `$${Buffer.byteLength(text)}\r\n${text}\r\n`
}

/** Returns the value in a reply to GET. */
function valueIn(reply: string): string | null {
  if (reply === '$-1\r\n') return null
  if (!reply.startsWith('$')) throw new Error(reply.slice(0, 120))
  return reply.slice(reply.indexOf('\r\n') + 2, -2)
}

/** For replies to SET and GET: one line, or a string after its length. */
function isWholeReply(bytes: Buffer): boolean {
  const line = bytes.indexOf('\r\n')
  if (line < 0) return false
  if (bytes[0] !== 0x24) return true
  const length = Number(bytes.toString('latin1', 1, line))
  return length < 0 || bytes.length >= line + 2 + length + 2
}

/** A field of bytes in Protocol Buffers. */
function field(number: number, text: string): Buffer {
  const bytes = Buffer.from(text)
  const head: number[] = [(number << 3) | 2]
  let length = bytes.length
  for (; length > 0x7f; length >>>= 7) head.push((length & 0x7f) | 0x80)
  head.push(length)
  return Buffer.concat([Buffer.from(head), bytes])
}

/** Returns the first field of a message. */
function firstField(message: Buffer): string {
  if (message[0] !== ((1 << 3) | 2)) throw new Error(`what came is no value: ${message.toString('hex', 0, 40)}`)
  let [length, shift, at] = [0, 0, 1]
  for (; ((message[at] ?? 0) & 0x80) !== 0; at++, shift += 7) length |= ((message[at] as number) & 0x7f) << shift
  length |= (message[at] as number) << shift
  return message.toString('utf8', at + 1, at + 1 + length)
}
