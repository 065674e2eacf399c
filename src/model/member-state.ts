/** The states of a member in SWIM (Das, Gupta and Motivala, 2002). */

/**
 * `left`: shut down gracefully. `dead`: declared dead by gossip, or its pod was deleted. Members in
 * both states stay in the member list, so that late gossip cannot revive them.
 */
export type MemberState = 'alive' | 'suspect' | 'dead' | 'left'

/** Whether the member is alive or suspected. Such members are probed and get gossip. */
export function isLive({ state }: { readonly state: MemberState }): boolean {
  return state === 'alive' || state === 'suspect'
}
