/**
 * Free ports of loopback that stay free until a member binds them, and while it is down. They are
 * below the range from which the kernel chooses for port 0 and for outgoing connections (32768 and
 * above).
 *
 * The ports are divided into blocks. A process owns a block by listening on its first port until
 * the process exits, so parallel clusters never choose the same ports.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'

export const HOST = '127.0.0.1'
/** The blocks lie between the ports of Memcached (11211) and MongoDB (27017). */
const FIRST = 12_000
const BLOCK_PORTS = 200
const BLOCKS = 75

/** The unused ports of the newest block of this process. */
let unused: number[] = []

/** Returns consecutive ports that are free for TCP and UDP, other ones in each call. */
export async function freePorts(count: number): Promise<number[]> {
  for (;;) {
    while (unused.length < count) unused = await takeBlock()
    const ports = unused.splice(0, count)
    if (await areFree(ports)) return ports
  }
}

export async function areFree(ports: readonly number[]): Promise<boolean> {
  return (await Promise.all(ports.map(isFree))).every(Boolean)
}

async function takeBlock(): Promise<number[]> {
  for (let i = 0; i < BLOCKS; i++) {
    const first = FIRST + ((process.pid + i) % BLOCKS) * BLOCK_PORTS
    const lock = await listen(first)
    if (lock === null) continue
    lock.unref()
    return Array.from({ length: BLOCK_PORTS - 1 }, (_, offset) => first + 1 + offset)
  }
  throw new Error(`no block of ports from ${FIRST} to ${FIRST + BLOCKS * BLOCK_PORTS - 1} is free`)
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
  const server = createServer((socket) => socket.destroy()).listen(port, HOST)
  return once(server, 'listening').then(
    () => server,
    () => null,
  )
}
