/**
 * How often a pipeline waits for other members. The members advertise the address of a
 * proxy that delays their streams, because many kernels of virtual machines lack netem.
 */
import { createSocket } from 'node:dgram'
import { createConnection, createServer, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { CALLERS, pipelineOf, USES } from '../../test/support/pipeline-uses.ts'
import { HOST } from '../machine.ts'
import type { Section } from '../report.ts'
import { median, type Plan } from '../rounds.ts'
import { connect, send } from './clients.ts'
import { DEFAULT_STORE_MIB, Pods } from './pods.ts'

const PROXY_HOST = '127.0.0.2'
/** So long that the speed of the machine hardly matters. */
const ROUND_TRIP_MS = 50
/** Until slots have moved to their members. */
const SETTLE_MS = 10_000

export async function measureRoundTrips({ rounds }: Plan): Promise<Section> {
  const rows = Object.keys(USES).map((name) => [name])
  for (const profile of ['cache', 'read-heavy', 'store']) {
    using proxy = new DelayingProxy()
    const plan = { onPorts: (ports: readonly number[]) => proxy.listen(ports) }
    await using pods = await Pods.start(3, DEFAULT_STORE_MIB, plan, { profile, 'advertise-host': PROXY_HOST })
    await pause(SETTLE_MS)
    const primary = await pods.primary()
    const forwarder = pods.at(pods.at(0) === primary ? 1 : 0)
    for (const member of profile === 'store' ? [primary, forwarder] : [forwarder]) {
      const line = await connect(member)
      for (const [i, use] of Object.values(USES).entries()) {
        const time = async (roundTripMs: number): Promise<number> => {
          proxy.delayMs = roundTripMs / 2
          await pause(2 * ROUND_TRIP_MS)
          const beganMs = performance.now()
          await send(line, ...pipelineOf(use))
          return performance.now() - beganMs
        }
        const addedMs: number[] = []
        for (let round = 0; round < rounds; round++) addedMs.push((await time(ROUND_TRIP_MS)) - (await time(0)))
        rows[i]?.push(Math.max(0, median(addedMs) / ROUND_TRIP_MS).toFixed(0))
      }
    }
  }
  return {
    title: `Round trips for ${CALLERS} callers`,
    text: `All callers send their commands at once, on one connection. A proxy gives the streams between three members a round trip of ${ROUND_TRIP_MS} ms. The figures are the added time, in round trips.`,
    head: ['each caller sends', '`cache`', '`read-heavy`', '`store`, at the primary', '`store`, forwarded'],
    rows,
    notes: [],
  }
}

/** Passes TCP and UDP from `PROXY_HOST` to the same ports of `HOST`. Only TCP is delayed. */
class DelayingProxy implements Disposable {
  delayMs = 0
  readonly #listeners: { close(): void }[] = []
  readonly #queue: { readonly dueMs: number; readonly deliver: () => void }[] = []

  listen(ports: readonly number[]): void {
    const udp = new Map(ports.map((port) => [port, createSocket('udp4').bind(port, PROXY_HOST)]))
    for (const [port, socket] of udp) {
      socket.on('message', (packet, from) => udp.get(from.port)?.send(packet, port, HOST))
      const server = createServer({ noDelay: true, allowHalfOpen: true }, (near) => {
        const far = createConnection({ host: HOST, port, noDelay: true, allowHalfOpen: true })
        this.#pipe(near, far)
        this.#pipe(far, near)
      })
      this.#listeners.push(socket, server.listen(port, PROXY_HOST))
    }
  }

  [Symbol.dispose](): void {
    for (const listener of this.#listeners) listener.close()
  }

  #pipe(from: Socket, to: Socket): void {
    from.on('data', (bytes) => this.#delay(() => to.write(bytes)))
    from.on('end', () => this.#delay(() => to.end()))
    from.on('error', () => to.destroy())
  }

  #delay(deliver: () => void): void {
    if (this.#queue.push({ dueMs: performance.now() + this.delayMs, deliver }) === 1) this.#poll()
  }

  readonly #poll = (): void => {
    while ((this.#queue[0]?.dueMs ?? Number.POSITIVE_INFINITY) <= performance.now()) this.#queue.shift()?.deliver()
    if (this.#queue.length > 0) setTimeout(this.#poll, 1)
  }
}
