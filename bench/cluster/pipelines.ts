/**
 * A load with several connections. Each one sends a pipeline of commands, and the next one after
 * all responses. The keys are given, so that all of them can belong to one member. A response with
 * an unexpected length ends the benchmark.
 *
 * redis-benchmark cannot do this: its keys are in one slot or in all slots.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { encodeCommand } from '../../test/support/raw-resp.ts'

export type Command = 'GET' | 'SET'

export interface PipelinePlan {
  readonly address: string
  readonly port: number
  readonly connections: number
  readonly depth: number
  readonly command: Command
  readonly keys: readonly string[]
  readonly value: string
  readonly requests: number
}

const SILENCE_MS = 30_000

/** Returns the requests per second. Rejects if a response is wrong or missing. */
export async function runPipelines(plan: PipelinePlan): Promise<number> {
  const { address, port, connections, depth, command, keys, value, requests } = plan
  const { request, reply } = respCommand(command, value)
  const batches: Buffer[] = []
  for (let at = 0; at + depth <= keys.length; at += depth)
    batches.push(Buffer.concat(keys.slice(at, at + depth).map(request)))
  const sockets = await Promise.all(
    Array.from({ length: connections }, async () => {
      const socket = connect({ host: address, port, noDelay: true })
      await once(socket, 'connect')
      return socket
    }),
  )
  const due = Math.ceil(requests / depth)
  let sent = 0
  // All connections share the sequence of keys, so that the first requests set every key.
  const next = (): Buffer | undefined => (sent < due ? batches[sent++ % batches.length] : undefined)
  const startedMs = performance.now()
  try {
    await Promise.all(sockets.map((socket) => runOne(socket, depth * reply.length, next)))
  } finally {
    for (const socket of sockets) socket.destroy()
  }
  return requests / ((performance.now() - startedMs) / 1_000)
}

interface Encoding {
  readonly request: (key: string) => Buffer
  readonly reply: string
}

function respCommand(command: Command, value: string): Encoding {
  return command === 'SET'
    ? { request: (key) => encodeCommand([command, key, value]), reply: '+OK\r\n' }
    : { request: (key) => encodeCommand([command, key]), reply: `$${value.length}\r\n${value}\r\n` }
}

/** Sends pipelines until `next` returns undefined. */
function runOne(socket: Socket, dueBytes: number, next: () => Buffer | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    let missing = 0
    const go = (): void => {
      const batch = next()
      if (batch === undefined) {
        resolve()
        return
      }
      missing = dueBytes
      socket.write(batch)
    }
    socket.on('data', (bytes: Buffer) => {
      missing -= bytes.length
      if (missing < 0 || bytes[0] === 0x2d) reject(new Error(`unexpected response ${bytes.toString('latin1', 0, 80)}`))
      else if (missing === 0) go()
    })
    socket.setTimeout(SILENCE_MS, () => reject(new Error(`no response for ${SILENCE_MS} ms`)))
    socket.on('error', reject)
    socket.on('close', () => reject(new Error('the connection was closed')))
    go()
  })
}
