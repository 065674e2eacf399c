/** Counters of the text server. */
import { COMMAND_NAMES, type CommandName } from './command-parser.ts'

/**
 * Called once for each line, when its response is complete. `seconds` is the duration of the
 * command, without the time in which the line waited for earlier commands.
 */
export type ObserveTextCommand = (command: CommandName, seconds: number) => void

export interface TextStats {
  /** Currently open connections. */
  readonly connections: number
  readonly connectionsTotal: number
  /** Connections rejected because of `maxClients`. */
  readonly rejectedTotal: number
  readonly commandsTotal: Readonly<Record<CommandName, number>>
  /** Responses that begin with `ERROR:`. */
  readonly errorsTotal: number
  readonly readBytesTotal: number
  readonly writtenBytesTotal: number
  /**
   * The number of connections that were closed because of `idleTimeoutMs`: the client was idle, did
   * not finish a line, or did not read its responses.
   */
  readonly timeoutsTotal: number
  /** `KEYS` commands that failed after a part of the response was sent. */
  readonly brokenListingsTotal: number
}

export class TextCounters {
  readonly #observe: ObserveTextCommand
  readonly #commands = Object.fromEntries(COMMAND_NAMES.map((name) => [name, 0])) as Record<CommandName, number>
  connectionsTotal = 0
  rejectedTotal = 0
  errorsTotal = 0
  readBytesTotal = 0
  writtenBytesTotal = 0
  timeoutsTotal = 0
  brokenListingsTotal = 0

  constructor(observe: ObserveTextCommand) {
    this.#observe = observe
  }

  count(command: CommandName, seconds: number): void {
    this.#commands[command]++
    this.#observe(command, seconds)
  }

  stats(connections: number): TextStats {
    return {
      connections,
      connectionsTotal: this.connectionsTotal,
      rejectedTotal: this.rejectedTotal,
      commandsTotal: { ...this.#commands },
      errorsTotal: this.errorsTotal,
      readBytesTotal: this.readBytesTotal,
      writtenBytesTotal: this.writtenBytesTotal,
      timeoutsTotal: this.timeoutsTotal,
      brokenListingsTotal: this.brokenListingsTotal,
    }
  }
}
