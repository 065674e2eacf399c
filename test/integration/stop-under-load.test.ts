/**
 * Members are stopped while clients use `INCR` through one address, as with a Service. No client
 * may see an error, and no increment may be executed twice.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { Processes } from '../support/processes.ts'
import { PATIENT_CLIENT } from '../support/until.ts'

const test = suite('integration: a stop under load')

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const DRAIN_MS = 3000
const LOOPS = 10
/** Number of stops. Use more to find rare errors. */
const STOPS = Number(process.env['STOPS'] ?? 2)
/** How long a Service needs to notice that a pod is not ready. */
const LOOK_MS = 200

/** Forwards new connections to ready members in turn. */
class Service {
  readonly #processes: Processes
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #timer: NodeJS.Timeout
  #ready: number[] = []
  #next = 0

  private constructor(processes: Processes) {
    this.#processes = processes
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => this.#accept(client))
    this.#timer = setInterval(() => void this.#look(), LOOK_MS)
  }

  static async start(processes: Processes): Promise<Service> {
    const service = new Service(processes)
    await service.#look()
    service.#server.listen(0, '127.0.0.1')
    await once(service.#server, 'listening')
    return service
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  close(): void {
    clearInterval(this.#timer)
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  async #look(): Promise<void> {
    const members = [...this.#processes.members.values()]
    const answers = await Promise.all(
      members.map(({ adminUrl }) =>
        fetch(`${adminUrl}/readyz`).then(
          ({ ok }) => ok,
          () => false,
        ),
      ),
    )
    this.#ready = members.filter((_, i) => answers[i]).map(({ respPort }) => respPort)
  }

  #accept(client: Socket): void {
    const port = this.#ready[this.#next++ % this.#ready.length]
    if (port === undefined) {
      client.destroy()
      return
    }
    const member = connect({ port, host: '127.0.0.1', allowHalfOpen: true, noDelay: true })
    for (const [from, to] of [
      [client, member],
      [member, client],
    ] as const) {
      this.#sockets.add(from)
      from.on('error', () => to.destroy())
      from.on('close', () => this.#sockets.delete(from))
      from.pipe(to)
    }
  }
}

interface Counting {
  readonly name: string
  increment(): Promise<unknown>
  close(): Promise<unknown> | undefined
}

async function clientsOf(port: number): Promise<Counting[]> {
  const ioredis = new Redis({ host: '127.0.0.1', port })
  // With `none`, it reconnects to the same address. The default would ask members for another
  // address, which they do not know behind a Service.
  const nodeRedis = createClient({ socket: { host: '127.0.0.1', port }, maintEndpointType: 'none' })
  nodeRedis.on('error', () => {})
  await nodeRedis.connect()
  const jackdaw = new JackdawClient({ ...PATIENT_CLIENT, addresses: [`127.0.0.1:${port}`] })
  return [
    { name: 'ioredis', increment: () => ioredis.incr('ioredis'), close: () => ioredis.quit() },
    { name: 'node-redis', increment: () => nodeRedis.incr('node-redis'), close: () => nodeRedis.close() },
    { name: 'jackdaw', increment: () => jackdaw.increment('jackdaw'), close: () => jackdaw.close() },
  ]
}

test('INCR never fails while members are stopped and started again', async () => {
  const processes = new Processes(NAMES, { 'drain-ms': DRAIN_MS })
  let service: Service | null = null
  try {
    await processes.startAll()
    service = await Service.start(processes)
    const clients = await clientsOf(service.port)
    const errors: string[] = []
    const counts = new Map<string, number>()
    let stopping = false
    const loop = async ({ name, increment }: Counting): Promise<void> => {
      while (!stopping) {
        try {
          await increment()
          counts.set(name, (counts.get(name) ?? 0) + 1)
        } catch (error) {
          errors.push(`${name}: ${(error as Error).message}`)
        }
      }
    }
    const loops = clients.flatMap((client) => Array.from({ length: LOOPS }, () => loop(client)))
    for (let stop = 0; stop < STOPS; stop++) {
      const name = NAMES[stop % NAMES.length] as string
      assert.is(await processes.end(name, 'SIGTERM'), 0)
      processes.start(name)
      await processes.ready(name)
      if (STOPS > 2) console.log(stop, JSON.stringify([...counts]), errors)
    }
    stopping = true
    await Promise.all(loops)
    assert.equal(errors, [])
    for (const client of clients) {
      assert.is(await client.increment(), (counts.get(client.name) as number) + 1, client.name)
      await client.close()
    }
  } finally {
    service?.close()
    await processes.close()
  }
})

test.run()
