/** A simulated cache, for tests of requests over several slots. */
import { EXTEND_LOCK, LOCK, PROGRESS, RECORD, RECOVER } from '../../src/cache/remote/lock-calls.ts'
import { PARTS } from '../../src/cache/remote/part-calls.ts'
import type { Codec } from '../../src/lib/protobuf.ts'
import { slotOf } from '../../src/model/slot.ts'
import { Calls } from '../../src/transport/calls.ts'
import type { Instance } from './cluster.ts'
import { PipelineScene } from './pipeline-scene.ts'
import type { Command, SimulatedConnection } from './simulated-connection.ts'

export const multi = (...commands: readonly Command[]): Command[] => ['MULTI', ...commands, 'EXEC']

/** The integers of a reply, from integers and from bulk strings. */
export function numbersOf(reply: string): number[] {
  return Array.from(reply.matchAll(/(?::|\$\d+ )(-?\d+)/g), (match) => Number(match[1]))
}

export class TransactionScene extends PipelineScene {
  /** The replies of `repeat` that have an error. */
  readonly errors: string[] = []
  #isRepeating = true
  #loops = 0

  /** The members in the order in which they are locked. */
  get members(): [Instance, Instance, Instance] {
    return [...this.run.instances.values()].sort((a, b) => (a.name < b.name ? -1 : 1)) as never
  }

  /** Returns a key of which the member is the primary. */
  keyAt({ node }: Instance, prefix: string = 'key'): string {
    for (let i = 0; ; i++) if (node.isPrimary(slotOf(Buffer.from(prefix + i)))) return prefix + i
  }

  /** Sends commands through a new connection, and returns the last reply. */
  last(via: Instance, ...commands: readonly Command[]): string {
    return this.ask(this.connect(via), commands).at(-1) as string
  }

  /**
   * Sends commands over and over until `finish`, and passes the last reply of each round to `check`
   * unless one has an error. Like a Service, it moves on from a member that stops.
   */
  repeat(ordinal: number, commandsOf: () => readonly Command[], check: (reply: string) => void = () => {}): void {
    const { run } = this
    let [via, connection]: [Instance?, SimulatedConnection?] = []
    const next = (): void => {
      if (!this.#isRepeating) {
        this.#loops--
        return
      }
      const ready = this.members.filter((one) => !run.isStopping(one) && one.node.ready().ok)
      const member = ready[ordinal % ready.length] as Instance
      if (member !== via) connection = this.connect(member)
      via = member
      const [own, commands] = [connection as SimulatedConnection, commandsOf()]
      own.onReply = () => {
        if (own.replies.length < commands.length) return
        const replies = own.replies.splice(0)
        const failed = replies.filter((reply) => /(^| )-[A-Z]/.test(reply))
        this.errors.push(...failed.map((reply) => reply.slice(0, 200)))
        if (failed.length === 0) check(replies.at(-1) as string)
        run.clock.after(this.pauseMs(), next)
      }
      own.send(commands)
    }
    this.#loops++
    next()
  }

  /** The pause between two rounds of `repeat`. */
  pauseMs = (): number => 0

  finish(): void {
    this.#isRepeating = false
    this.run.runUntil(() => this.#loops === 0, 30_000, 'the last replies')
  }

  /** Replaces a member by one that, like version 0.8.0, keeps no commit records. */
  downgrade({ name }: Instance): void {
    const { handle } = Calls.prototype
    let isStopped = false
    this.run.stop(name, () => (isStopped = true))
    this.run.runUntil(() => isStopped, 60_000, 'the stop')
    Calls.prototype.handle = function (kind, handler) {
      const response = [PARTS, LOCK, EXTEND_LOCK].find((call) => call.kind === kind)?.response as Codec<object>
      const strip = (body: Buffer): Buffer => response.encode(Object.assign(response.decode(body), { recovers: false }))
      if (response !== undefined)
        handle.call(this, kind, (from, body, respond) => handler(from, body, (one) => respond?.(strip(one))))
      else if (![RECORD, RECOVER, PROGRESS].some((call) => call.kind === kind)) handle.call(this, kind, handler)
    }
    try {
      this.run.start(name)
    } finally {
      Calls.prototype.handle = handle
    }
    this.run.untilReady()
    this.run.clock.advance(20_000)
  }
}
