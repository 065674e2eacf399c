/**
 * The state and dependencies that all parts of the membership protocol share. `Swim` creates them.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { ExchangeTransport, PacketTransport } from '../transport/transport.ts'
import type { Awareness } from './detection/awareness.ts'
import type { MemberList } from './gossip/member-list.ts'
import type { MembershipEvents } from './membership.ts'
import type { OwnRecord } from './own-record.ts'
import type { Codec } from './wire/codec.ts'

export interface Context {
  readonly clock: Clock
  readonly packets: PacketTransport
  readonly exchanges: ExchangeTransport
  readonly events: MembershipEvents
  readonly logger: Logger
  readonly codec: Codec
  readonly own: OwnRecord
  readonly list: MemberList
  readonly awareness: Awareness
  /**
   * Runs the handler `fn` of a timer, packet or exchange, after checking whether the process was
   * paused. Does nothing once membership is closed.
   */
  readonly handleEvent: (fn: () => void) => void
  /** Passes `fn` to `handleEvent` after `ms`. */
  readonly later: (ms: number, fn: () => void) => Timer
  /** Must be called when the gossip timer gets work, because it runs less often without any. */
  readonly wakeGossip: () => void
}
