/** What the parts of membership share. `Swim` creates it. */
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
  /** Runs `fn` as a turn of this member, or not at all after it is closed. */
  readonly handleEvent: (fn: () => void) => void
  /** Runs `fn` as a turn of this member after `ms`, unless it is closed by then. */
  readonly later: (ms: number, fn: () => void) => Timer
}
