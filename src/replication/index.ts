/**
 * The public interface of replication: ownership of slots, and the streams that copy their entries.
 */
export type { ListedVoters, Members } from './core/context.ts'
export { decodeSlotStatus as checkCopies } from './core/messages.ts'
export type { PeerCalls, PeerIdentity } from './core/peers.ts'
export { TICK_MS } from './options.ts'
export type { Route } from './ownership/admission.ts'
export { Replication, type ReplicationStats } from './replication.ts'
