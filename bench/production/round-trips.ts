/**
 * A round trip of 2 ms between members, as between zones. The members advertise the address of a
 * proxy that delays their streams, because many kernels of virtual machines lack netem.
 */
import { createSocket } from 'node:dgram'
import { createConnection, createServer, type Socket } from 'node:net'
import { HOST, SERVER_CORE } from '../machine.ts'
import type { Section } from '../report.ts'
import { median, type Plan } from '../rounds.ts'
import { Clients, connect, fill, keyOf, send, VALUE } from './clients.ts'
import { DEFAULT_STORE_MIB, Pods } from './pods.ts'

const PROXY_HOST = '127.0.0.2'
const ROUND_TRIP_MS = 2
const PIPELINE = 100
/** At this rate, a read often waits for the answer to the previous batch. */
const RATE = 500

export async function measureZones({ quick }: Plan): Promise<Section> {
  using proxy = new DelayingProxy()
  const plan = { cores: String(SERVER_CORE), onPorts: (ports: readonly number[]) => proxy.listen(ports) }
  await using pods = await Pods.start(3, DEFAULT_STORE_MIB, plan, { 'advertise-host': PROXY_HOST })
  await fill(pods.all, PIPELINE)
  const line = await connect(pods.at(0))
  const time = async (commands: string[][], roundTripMs: number): Promise<number> => {
    proxy.delayMs = roundTripMs / 2
    const beganMs = performance.now()
    await send(line, ...commands)
    return performance.now() - beganMs
  }
  const reads = Array.from({ length: PIPELINE }, (_, i) => ['GET', keyOf(i)])
  // Only a forwarded read is slowed by a long round trip.
  let forwarded = 0
  while ((await time([['GET', keyOf(forwarded)]], 200)) < 200) forwarded++
  const mixed = Array.from({ length: PIPELINE / 5 }, (_, i) => [
    ['GET', keyOf(i)],
    ['SET', `string:${i}`, VALUE],
    ['INCR', `counter:${i}`],
    ['HSET', `hash:${i}`, 'field', VALUE],
    ['EXPIRE', `hash:${i}`, '60'],
  ]).flat()
  const rows: string[][] = []
  const add = async (
    name: string,
    rounds: number,
    measure: (roundTripMs: number) => Promise<number>,
  ): Promise<void> => {
    const pairs: [number, number][] = []
    for (let i = 0; i < (quick ? rounds / 5 : rounds); i++) pairs.push([await measure(0), await measure(ROUND_TRIP_MS)])
    const [nearMs, farMs] = [median(pairs.map(([ms]) => ms)), median(pairs.map(([, ms]) => ms))]
    rows.push([name, ...[nearMs, farMs, (farMs - nearMs) / ROUND_TRIP_MS].map((figure) => figure.toFixed(2))])
  }
  const read = ['GET', keyOf(forwarded)]
  await add(`pipeline of ${PIPELINE} \`GET\``, 1000, (ms) => time(reads, ms))
  await add(`pipeline of ${PIPELINE} mixed reads and writes`, 1000, (ms) => time(mixed, ms))
  await add('a forwarded `GET`', 1000, (ms) => time([read], ms))
  using clients = new Clients([pods.at(0)], RATE, (own) => send(own, read))
  await add(`the same, ${RATE} per second`, 20, async (ms) => {
    proxy.delayMs = ms / 2
    return (await clients.report(500)).p50Ms
  })
  return {
    title: `A round trip of ${ROUND_TRIP_MS} ms between members`,
    text: 'Medians in ms. The pipelines use many slots. A proxy between the members adds the delay.',
    head: ['', 'without the delay', 'with it', 'added round trips'],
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

  /** Timers are too coarse for a delay of 1 ms. */
  readonly #poll = (): void => {
    while ((this.#queue[0]?.dueMs ?? Number.POSITIVE_INFINITY) <= performance.now()) this.#queue.shift()?.deliver()
    if (this.#queue.length > 0) setImmediate(this.#poll)
  }
}
