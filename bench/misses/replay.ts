/** Replays a trace as a look-aside cache is used: a read, and a write after a miss. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { HOST } from '../machine.ts'
import type { Read, Trace } from './traces.ts'

/** Each request has a reply of one line, which a value may follow. */
export interface Protocol {
  get(key: string): string
  set(read: Read): string
  /** The bytes after the line. */
  rest(line: string): number
  readonly miss: string
  /** The replies to a write that do not end the replay. */
  readonly written: readonly string[]
}

const BATCH = 32

/** `msPerSecond` converts the times to live. */
export function resp(msPerSecond: number): Protocol {
  const command = (...words: string[]): string =>
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
  return {
    get: (key) => command('GET', key),
    set: ({ key, bytes, ttl }) =>
      command('SET', key, 'v'.repeat(bytes), ...(ttl === 0 ? [] : ['PX', String(Math.ceil(ttl * msPerSecond))])),
    rest: (line) => (/^\$\d/.test(line) ? Number(line.slice(1)) + 2 : 0),
    miss: '$-1',
    written: ['+OK'],
  }
}

/** The meta commands. */
export const MEMCACHED: Protocol = {
  get: (key) => `mg ${key}\r\n`,
  set: ({ key, bytes, ttl }) => `ms ${key} ${bytes} T${ttl}\r\n${'v'.repeat(bytes)}\r\n`,
  rest: () => 0,
  miss: 'EN',
  // memcached refuses a write if it cannot evict in the size class. The key then misses again.
  written: ['HD', 'SERVER_ERROR out of memory storing object'],
}

/** Spreads the reads over `durationMs`, and returns the miss ratio. Throws if a request fails. */
export async function replay({ reads }: Trace, port: number, protocol: Protocol, durationMs: number): Promise<number> {
  const socket = connect({ host: HOST, port, noDelay: true })
  await once(socket, 'connect')
  const lines = linesOf(socket, protocol)
  const ask = async (requests: readonly string[]): Promise<string[]> => {
    socket.write(requests.join(''), 'latin1')
    const replies: string[] = []
    while (replies.length < requests.length) replies.push(...(await lines.next()).value)
    return replies
  }
  const startMs = performance.now()
  let missed: Read[] = []
  let repeated: Read[] = []
  let misses = 0
  try {
    for (let i = 0; i < reads.length || repeated.length > 0; i += BATCH) {
      const earlyMs = startMs + (durationMs * i) / reads.length - performance.now()
      if (earlyMs > 1) await pause(earlyMs)
      // The second read of a key waits for the next batch, after the write of a miss.
      const batch = repeated
      const keys = new Set<string>()
      repeated = []
      for (const read of reads.slice(i, i + BATCH)) {
        if (keys.has(read.key)) repeated.push(read)
        else batch.push(read)
        keys.add(read.key)
      }
      const replies = await ask([...missed.map(protocol.set), ...batch.map(({ key }) => protocol.get(key))])
      const refusal = replies.splice(0, missed.length).find((reply) => !protocol.written.includes(reply))
      if (refusal !== undefined) throw new Error(`a write has failed: ${refusal}`)
      const error = replies.find((reply) => reply.startsWith('-'))
      if (error !== undefined) throw new Error(`a read has failed: ${error}`)
      missed = batch.filter((_, n) => replies[n] === protocol.miss)
      misses += missed.length
    }
  } finally {
    socket.destroy()
  }
  return misses / reads.length
}

/** The lines of the replies, without values, as they arrive. */
async function* linesOf(chunks: AsyncIterable<Buffer>, protocol: Protocol): AsyncGenerator<string[], never> {
  let unread: Buffer = Buffer.alloc(0)
  let skip = 0
  for await (const chunk of chunks) {
    const bytes = unread.length === 0 ? chunk : Buffer.concat([unread, chunk])
    const lines: string[] = []
    let at = skip
    for (let end = bytes.indexOf('\n', at); end >= 0; end = bytes.indexOf('\n', at)) {
      const line = bytes.toString('latin1', at, end - 1)
      lines.push(line)
      at = end + 1 + protocol.rest(line)
    }
    skip = Math.max(0, at - bytes.length)
    unread = bytes.subarray(at)
    yield lines
  }
  throw new Error('the server has closed the connection')
}
