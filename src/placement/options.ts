/** All tunable numbers of placement. */

/**
 * How long an absent member stays on the hash ring, in ms. In this time its slots have one copy
 * fewer, and a second crash may lose entries. A pod in a rolling update is back after about 15 s.
 * Higher: a missing copy is replaced later. Lower: rolling updates copy all data twice.
 */
export const REJOIN_GRACE_MS = 20_000

/**
 * Each member name is hashed to this many MD5 digests, and each digest gives the member four points
 * on the hash ring. Each point yields at most one range of slots. Higher: the slots are shared more
 * evenly, but replies to `CLUSTER SLOTS` get longer. All members must use the same number, so a
 * change needs a new feature level.
 */
export const DIGESTS_PER_NAME = 25

/**
 * No member may have more than this multiple of the average number of slots. The limit is applied
 * twice: to the slots in which the member is first in preference order, and to the slots in which
 * it is first or second. Higher: less even shares. Lower: more slots move between the existing
 * members when a new member joins. A change needs a new feature level.
 */
export const MAX_SHARE = 1.1
