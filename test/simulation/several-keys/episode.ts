/** An episode: a few clients send a few requests for keys that only they use. */
import type { Clock } from '../../../src/lib/clock.ts'
import { type Random, sample } from '../../../src/lib/random.ts'
import { pick } from '../../support/pick.ts'
import { Commands, KINDS, type Kind, MIXES, type Way } from './kinds.ts'
import { type Result, send } from './send.ts'
import type { Command } from './server-model.ts'
import type { Connection, Service } from './service.ts'

/** The search of the checker grows quickly with the length of a history. */
const REQUESTS = 21
const KINDS_OF_A_MIX = 3
/** Together, these reads take longer than a slot rests after the write of another episode. */
const WARMING_READS = 30
const WARMING_PAUSE_MS = 8

export interface Sent {
  readonly name: string
  readonly commands: readonly Command[]
  readonly fromMs: number
  readonly toMs: number
  readonly result: Result
}

export interface EpisodeParts {
  readonly clock: Clock
  readonly service: Service
  readonly random: Random
  readonly clients: number
  /** The kinds of requests that may be sent. */
  readonly kinds: readonly Kind[]
  /** Returns how long a client waits before its next request, or `null` if it sends no more. */
  readonly pauseMs: () => number | null
  readonly onSent: (sent: Sent) => void
  /** Whether the keys are read so often before the clients start that other members borrow them. */
  readonly isHot: boolean
}

export class Episode {
  readonly sent: Sent[] = []
  /** The read of all keys, after `readAll` has its replies. */
  final: Sent | null = null
  readonly #parts: EpisodeParts
  readonly #commands: Commands
  #left = REQUESTS
  #clients: number

  constructor(suffix: string, parts: EpisodeParts) {
    this.#parts = parts
    this.#clients = parts.clients
    this.#commands = new Commands(parts.random, suffix)
  }

  get hasEnded(): boolean {
    return this.#clients === 0
  }

  /** Writes the first values, and then starts the clients. */
  start(first: readonly Command[] = this.#commands.first()): void {
    if (first.length > 0) this.#request('first value', 'command', first.slice(0, 1), () => this.start(first.slice(1)))
    else this.#warm(this.#parts.isHot ? WARMING_READS : 0)
  }

  /** Nobody writes meanwhile, so these reads are left out of the history. */
  #warm(reads: number): void {
    const { clock, random, service } = this.#parts
    if (reads === 0) {
      this.#startClients()
      return
    }
    service.lend('resp', random, (connection, release) =>
      send(
        connection,
        'command',
        this.#commands.last().filter(([name]) => name === 'GET'),
        () => {
          release()
          clock.after(WARMING_PAUSE_MS, () => this.#warm(reads - 1))
        },
      ),
    )
  }

  #startClients(): void {
    const { random, kinds, clients } = this.#parts
    const mixes = MIXES.map((mix) => mix.filter((kind) => kinds.includes(kind))).filter((mix) => mix.length > 0)
    const chosen = sample(random, pick(random, mixes), KINDS_OF_A_MIX)
    // A client that keeps to one kind is not slowed down by the others.
    const isMixed = random.next() < 0.5
    for (let i = 0; i < clients; i++) this.#loop(isMixed ? chosen : [chosen[i % chosen.length] as Kind])
  }

  readAll(): void {
    const { service, random } = this.#parts
    service.lend('resp', random, (connection, release) =>
      this.#send('final read', connection, 'command', this.#commands.last(), (sent) => {
        release()
        this.final = sent
      }),
    )
  }

  #loop(kinds: readonly Kind[]): void {
    const { clock, random, pauseMs } = this.#parts
    const waitMs = this.#left-- > 0 ? pauseMs() : null
    if (waitMs === null) {
      this.#clients--
      return
    }
    const kind = pick(random, kinds)
    const [way, commandsOf] = KINDS[kind]
    clock.after(waitMs, () => this.#request(kind, way, commandsOf(this.#commands), () => this.#loop(kinds)))
  }

  #request(name: string, way: Way, commands: readonly Command[], done: () => void): void {
    const { service, random } = this.#parts
    service.lend(way.startsWith('/') ? 'http' : 'resp', random, (connection, release) => {
      const finish = (sent: Sent): void => {
        this.sent.push(sent)
        release()
        done()
      }
      if (way === 'watch') this.#watch(connection, commands, finish)
      else this.#send(name, connection, way, commands, finish)
    })
  }

  /** Watches a key, reads it with the first command, and sends the others as a transaction. */
  #watch(connection: Connection, [read, ...commands]: readonly Command[], done: (sent: Sent) => void): void {
    const key = read?.[1] as string
    this.#send('watch', connection, 'command', [['WATCH', key], read as Command], (sent) => {
      if (sent.result.outcome === 'done') {
        const guard: Command = ['UNCHANGED', key, String(sent.result.replies[1] ?? '')]
        this.#send('watch', connection, 'watch', [guard, ...commands], done)
        return
      }
      const failed = (): void => done({ ...sent, commands: [read as Command] })
      if (connection.socket.isClosed) failed()
      else connection.pipeline([['UNWATCH']], failed)
    })
  }

  #send(kind: string, connection: Connection, way: Way, commands: readonly Command[], done: (sent: Sent) => void) {
    const { clock, onSent } = this.#parts
    const fromMs = clock.now()
    send(connection, way, commands, (result) => {
      const sent = { name: `${kind} at ${connection.member}`, commands, fromMs, toMs: clock.now(), result }
      onSent(sent)
      done(sent)
    })
  }
}
