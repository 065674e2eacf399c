/**
 * Free ports of loopback, for other processes and for servers that bind a port twice. They are
 * below the range for outgoing connections (32768 and above), which therefore cannot take them
 * meanwhile.
 *
 * The ports are divided into blocks. A test process owns a block by listening on its first port
 * until the process exits, so parallel test processes never choose the same ports.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'

const HOST = '127.0.0.1'
const FIRST = 10_000
const BLOCK_PORTS = 200
const BLOCKS = 100

/** The unused ports of the newest block of this process. */
let unused: number[] = []

/** Returns consecutive ports that are free for TCP and UDP, other ones in each call. */
export async function freePorts(count: number): Promise<number[]> {
  for (;;) {
    while (unused.length < count) unused = await takeBlock()
    const ports = unused.splice(0, count)
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return ports
  }
}

async function takeBlock(): Promise<number[]> {
  for (let i = 0; i < BLOCKS; i++) {
    const first = FIRST + ((process.pid + i) % BLOCKS) * BLOCK_PORTS
    const lock = await listen(first)
    if (lock === null) continue
    lock.unref()
    return Array.from({ length: BLOCK_PORTS - 1 }, (_, offset) => first + 1 + offset)
  }
  throw new Error('no block of ports is free')
}

async function isFree(port: number): Promise<boolean> {
  const tcp = await listen(port)
  if (tcp === null) return false
  await once(tcp.close(), 'close')
  const udp = createSocket('udp4').bind(port, HOST)
  try {
    await once(udp, 'listening')
    return true
  } catch {
    return false
  } finally {
    await once(udp.close(), 'close')
  }
}

/** Returns `null` if the port is in use. */
function listen(port: number): Promise<Server | null> {
  const server = createServer().listen(port, HOST)
  return once(server, 'listening').then(
    () => server,
    () => null,
  )
}
