/**
 * Near caches: RESP3 clients that keep what they read in their own memory, and drop it when their
 * member says that it has changed (CLIENT TRACKING). Others write, delete and expire the same keys.
 * No client may keep a value for longer than `BOUND_MS` after its member would read another one.
 */

import { Arguments } from '../../../../src/commands/arguments.ts'
import { CommandStats } from '../../../../src/commands/execute/command-stats.ts'
import { Dispatcher, type DispatcherContext } from '../../../../src/commands/execute/dispatcher.ts'
import { InFlightRequestPool } from '../../../../src/commands/execute/in-flight-request.ts'
import type { Output } from '../../../../src/commands/execute/pipeline.ts'
import { ReplyWriter } from '../../../../src/commands/reply-writer.ts'
import { CommandTrace } from '../../../../src/commands/session/command-trace.ts'
import { ErrorStats } from '../../../../src/commands/session/error-stats.ts'
import { KeyTracking } from '../../../../src/commands/session/key-tracking.ts'
import { type RespServerState, Session, type SessionControl } from '../../../../src/commands/session/session.ts'
import { COMMANDS } from '../../../../src/commands/table/command-list.ts'
import { CommandTable } from '../../../../src/commands/table/command-table.ts'
import { SILENT } from '../../../../src/lib/logger.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import { Entry } from '../../../../src/model/entry.ts'
import { slotOf } from '../../../../src/model/slot.ts'
import { accessWith } from '../../../support/access.ts'
import { clientMemory, NO_FLOW } from '../../../support/client-memory.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { deleteOf, setOf } from '../../../support/operations.ts'
import { elementsOf, endOfReply } from '../../../support/raw-resp.ts'
import type { Plan } from '../plan.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'
import { ClientLoop } from './client-loop.ts'

const CLIENTS = 4
const KEYS = Array.from({ length: 12 }, (_, i) => Buffer.from(`near-${i}`))
const READ_EVERY_MS = 15
export const LOOK_EVERY_MS = 50
/**
 * A second without a confirmation from a primary, the intervals in which the member and this watch
 * look, and the delay of the network.
 */
const BOUND_MS = 1000 + 50 + LOOK_EVERY_MS + 100
const NONE = '_\r\n'

export interface Kept {
  readonly reply: string
  /** Since when the member would read something else. -1 if it would not. */
  wrongSinceMs: number
}

/** The RESP server of a member without sockets. */
class Server {
  readonly instance: Instance
  readonly #context: DispatcherContext
  readonly #server: RespServerState
  #sessions = 0

  constructor(instance: Instance, table: CommandTable) {
    const { cache } = instance.node
    const { clock } = instance
    this.instance = instance
    // What GET and CLIENT use.
    this.#server = {
      access: accessWith(),
      clock,
      cluster: false,
      trace: new CommandTrace(clock),
      errorStats: new ErrorStats(),
      sessions: new Map(),
      tracking: new KeyTracking(cache.cluster, clock),
      pause: null,
      handover: { isHolding: false },
    } as unknown as RespServerState
    this.#context = {
      cache,
      table,
      logger: SILENT,
      requestPool: new InFlightRequestPool(clock),
      commandStats: new CommandStats(clock, table.all, () => {}),
      nowhere: new ReplyWriter({ take: () => true }, 64),
      maxTransactionBytes: 2 ** 20,
      maxReplyBytes: 2 ** 20,
      redirects: null,
    } as unknown as DispatcherContext
  }

  connect(control: SessionControl, output: Output): Dispatcher {
    const { cache } = this.instance.node
    const session = new Session({
      id: ++this.#sessions,
      address: '',
      localAddress: '',
      local: true,
      server: this.#server,
      control,
      cache,
    })
    session.protocol = 3
    return new Dispatcher(session, output, this.#context)
  }
}

/** A client, its connection, and what it keeps. */
class Client {
  readonly server: Server
  readonly kept = new Map<string, Kept>()
  readonly #dispatcher: Dispatcher
  readonly #source = { args: new Arguments(), own: (): void => {} }
  readonly #waiting: Buffer[][] = []
  /** The keys of the reads without a reply, and `null` for other commands. */
  readonly #asked: (string | null)[] = []
  readonly #writer: ReplyWriter
  #received = Buffer.alloc(0)
  #isDue = false

  constructor(server: Server) {
    this.server = server
    this.#writer = new ReplyWriter({ take: (bytes, end) => this.#take(bytes, end) }, 4096)
    const memory = clientMemory({}, server.instance.clock)
    const account = memory.open({ description: 'near cache', evict: () => {}, measureOutput: () => 0 }, NO_FLOW)
    const control = {
      ended: false,
      fail: (error: unknown) => {
        throw error
      },
      send: (write: (reply: ReplyWriter) => void) => write(this.#reply()),
    } as unknown as SessionControl
    this.#dispatcher = server.connect(control, {
      reply: () => this.#reply(),
      source: this.#source,
      account,
      ticket: memory.work.newTicket(),
      replied: (one) => one.release(),
      proceed: () => this.#execute(),
      onAdmission: () => this.#execute(),
    })
    this.#send(null, 'CLIENT', 'TRACKING', 'ON')
  }

  get isIdle(): boolean {
    return this.#asked.length === 0
  }

  read(keys: readonly string[]): void {
    for (const key of keys) this.#send(key, 'GET', key)
  }

  #send(key: string | null, ...words: readonly string[]): void {
    this.#asked.push(key)
    this.#waiting.push(words.map((word) => Buffer.from(word)))
    this.server.instance.clock.run(() => this.#execute())
  }

  #execute(): void {
    for (let words = this.#waiting[0]; words !== undefined; words = this.#waiting[0]) {
      const { args } = this.#source
      args.reset(Buffer.concat(words))
      let at = 0
      for (const { length } of words) {
        args.add(at, at + length)
        at += length
      }
      if (!this.#dispatcher.execute(args)) return
      this.#waiting.shift()
    }
  }

  #reply(): ReplyWriter {
    this.#writer.protocol = 3
    if (!this.#isDue) {
      this.#isDue = true
      this.server.instance.clock.soon(() => {
        this.#isDue = false
        this.#writer.flush()
      })
    }
    return this.#writer
  }

  #take(bytes: Buffer, end: number): boolean {
    this.#received = Buffer.concat([this.#received, bytes.subarray(0, end)])
    for (
      let length = endOfReply(this.#received, 0);
      length > 0;
      length = this.#received.length === 0 ? 0 : endOfReply(this.#received, 0)
    ) {
      this.#handle(this.#received.subarray(0, length))
      this.#received = this.#received.subarray(length)
    }
    return true
  }

  #handle(reply: Buffer): void {
    if (reply.toString('latin1', 0, 1) === '>') {
      const keys = elementsOf(elementsOf(reply)?.[1] ?? reply)
      if (keys === null) this.kept.clear()
      else for (const key of keys) this.kept.delete(key.toString().split('\r\n')[1] as string)
      return
    }
    const key = this.#asked.shift()
    const text = reply.toString('latin1')
    if (typeof key === 'string' && !text.startsWith('-')) this.kept.set(key, { reply: text, wrongSinceMs: -1 })
  }
}

interface NearCachesParts {
  readonly trace: Trace
  readonly verdict: Verdict
}

export class NearCaches {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: NearCachesParts
  readonly #random: SeededRandom
  readonly #writers: ClientLoop
  readonly #table = new CommandTable(COMMANDS)
  readonly #servers = new Map<Instance, Server>()
  readonly #clients: (Client | null)[] = new Array(CLIENTS).fill(null)
  #active = false
  #writes = 0

  constructor(cluster: Cluster, plan: Plan, parts: NearCachesParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#random = new SeededRandom(plan.seed ^ 0x4ea2)
    this.#writers = new ClientLoop(cluster, this.#random, () => this.#write())
  }

  start(): void {
    if (!this.#plan.nearCaches) return
    this.#active = true
    this.#writers.start()
    for (let i = 0; i < CLIENTS; i++) this.#read(i)
    this.#look()
  }

  stop(): void {
    this.#writers.stop()
  }

  get idle(): boolean {
    return this.#writers.idle
  }

  /** At rest. */
  judge(): void {
    this.#cluster.clock.advance(BOUND_MS)
    for (const client of this.#clients) {
      for (const [key, { wrongSinceMs }] of client?.kept ?? [])
        if (wrongSinceMs >= 0)
          this.#parts.verdict.broken('near caches are current', `a client keeps an old value of ${key} at rest`)
    }
    this.#active = false
  }

  #write(): void {
    const key = KEYS[Math.floor(this.#random.next() * KEYS.length)] as Buffer
    const operation = this.#random.next() < 0.2 ? deleteOf(key) : setOf(key, String(++this.#writes))
    this.#writers.ask<string>(
      (instance, respond) => instance.node.cache.execute(operation, (error, _) => respond(error?.code ?? 'done')),
      () => {},
    )
  }

  /** Lets a client read keys that it does not have. */
  #read(i: number): void {
    if (!this.#active) return
    this.#cluster.clock.after(READ_EVERY_MS * (0.5 + this.#random.next()), () => this.#read(i))
    const client = this.#clients[i] ?? null
    if (client === null || client.server.instance.clock.dead || !client.server.instance.accepting) {
      this.#clients[i] = this.#connect()
      return
    }
    if (!client.isIdle) return
    const missing = KEYS.map(String).filter((key) => !client.kept.has(key))
    const from = Math.floor(this.#random.next() * missing.length)
    client.read(missing.slice(from, from + 3))
  }

  #connect(): Client | null {
    const instances = [...this.#cluster.instances.values()].filter(
      (instance) => instance.accepting && !instance.clock.paused && instance.node.ready().ok,
    )
    const instance = instances[Math.floor(this.#random.next() * instances.length)]
    if (instance === undefined) return null
    let server = this.#servers.get(instance)
    if (server === undefined) {
      server = new Server(instance, this.#table)
      this.#servers.set(instance, server)
    }
    return new Client(server)
  }

  #look(): void {
    if (!this.#active) return
    this.#cluster.clock.after(LOOK_EVERY_MS, () => this.#look())
    for (const client of this.#clients)
      if (client !== null) findOutdated(this.#cluster, client.server.instance, client.kept, this.#parts.verdict)
  }
}

/** Compares the copies of a client with what its member would read. Call it in `LOOK_EVERY_MS`. */
export function findOutdated(
  cluster: Cluster,
  instance: Instance,
  copies: ReadonlyMap<string, Kept>,
  verdict: Verdict,
): void {
  const nowMs = cluster.clock.now()
  for (const [key, kept] of copies) {
    const reply = replyOf(cluster, instance, key)
    if (reply === null || reply === kept.reply) kept.wrongSinceMs = -1
    else if (kept.wrongSinceMs < 0) kept.wrongSinceMs = nowMs
    else if (nowMs - kept.wrongSinceMs > BOUND_MS) {
      const what = `${instance.name} lets a client keep ${JSON.stringify(kept.reply)} of ${key} instead of ${JSON.stringify(reply)}`
      verdict.broken('near caches are current', what)
      kept.wrongSinceMs = nowMs
    }
  }
}

/** The reply to a GET at this member now. `null` if no member would answer. */
export function replyOf({ instances }: Cluster, { name, node, clock }: Instance, text: string): string | null {
  if (clock.dead || clock.paused) return null
  const key = Buffer.from(text)
  const slot = slotOf(key)
  const route = node.internals.replication.route(slot)
  const owner = route === null ? undefined : instances.get(route === 'here' ? name : route)
  if (owner === undefined || owner.clock.paused || !owner.node.internals.replication.executes(slot)) return null
  const entry = new Entry()
  if (!owner.node.internals.store.peek(key, 0, key.length, entry) || entry.tombstone || entry.isTagInvalidated)
    return NONE
  return `$${entry.valueEnd - entry.valueStart}\r\n${entry.valueBytes()}\r\n`
}
