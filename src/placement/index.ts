/**
 * The public interface of placement: preference order, quorum and terms. All functions are pure.
 */
export { AwaitedMembers } from './awaited-members.ts'
export type { Ring } from './ring.ts'
export { type Absence, RingMembers } from './ring-members.ts'
export {
  ballotOf,
  compareAges,
  compareHistories,
  compareRanks,
  compareTerms,
  decodeTerm,
  encodeTerm,
  type History,
  inheritRank,
  isBallot,
  NO_GENERATION,
  sameHistory,
  sameTerm,
  type Term,
  termFromProto,
  termToProto,
} from './term.ts'
export { ClusterView, type Presence, type Quorum } from './view.ts'
