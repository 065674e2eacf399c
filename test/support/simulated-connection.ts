/** A connection of a Redis client without a socket, so that it runs on virtual time. */

import { Arguments, argumentsOf } from '../../src/commands/arguments.ts'
import type { CommandContext } from '../../src/commands/command-context.ts'
import { Dispatcher } from '../../src/commands/execute/dispatcher.ts'
import type { Output } from '../../src/commands/execute/pipeline.ts'
import { ReplyWriter } from '../../src/commands/reply-writer.ts'
import { NO_CONNECTION } from '../../src/commands/scripts/script-session.ts'
import { Session } from '../../src/commands/session/session.ts'
import type { ClientAccount } from '../../src/connections/client-memory.ts'
import type { Room } from '../../src/connections/room-queue.ts'
import { coalesced } from '../../src/lib/clock.ts'
import { HeldReplies } from '../../src/protocols/resp/held-replies.ts'
import type { WorkTicket } from '../../src/requests/work-limit.ts'
import { clientMemory, NO_FLOW } from './client-memory.ts'
import { endOfReply } from './raw-resp.ts'

/** The words of a command, or a line with spaces between them. */
export type Command = string | readonly string[]

export class SimulatedConnection implements Output {
  readonly source = { args: new Arguments(), own: (): void => {} }
  readonly account: ClientAccount
  readonly ticket: WorkTicket
  readonly session: Session
  readonly proceed: () => void
  /** All replies and push messages so far, with spaces for line ends. */
  readonly replies: string[] = []
  onReply: () => void = () => {}
  /** The number of commands that begin in one turn of the event loop, like a time slice. */
  commandsPerTurn = Number.POSITIVE_INFINITY
  readonly #dispatcher: Dispatcher
  readonly #waiting: Command[] = []
  readonly #writer = new ReplyWriter({ take: (bytes, end) => this.#take(bytes, end) }, 4096)
  readonly #flushSoon: () => void
  readonly #proceedLater: () => void
  readonly #held: HeldReplies
  #received = Buffer.alloc(0)

  constructor(context: CommandContext, memory = clientMemory({}, context.server.clock)) {
    const { cache, server } = context
    const connection = this
    const control = {
      ...NO_CONNECTION,
      multi: () => this.#dispatcher.multi(),
      exec: () => this.#dispatcher.exec(),
      discard: () => this.#dispatcher.discard(),
      send: (write: (reply: ReplyWriter) => void) => write(this.reply()),
      get inTransaction() {
        return connection.#dispatcher.inTransaction
      },
    }
    this.account = memory.open({ description: 'simulated', evict: () => {}, measureOutput: () => 0 }, NO_FLOW)
    this.ticket = memory.work.newTicket()
    this.session = new Session({ id: 1, address: '', localAddress: '', local: true, server, control, cache })
    this.proceed = coalesced(server.clock, 'soon', () => this.#execute())
    this.#proceedLater = coalesced(server.clock, 1, () => this.#execute())
    this.#flushSoon = coalesced(server.clock, 'soon', () => {
      this.#writer.flush()
      if (this.#dispatcher.idle) this.session.hasWritten = false
    })
    this.#held = new HeldReplies(cache.cluster.replyGate, (bytes, end) => this.#receive(bytes, end))
    this.#dispatcher = new Dispatcher(this.session, this, context)
  }

  send(commands: readonly Command[]): void {
    this.#waiting.push(...commands)
    this.proceed()
  }

  close(): void {
    this.#waiting.length = 0
    this.session.gone = true
    this.#dispatcher.close()
    this.account.close()
  }

  reply(): ReplyWriter {
    this.#writer.protocol = this.session.protocol
    this.#flushSoon()
    return this.#writer
  }

  replied(room: Room): void {
    room.release()
  }

  onAdmission(): void {
    this.#execute()
  }

  #execute(): void {
    for (let begun = 0; begun < this.commandsPerTurn; begun++) {
      const command = this.#waiting[0]
      if (command === undefined) {
        if (this.#dispatcher.idle) this.ticket.resetWhenIdle()
        return
      }
      const words = typeof command === 'string' ? command.split(' ') : command
      if (!this.#dispatcher.execute(argumentsOf(words.map((word) => Buffer.from(word))))) return
      this.#waiting.shift()
    }
    this.#proceedLater()
  }

  #take(bytes: Buffer, end: number): boolean {
    if (this.#held.holds(this.session.hasWritten)) this.#held.add(Buffer.from(bytes.subarray(0, end)), end)
    else this.#receive(bytes, end)
    return true
  }

  #receive(bytes: Buffer, end: number): void {
    this.#received = Buffer.concat([this.#received, bytes.subarray(0, end)])
    while (this.#received.length > 0) {
      const length = endOfReply(this.#received, 0)
      if (length <= 0) break
      this.replies.push(this.#received.toString('latin1', 0, length).replaceAll('\r\n', ' ').trim())
      this.#received = this.#received.subarray(length)
      this.onReply()
    }
  }
}
