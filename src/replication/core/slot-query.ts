/** Asks one member for its term, copy, position and purge watermark of some slots. */

import { CallKind } from '../../model/call-kind.ts'
import type { SlotSet } from '../../model/slot-set.ts'
import { decodeSlotStatus, encodeSlotSet, type SlotStatuses } from './messages.ts'
import type { PeerCalls } from './peers.ts'

/** Calls `done` once, with `null` if there is no response within `timeoutMs`. */
export function querySlotStatus(
  calls: Pick<PeerCalls, 'call'>,
  name: string,
  slots: SlotSet,
  timeoutMs: number,
  done: (statuses: SlotStatuses | null) => void,
): void {
  calls.call(name, CallKind.SlotStatus, encodeSlotSet(slots), timeoutMs, (failure, body) => {
    done(failure === null && body !== null ? decodeSlotStatus(body) : null)
  })
}
