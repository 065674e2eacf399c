/**
 * Command context: the objects that all RESP and HTTP clients of a member share to execute their
 * commands.
 */
import type { DispatcherContext } from './execute/dispatcher.ts'
import type { Output } from './execute/pipeline.ts'
import type { RespServerState } from './session/session.ts'

export interface CommandContext extends DispatcherContext {
  readonly server: RespServerState
  /**
   * The HTTP clients whose command is held back by CLIENT PAUSE or by slow subscribers. When the
   * wait ends, each client is removed from the set and its `proceed` is called.
   */
  readonly paused: Set<Pick<Output, 'proceed'>>
}
