/**
 * History: for each key, the requests of the clients with their responses, and every change that a
 * primary has stored. A change knows its request and the entry that it replaced, and a response has
 * the version that its request found or wrote. So the check needs no search for an order.
 */
import type { AckMode } from '../../../../src/cache/operation.ts'
import { Entry } from '../../../../src/model/entry.ts'
import { slotOf } from '../../../../src/model/slot.ts'
import { formatVersion, type Version } from '../../../../src/model/version.ts'
import type { Term } from '../../../../src/placement/index.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { keyPrefixOf, type Plan } from '../plan.ts'
import { type Span, seconds, type Timeline } from '../timeline.ts'
import type { Verdict } from '../verdict.ts'
import { type Command, type Content, contentOf, type KeyType, originOf } from './commands.ts'

/** The span is from sending until the response. */
export interface Request extends Span {
  /** Unique in a run. */
  readonly n: number
  readonly command: Command
  readonly ack: AckMode
  readonly maxStaleMs: number
  /** For a read that a replica is known to have answered: the term that the replica follows. */
  readonly replicaTerm: Term | null
  /** The previous command of its transaction. */
  readonly follows: Request | null
  /** The member that the client asked. */
  through: string
  /** `ok`, the code of an error, or `silence`. */
  said: string
  /** `refused`: an error that says that nothing was written. */
  fate: 'acknowledged' | 'refused' | 'unknown'
  response: Response | null
  /** A replica has it: by `ack`, or as WAIT said. */
  isConfirmed: boolean
}

export interface Response {
  readonly existed: boolean
  readonly version: string
  readonly reply: Content
}

/** An entry or tombstone that a primary has stored. */
export interface Write {
  readonly request: Request
  readonly instance: Instance
  readonly term: Term | null
  /** No two writes of a key have the same time. */
  readonly atMs: number
  readonly version: Version
  /** `null` for a tombstone. */
  readonly content: Content | null
  /** The value that the primary had. `null` if the key was missing. */
  readonly found: Write | null
  /** The primary was on the larger side of a partition. */
  readonly isInMajority: boolean
}

export class KeyHistory {
  readonly key: string
  readonly slot: number
  readonly type: KeyType
  readonly requests: Request[] = []
  readonly writes: Write[] = []

  constructor(key: string, type: KeyType) {
    this.key = key
    this.slot = slotOf(Buffer.from(key))
    this.type = type
  }

  writeOf(version: string): Write | undefined {
    return this.writes.findLast((write) => formatVersion(write.version) === version)
  }

  /** A line for each of the last requests up to `last`, and for those in `marked`. */
  story(last: Request, marked: readonly Request[]): string {
    const sent = this.requests.filter(({ fromMs }) => fromMs <= last.toMs)
    const writing = sent.filter((request) => request.command.effect !== 'read').slice(-STORY_REQUESTS)
    return sent
      .filter((request) => request === last || marked.includes(request) || writing.includes(request))
      .map((request) => `\n    ${this.#lineOf(request)}`)
      .join('')
  }

  #lineOf(request: Request): string {
    const { n, command, ack, maxStaleMs, fromMs, toMs, through, said, response, isConfirmed } = request
    const option = command.effect !== 'read' ? ACKS[ack] : maxStaleMs > 0 ? `max-stale ${maxStaleMs}` : 'primary'
    const result = response === null ? '' : ` [${response.reply}] ${response.existed ? response.version : 'missing'}`
    const writes = this.writes
      .filter((write) => write.request === request)
      .map(({ instance, atMs, version, content, found, isInMajority }) => {
        const by = `${instance.name}${isInMajority ? ' (majority)' : ''}`
        const what = `[${content ?? 'deleted'}] ${formatVersion(version)}`
        return `; ${seconds(atMs)} ${by} wrote ${what} over ${found === null ? 'nothing' : `#${found.request.n}`}`
      })
    const asked = `#${n} ${command.name} (${option}) ${seconds(fromMs)} to ${seconds(toMs)} through ${through}`
    return `${asked}: ${said}${isConfirmed ? ', confirmed' : ''}${writes.join('') || result}`
  }
}

const ACKS = ['local', 'replica', 'all']
const STORY_REQUESTS = 12
/** Separates the writes of one turn. */
const INSTANT_MS = 1e-6

export class History {
  readonly keys = new Map<string, KeyHistory>()
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #timeline: Timeline
  readonly #verdict: Verdict
  readonly #found = new Entry()

  constructor(cluster: Cluster, plan: Plan, timeline: Timeline, verdict: Verdict) {
    this.#plan = plan
    this.#timeline = timeline
    this.#cluster = cluster
    this.#verdict = verdict
  }

  add(type: KeyType): KeyHistory {
    const n = this.keys.size
    const history = new KeyHistory(`${keyPrefixOf(this.#plan, n)}${type}:${n}`, type)
    this.keys.set(history.key, history)
    return history
  }

  /** Records the writes of a member. `Operation.origin` has the number of their request. */
  started(instance: Instance): void {
    const { replication } = instance.node.internals
    const write = replication.write.bind(replication)
    replication.write = (entry, slot, ...rest) => {
      const history = this.keys.get(entry.keyBytes().toString())
      if (history === undefined) return write(entry, slot, ...rest)
      const stored = this.#storedAt(instance, history)
      const content = contentOf(entry)
      const n = entry.origin === '' ? originOf(content) : Number(entry.origin)
      const version = { ms: entry.ms, counter: entry.counter, writer: entry.writer }
      const result = write(entry, slot, ...rest)
      const request = history.requests.findLast((one) => one.n === n)
      const nowMs = this.#cluster.clock.now()
      if (request === undefined)
        this.#verdict.broken('no phantom writes', `${instance.name} writes [${content}] to ${history.key} unasked`)
      else if (result === 'applied')
        history.writes.push({
          request,
          instance,
          term: replication.term(slot),
          atMs: Math.max(nowMs, (history.writes.at(-1)?.atMs ?? 0) + INSTANT_MS),
          version,
          content,
          found: stored?.content ? stored : null,
          isInMajority: this.#timeline.isInMajority(instance),
        })
      return result
    }
  }

  #storedAt({ name, node }: Instance, history: KeyHistory): Write | null {
    const key = Buffer.from(history.key)
    const found = this.#found
    if (!node.internals.store.peek(key, 0, key.length, found)) return null
    const write = history.writeOf(formatVersion(found))
    if (write === undefined && !found.tombstone)
      this.#verdict.broken('no phantom writes', `${name} has ${key} as ${formatVersion(found)}, which nobody wrote`)
    return write ?? null
  }
}
