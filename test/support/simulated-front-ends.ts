/**
 * The RESP and HTTP servers of a simulated member, with sockets in memory. Clients exchange bytes
 * with the product's own connections, on virtual time.
 */
import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import type { ClientTls } from '../../src/connections/client-tls.ts'
import type { Clock } from '../../src/lib/clock.ts'
import { type Logger, SILENT } from '../../src/lib/logger.ts'
import type { Random } from '../../src/lib/random.ts'
import { httpServer } from '../protocols/http/harness.ts'
import type { Instance } from './cluster.ts'
import type { FakeClock } from './fake-clock.ts'
import { memoryOf } from './pipeline-scene.ts'
import { respClient } from './resp-server.ts'

export type Protocol = 'resp' | 'http'

/** The time that bytes need between a client and a member. */
const DELAY_MS = 0.02

/** The member's end of a connection: what its servers use of a `Socket`. Output never waits. */
class ServerSocket extends EventEmitter {
  readonly _handle = null
  readonly remoteAddress = '10.1.0.1'
  readonly remotePort = 40_000
  readonly writableLength = 0
  bytesRead = 0
  destroyed = false
  readonly #client: ClientSocket
  readonly #clocks: { readonly network: Clock; readonly member: Clock }

  constructor(client: ClientSocket, network: Clock, member: Clock) {
    super()
    this.#client = client
    this.#clocks = { network, member }
  }

  get writable(): boolean {
    return !this.destroyed
  }

  write(bytes: Buffer, sent?: () => void): boolean {
    const copy = Buffer.from(bytes)
    if (!this.destroyed && copy.length > 0) this.#clocks.network.after(DELAY_MS, () => this.#client.onData(copy))
    if (sent !== undefined) this.#clocks.member.soon(sent)
    return true
  }

  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    this.#clocks.member.soon(() => this.emit('close'))
    this.#clocks.network.after(DELAY_MS, () => {
      this.#client.isClosed = true
      this.#client.onClose()
    })
  }

  end = this.destroy
  resetAndDestroy = this.destroy
  setNoDelay(): void {}
}

export interface ClientSocket {
  isClosed: boolean
  onData: (bytes: Buffer) => void
  onClose: () => void
  write(bytes: Buffer): void
}

/**
 * The servers use `process.nextTick`, whose callbacks would wait until the whole simulation has
 * returned. Until the result is disposed, they run after each event of `clock`.
 */
export function simulateTicks(clock: FakeClock): Disposable {
  const { nextTick } = process
  const ticks: (() => void)[] = []
  const runTicks = (): void => {
    while (ticks.length > 0) ticks.shift()?.()
  }
  process.nextTick = (callback, ...values) => void ticks.push(() => callback(...values))
  clock.observer = runTicks
  return {
    [Symbol.dispose]: () => {
      process.nextTick = nextTick
      clock.observer = null
      runTicks()
    },
  }
}

export class SimulatedFrontEnds {
  readonly #instance: Instance
  readonly #network: Clock
  readonly #accept = new Map<Protocol, (socket: Socket) => void>()
  readonly #sockets: ServerSocket[] = []

  /** `network` is a clock that goes on while the member is paused or dead. */
  constructor(instance: Instance, network: Clock, random: Random, logger: Logger = SILENT) {
    this.#instance = instance
    this.#network = network
    // A server hands the layer of TLS the function that accepts sockets, and reads them by events.
    const tls = (protocol: Protocol): ClientTls =>
      ({
        protect: (accept) => {
          this.#accept.set(protocol, accept)
          return accept
        },
      }) as ClientTls
    const common = { cache: instance.node.cache, clock: instance.clock, clientMemory: memoryOf(instance), logger }
    const { commands } = respClient({ ...common, random, tls: tls('resp') })
    httpServer({ ...common, commands, tls: tls('http') })
  }

  connect(protocol: Protocol): ClientSocket {
    const { clock } = this.#instance
    const client: ClientSocket = {
      isClosed: false,
      onData: () => {},
      onClose: () => {},
      write: (bytes) =>
        void clock.after(DELAY_MS, () => {
          socket.bytesRead += bytes.length
          if (!socket.destroyed) socket.emit('data', bytes)
        }),
    }
    const socket = new ServerSocket(client, this.#network, clock)
    this.#sockets.push(socket)
    clock.run(() => this.#accept.get(protocol)?.(socket as unknown as Socket))
    return client
  }

  /** Closes all connections, as the kernel does when the process has ended. */
  end(): void {
    for (const socket of this.#sockets) socket.destroy()
  }
}
