/**
 * Converts the common values of `peer.proto` from and to the types of the model. Each function that
 * ends in `FromProto` throws a `MalformedError` if its value is missing or out of range.
 */
import * as proto from '../generated/peer.ts'
import { ByteReader, ByteWriter, MalformedError, NO_BYTES } from '../lib/bytes.ts'
import { atMost, type Codec, mapped, required, shortText } from '../lib/protobuf.ts'
import { type InvalidationRule, MAX_RULE_PREFIX_BYTES } from './invalidation-rule.ts'
import { SlotSet } from './slot-set.ts'
import { checkedMs } from './stamp-codec.ts'
import { DATABASES } from './stored-key.ts'
import type { TagRule } from './tags.ts'
import type { Stamp } from './version.ts'

/** The message `Empty`. */
export const NOTHING: Codec<void> = { encode: () => NO_BYTES, decode: () => {} }
/** The message `Count`. */
export const NUMBER: Codec<number> = mapped(
  proto.Count,
  (count) => ({ count }),
  ({ count }) => count,
)

export function stampFromProto(stamp: proto.Stamp | undefined): Stamp {
  const { ms, counter } = required(stamp, 'a stamp')
  return { ms: checkedMs(ms), counter: atMost(counter, 0xffff, 'the counter of a stamp') }
}

export function processFromProto(process: proto.Process | undefined): proto.Process {
  const { name, generation } = required(process, 'a process')
  return { name: shortText(name), generation }
}

export function slotsToProto(slots: SlotSet): proto.Slots {
  const writer = new ByteWriter(64)
  slots.encode(writer)
  return { set: writer.view() }
}

export function slotsFromProto(slots: proto.Slots | undefined): SlotSet {
  return SlotSet.decode(new ByteReader(required(slots, 'a set of slots').set))
}

export function ruleToProto(rule: InvalidationRule): proto.InvalidationRule {
  return rule.scope === 'database' ? { stamp: rule, database: rule.database } : { stamp: rule, prefix: rule.prefix }
}

export function ruleFromProto({ stamp, database, prefix }: proto.InvalidationRule): InvalidationRule {
  const { ms, counter } = stampFromProto(stamp)
  if (database !== undefined)
    return { scope: 'database', ms, counter, database: atMost(database, DATABASES - 1, 'a database') }
  if (prefix === undefined || prefix.length === 0) throw new MalformedError('an invalidation rule without a scope')
  atMost(prefix.length, MAX_RULE_PREFIX_BYTES, 'the length of a prefix')
  return { scope: 'prefix', ms, counter, prefix }
}

export function tagRuleToProto(rule: TagRule): proto.TagRule {
  return { stamp: rule, hash: rule.hash }
}

export function tagRuleFromProto({ stamp, hash }: proto.TagRule): TagRule {
  const { ms, counter } = stampFromProto(stamp)
  return { ms, counter, hash }
}
