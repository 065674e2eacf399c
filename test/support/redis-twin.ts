/**
 * Sends the same commands to redis-server and to Jackdaw, and compares the replies. With
 * `TWIN_CLUSTER=sharded` or `unsharded`, Jackdaw is one of three processes, and forwards.
 */
import { forwardingPort, threeMembers } from './forwarding-member.ts'
import { localCache } from './local-cache.ts'
import { type Argument, encodeCommand, RawClient } from './raw-resp.ts'
import { RedisServer } from './redis-server.ts'
import { alike, likenessOf } from './resp-likeness.ts'
import { respClient } from './resp-server.ts'

const BATCH = 50
/** Number of commands before a difference that are printed. */
const SHOWN = 8
const SHOWN_CHARACTERS = 300

type Alike = (command: readonly Argument[], wanted: Buffer, answered: Buffer) => boolean

const alikeByName: Alike = ([name], wanted, answered) => alike(likenessOf(name as Argument), [], wanted, answered)

export interface Server {
  readonly port: number
  close(): Promise<void>
}

/** Starts the Jackdaw side of a comparison. */
export async function startServer(): Promise<Server> {
  const { TWIN_CLUSTER } = process.env
  if (TWIN_CLUSTER === undefined) {
    const server = respClient({ cache: localCache().cache })
    return { port: await server.listen('127.0.0.1', 0), close: () => server.close(0) }
  }
  const processes = threeMembers(TWIN_CLUSTER)
  await processes.startAll()
  return { port: await forwardingPort(processes), close: () => processes.close() }
}

export class RedisTwin {
  readonly #redis: RedisServer
  readonly #server: Server
  readonly theirs: RawClient
  readonly ours: RawClient
  readonly #sent: string[] = []

  private constructor(redis: RedisServer, server: Server, theirs: RawClient, ours: RawClient) {
    this.#redis = redis
    this.#server = server
    this.theirs = theirs
    this.ours = ours
  }

  static async start(protocol: 2 | 3 = 2, program?: string): Promise<RedisTwin> {
    const redis = await RedisServer.start({}, program)
    const server = await startServer()
    const theirs = await RawClient.connect({ path: redis.path })
    const ours = await RawClient.connect({ port: server.port, host: '127.0.0.1' })
    for (const client of [theirs, ours]) await client.ask('HELLO', String(protocol))
    return new RedisTwin(redis, server, theirs, ours)
  }

  /**
   * Sends the commands together. Throws at the first reply that is not `alike`. By default, only
   * the order of unordered replies may differ.
   */
  async run(commands: readonly (readonly Argument[])[], alike: Alike = alikeByName): Promise<void> {
    const input = Buffer.concat(commands.map(encodeCommand))
    const [wanted, answered] = await Promise.all(
      [this.theirs, this.ours].map((client) => client.exchange([input], commands.length)),
    )
    for (const [i, command] of commands.entries()) {
      this.#sent.push(shown(command.join(' ')))
      const [one, other] = [wanted?.[i] as Buffer, answered?.[i] as Buffer]
      if (alike(command, one, other)) continue
      throw new Error(
        `${this.#sent.slice(-SHOWN).join('\n')}\nredis-server: ${shown(one)}\njackdaw:      ${shown(other)}`,
      )
    }
    this.#sent.splice(0, this.#sent.length - SHOWN)
  }

  /** Sends one command for each line, with words between spaces. */
  async runLines(lines: string, alike?: Alike): Promise<void> {
    for (const line of lines.trim().split('\n')) await this.run([line.trim().split(' ')], alike)
  }

  async close(): Promise<void> {
    this.theirs.close()
    this.ours.close()
    await this.#server.close()
    await this.#redis.close()
  }
}

/** Runs `count` commands on new servers. */
export async function compareWithRedis(count: number, next: () => Argument[], alike?: Alike): Promise<void> {
  const twin = await RedisTwin.start()
  try {
    for (let done = 0; done < count; done += BATCH) await twin.run(Array.from({ length: BATCH }, next), alike)
  } finally {
    await twin.close()
  }
}

function shown(text: string | Buffer): string {
  return JSON.stringify(text.toString('latin1').slice(0, SHOWN_CHARACTERS))
}
