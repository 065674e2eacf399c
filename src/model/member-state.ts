/** The states of a member in SWIM (Das, Gupta and Motivala, 2002). */

/**
 * `left`: stopped in order. `dead`: declared dead by gossip, or its pod was deleted. Both are kept,
 * so that late updates cannot revive the member.
 */
export type MemberState = 'alive' | 'suspect' | 'dead' | 'left'

/** Whether the member is alive or suspected. Such members are probed and get gossip. */
export function isLive({ state }: { readonly state: MemberState }): boolean {
  return state === 'alive' || state === 'suspect'
}
