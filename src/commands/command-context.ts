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
   * The HTTP clients whose next command must wait, either because of CLIENT PAUSE or because the
   * subscribers of a stopping member are still reconnecting. When the wait ends, each client's
   * `proceed` method is called and the set is emptied.
   */
  readonly paused: Set<Pick<Output, 'proceed'>>
}
