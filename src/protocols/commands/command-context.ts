/** Command context: what all clients of a member share for their commands, over RESP and HTTP. */
import type { DispatcherContext } from './execute/dispatcher.ts'
import type { Output } from './execute/pipeline.ts'
import type { RespServerState } from './session/session.ts'

export interface CommandContext extends DispatcherContext {
  readonly server: RespServerState
  /**
   * HTTP clients whose command waits for the end of CLIENT PAUSE or of a subscriber handover. When
   * the wait ends, the server calls their `proceed` and empties the set.
   */
  readonly paused: Set<Pick<Output, 'proceed'>>
}
