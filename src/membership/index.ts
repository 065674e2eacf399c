/** The public interface of membership, and SWIM, which implements it. */

export type { Member, MemberMeta, MembershipEvents } from './membership.ts'
export { MAX_META_REPLICAS } from './membership.ts'
export type { OwnIdentity } from './own-record.ts'
export type { Destination } from './record.ts'
export { KeyRing } from './signing/key-ring.ts'
export { SignedExchanges } from './signing/signed-exchanges.ts'
export { SignedPackets } from './signing/signed-packets.ts'
export { DISAGREEMENTS, type MembershipStats, Swim, type SwimParts } from './swim.ts'
