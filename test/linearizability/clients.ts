/**
 * Clients that send all kinds of commands for a few keys through all members, and record them.
 *
 * Some wait for each reply, and so they all stop at the start of a failover. Another one sends on a
 * timer, so that requests of different ages wait at different members. Each request has a
 * connection to itself while it waits.
 *
 * Many concurrent writes of one key can explain almost any result. So a further client sends pairs
 * to keys of its own: it replaces a value, changes it a little later without waiting, and reads it.
 *
 * Each queue (`queue.ts`) has one waiting client at each member, so it is used on both sides of a
 * partition.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Process } from '../support/processes.ts'
import { elementsOf, RawClient } from '../support/raw-resp.ts'
import { until } from '../support/until.ts'
import { isRead, nowUs, type Operation } from './history.ts'
import { SCRIPTS, scriptCall } from './queue.ts'
import { TWIN_COMMANDS, twinCalls, twinReply } from './twins.ts'

const KEYS = 8
const PAIR_KEYS = 48
const QUEUES = 4
const TWINS = 3
const WAITING_CLIENTS = 4
const PAUSE_MS = 5
const QUEUE_PAUSE_MS = 25
/**
 * The search is exponential in the number of concurrent operations of a key. So the timer leaves
 * `SPREAD_MS` between the requests of a key that does not respond, and stops at `MAX_OPEN`.
 */
const SPREAD_MS = 300
const MAX_OPEN = 10
/**
 * A write of unknown outcome is concurrent with all later operations. While a key has this many
 * open or unknown writes, it only gets reads. A queue allows fewer, because nothing overwrites it.
 */
const MAX_UNDECIDED = { key: 8, queue: 6 }
/** Increments of one argument never reach the next one, so each value has one origin. */
const ARGUMENT_STEP = 100_000

const SWAP = `if redis.call('TYPE', KEYS[1]).ok ~= 'string' then return false end
  local old = redis.call('GET', KEYS[1])
  redis.call('SET', KEYS[1], ARGV[1])
  return old`

/** By the name in the model: how often it is sent, and its words. */
const COMMANDS: Record<string, readonly [weight: number, words: (key: string, argument: string) => string[]]> = {
  GET: [3, (key) => ['GET', key]],
  SET: [2, (key, argument) => ['SET', key, argument]],
  'SET NX': [1, (key, argument) => ['SET', key, argument, 'NX']],
  DEL: [3, (key) => ['DEL', key]],
  EXPIRE: [2, (key) => ['EXPIRE', key, '3600']],
  PERSIST: [1, (key) => ['PERSIST', key]],
  INCR: [2, (key) => ['INCR', key]],
  RPUSH: [2, (key, argument) => ['RPUSH', key, argument]],
  LPOP: [1, (key) => ['LPOP', key]],
  LRANGE: [1, (key) => ['LRANGE', key, '0', '-1']],
  HINCRBY: [1, (key) => ['HINCRBY', key, 'field', '1']],
  HGET: [1, (key) => ['HGET', key, 'field']],
  script: [2, (key, argument) => ['EVAL', SWAP, '1', key, argument]],
}
const DRAWN = byWeight(COMMANDS)
const DRAWN_SCRIPTS = byWeight(SCRIPTS)

/** Such operations are left out of the history, so the check fails if one has had an effect. */
const NOT_EXECUTED: ReadonlySet<string> = new Set(['TRYAGAIN', 'NOREPLICAS', 'CLUSTERDOWN'])
const UNKNOWN: ReadonlySet<string> = new Set(['OUTCOMEUNKNOWN', 'NOTCONFIRMED', 'closed'])

export class Clients {
  /** The members that get new requests. */
  readonly members: Set<Process>
  /** By code: the requests that failed. */
  readonly errors: Record<string, number> = {}
  /** The hash tags of the queues, which are their keys in the history. */
  readonly queues: readonly string[]
  readonly #ack: string
  readonly #keys: readonly string[]
  readonly #twins = new Set<string>()
  readonly #history: Operation[] = []
  /** By key: the number of replies. */
  readonly #replies = new Map<string, number>()
  /** Requests without a reply so far, the oldest first. */
  readonly #open = new Set<Operation>()
  readonly #unknown: Operation[] = []
  readonly #idle = new Map<Process, RawClient[]>()
  readonly #loops: Promise<void>[]
  #sent = 0
  #isRunning = true

  /** Begins to send. No key with the prefix may exist. */
  constructor(members: Iterable<Process>, prefix: string, ack: 'local' | 'replica') {
    this.members = new Set(members)
    this.#ack = ack
    this.#keys = Array.from({ length: KEYS }, (_, i) => `${prefix}-${i}`)
    this.#loops = Array.from({ length: WAITING_CLIENTS }, () => this.#repeat(() => this.#send(draw(this.#keys))))
    this.#loops.push(this.#repeat(() => this.#sendWithoutWaiting(draw(this.#keys))))
    for (let i = 0; i < PAIR_KEYS; i++) this.#loops.push(this.#repeat(() => this.#sendPair(`${prefix}-pair-${i}`)))
    this.queues = Array.from({ length: QUEUES }, (_, i) => `${prefix}-queue-${i}`)
    for (const queue of this.queues) {
      for (let i = 0; i < this.members.size; i++) {
        const send = (): Promise<void> => this.#send(queue, draw(DRAWN_SCRIPTS), [...this.members][i])
        this.#loops.push(this.#repeat(send, QUEUE_PAUSE_MS))
      }
    }
  }

  /** Begins to send requests for twins (`twins.ts`). A crash may separate those. */
  addTwins(): void {
    for (let i = 0; i < TWINS; i++) {
      const twins = `${this.#keys[0]}-twins-${i}`
      this.#twins.add(twins)
      for (let client = 0; client < 2; client++)
        this.#loops.push(this.#repeat(() => this.#send(twins, draw(TWIN_COMMANDS))))
    }
  }

  /** Waits for this many further replies for each key and queue. */
  async progress(replies: number): Promise<void> {
    const before = new Map(this.#replies)
    const further = (key: string): number => (this.#replies.get(key) ?? 0) - (before.get(key) ?? 0)
    const keys = [...this.#keys, ...this.queues, ...this.#twins]
    await until(() => keys.every((key) => further(key) >= replies), `${replies} replies for each key`)
  }

  /** Waits for the last replies, and returns the history. */
  async stop(): Promise<Operation[]> {
    this.#isRunning = false
    await Promise.all(this.#loops)
    await until(() => this.#open.size === 0, 'the last replies')
    for (const connection of [...this.#idle.values()].flat()) connection.close()
    return this.#history
  }

  async #repeat(step: () => Promise<void> | void, pauseMs: number = PAUSE_MS): Promise<void> {
    while (this.#isRunning) {
      await step()
      await sleep(pauseMs)
    }
  }

  #sendWithoutWaiting(key: string): void {
    const open = [...this.#open].filter((operation) => operation.key === key)
    const sinceLastMs = (nowUs() - (open.at(-1)?.sentUs ?? 0)) / 1000
    if (open.length < 2 || (open.length < MAX_OPEN && sinceLastMs >= SPREAD_MS)) void this.#send(key)
  }

  async #sendPair(key: string): Promise<void> {
    await sleep(Math.random() * 2 * SPREAD_MS)
    const replaced = this.#send(key, draw(['SET', 'SET', 'DEL']))
    await sleep(SPREAD_MS)
    await Promise.all([replaced, this.#send(key, draw(['EXPIRE', 'INCR', 'script']))])
    await this.#send(key, 'GET')
  }

  async #send(key: string, wanted: string = draw(DRAWN), member: Process = draw([...this.members])): Promise<void> {
    const isQueue = wanted in SCRIPTS
    const undecided = [...this.#open, ...this.#unknown].filter((other) => other.key === key && !isRead(other))
    const mayWrite = undecided.length < MAX_UNDECIDED[isQueue ? 'queue' : 'key']
    const read = isQueue ? 'inspect' : 'GET'
    const command = mayWrite ? wanted : read
    const argument = String(++this.#sent * ARGUMENT_STEP)
    const operation: Operation = {
      key,
      member: member.name,
      command,
      argument,
      reply: null,
      sentUs: nowUs(),
      repliedUs: 0,
    }
    this.#open.add(operation)
    const isTwins = this.#twins.has(key)
    const calls = isTwins
      ? twinCalls(command, key, argument)
      : [COMMANDS[command]?.[1](key, argument) ?? scriptCall(command, key, argument)]
    const reply = await this.#ask(member, calls)
    operation.repliedUs = nowUs()
    this.#open.delete(operation)
    if (reply === null) return
    if (NOT_EXECUTED.has(reply) || UNKNOWN.has(reply)) {
      this.errors[reply] = (this.errors[reply] ?? 0) + 1
      if (NOT_EXECUTED.has(reply) || isRead(operation)) return
      this.#unknown.push(operation)
    } else {
      operation.reply = isTwins ? twinReply(reply) : reply
      this.#replies.set(key, (this.#replies.get(key) ?? 0) + 1)
    }
    this.#history.push(operation)
  }

  /** Returns the last reply or the code of its error, and `null` if nothing could be sent. */
  async #ask(member: Process, calls: readonly (readonly string[])[]): Promise<string | null> {
    const idle = this.#idle.get(member) ?? []
    this.#idle.set(member, idle)
    const connection = idle.pop() ?? (await this.#connect(member).catch(() => null))
    if (connection === null) return null
    let reply: Buffer | null = null
    for (const words of calls) {
      reply = await connection.ask(...words).catch(() => null)
      if (reply === null) break
    }
    if (reply === null) {
      connection.close()
      return 'closed'
    }
    idle.push(connection)
    return textOf(reply)
  }

  async #connect({ host, respPort }: Process): Promise<RawClient> {
    const connection = await RawClient.connect({ host, port: respPort })
    const reply = textOf(await connection.ask('CLIENT', 'ACK', this.#ack))
    if (reply === 'OK') return connection
    connection.close()
    throw new Error(`CLIENT ACK: ${reply}`)
  }
}

function textOf(reply: Buffer): string {
  const elements = elementsOf(reply)
  if (elements !== null) return elements.map(textOf).join(' ')
  const [line = '', bulk = ''] = reply.toString('latin1').split('\r\n')
  return line.startsWith('$') ? bulk : (line.slice(1).split(' ')[0] as string)
}

function byWeight(table: Record<string, readonly [weight: number, unknown]>): string[] {
  return Object.entries(table).flatMap(([name, [weight]]) => Array.from({ length: weight }, () => name))
}

function draw<T>(items: readonly T[]): T {
  return items[Math.floor(Math.random() * items.length)] as T
}
