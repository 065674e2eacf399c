/** All tunable numbers of placement. */

/**
 * How long an absent member stays on the hash ring, in ms. In this time its slots have one copy
 * fewer, and a second crash may lose entries. A pod in a rolling update is back after about 15 s.
 * Higher: a missing copy is replaced later. Lower: rolling updates copy all data twice.
 */
export const REJOIN_GRACE_MS = 20_000

/**
 * Number of MD5 digests that place a member on the hash ring, with four points each. A member has
 * at most one range of slots for each point. Higher: more even shares, and longer replies to
 * `CLUSTER SLOTS`. All members must use the same number, so a change needs a new feature level.
 */
export const DIGESTS_PER_NAME = 25

/**
 * The largest share of slots that a member may have, relative to the mean. The limit applies both
 * to the slots in which the member is first in preference order, and to those in which it is first
 * or second. Higher: less even shares. Lower: more slots move between old members when a new one
 * joins. A change needs a new feature level.
 */
export const MAX_SHARE = 1.1
