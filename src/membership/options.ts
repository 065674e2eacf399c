/**
 * All tunable numbers of membership. Times are in ms. With these values, a cluster of 3 to 5
 * members detects a killed process in about 0.1 s, and an unresponsive process in about 2.5 s.
 */

/**
 * Interval between probes. A member probes one other member per interval. Lower: crashes are
 * detected sooner, at the cost of more packets. A member that is itself slow multiplies the
 * interval by up to 4 (`awareness.ts`).
 */
export const PROBE_INTERVAL_MS = 500
/**
 * Lower and upper limit for the time that a probe waits for a direct ack. Within these limits, the
 * timeout is three times the slowest recent round trip.
 */
export const MIN_PROBE_TIMEOUT_MS = 200
export const MAX_PROBE_TIMEOUT_MS = 400
/**
 * If a member's port is found closed, the member is declared dead no earlier than this long after
 * the probe began, so that it can answer on any other path. Lower: failovers begin sooner, but a
 * firewall that rejects only some paths causes more needless failovers.
 */
export const CLOSED_PORT_WAIT_MS = 100
/**
 * A ping over TCP whose connection breaks is tried up to `PING_ATTEMPTS` times, `PING_RETRY_MS`
 * apart.
 */
export const PING_ATTEMPTS = 3
export const PING_RETRY_MS = 20
/** Number of members that are asked to probe a member that did not respond. */
export const INDIRECT_PROBES = 3
/**
 * This factor scales the time that a suspected member has to refute the suspicion. The shortest
 * such time is `SUSPICION_MULTIPLIER * log10(max(10, members)) * PROBE_INTERVAL_MS`. Lower: dead
 * members are detected sooner, and slow members are declared dead more often.
 */
export const SUSPICION_MULTIPLIER = 3
/**
 * If no second member confirms a suspicion, the suspect has this many times longer to refute it.
 */
export const SUSPICION_MAX_MULTIPLIER = 4
export const GOSSIP_INTERVAL_MS = 100
/** Number of random members to which each gossip round sends updates. */
export const GOSSIP_FANOUT = 3
/** Each member gossips an update `RETRANSMIT_MULTIPLIER * ceil(log10(members + 1))` times. */
export const RETRANSMIT_MULTIPLIER = 4
export const PUSH_PULL_INTERVAL_MS = 15_000
/** Timeout of a push/pull, an echo or a version check over TCP. */
export const EXCHANGE_TIMEOUT_MS = 2_000
/**
 * A member periodically tries to contact one random dead member, and every seed at whose address it
 * knows no live member. The pause between two attempts is random, from this time to twice this
 * time.
 */
export const ANNOUNCE_INTERVAL_MS = 5_000
/** If no timer or packet was handled for longer than this, the process counts as paused. */
export const PAUSE_MS = 1_000
/**
 * A member gossips a new version of its routing table at most once in this interval, unless its
 * other metadata has changed too.
 */
export const TABLE_VERSION_INTERVAL_MS = 50
/** Shortest interval between two of the extra gossip rounds that urgent updates trigger. */
export const PROMPT_GOSSIP_INTERVAL_MS = 20
/**
 * When a connection to a member fails, the member is probed at once (`hintUnreachable`), but at
 * most once in this interval.
 */
export const HINT_INTERVAL_MS = 200

/**
 * A peer's clock reading is ignored if the ack that carried it had a round trip longer than this,
 * because the reading can be wrong by half of the round trip. Higher: less exact readings. Lower:
 * clocks cannot be compared over slow networks.
 */
export const MAX_ROUND_TRIP_MS = 500

/**
 * The first interval between two contacts with a seed that does not respond. It doubles up to
 * `MAX_SEED_DELAY_MS`. Higher: fewer packets. Lower: a new member joins sooner.
 */
export const FIRST_SEED_DELAY_MS = 100
export const MAX_SEED_DELAY_MS = 2_000

/**
 * Number of members that a new member probes right after joining, to learn their clocks from the
 * acks. Higher: the median of these clocks is more reliable.
 */
export const JOIN_PROBES = 7

/**
 * A member that leaves the cluster announces this in `LEAVE_ROUNDS` rounds, to `LEAVE_FANOUT`
 * random members each time. Higher: the others learn of it sooner, and more packets are sent.
 */
export const LEAVE_FANOUT = 10
export const LEAVE_ROUNDS = 4
/**
 * A leaving member announces its departure in several gossip rounds. This is the longest pause
 * between two of these rounds. Lower: one burst of packet loss can hit all rounds.
 */
export const LEAVE_INTERVAL_MS = 100

/**
 * The highest awareness score, which is Lifeguard's measure of a member's own poor health. A member
 * multiplies its probe interval by its score plus one. Higher: slow members raise fewer false
 * suspicions, and detect crashes later.
 */
export const MAX_SCORE = 3
/**
 * When the event loop lags, the awareness score (Lifeguard's measure of this member's own poor
 * health) rises by one for each period of this length. Higher: a slow member suspects others
 * sooner.
 */
export const LAG_POINT_MS = 250

/**
 * A member that pings a target on another member's behalf sends a nack if the target stays silent
 * for this share of the remaining probe interval. Higher: the target has more time to answer, but
 * the nack may arrive too late.
 */
export const NACK_SHARE = 0.8

// Limits

/**
 * Limit for the number of seeds. Further seeds are ignored, which is harmless because contact with
 * one member is enough to learn of all others.
 */
export const MAX_SEEDS = 256
/** Limit for concurrent contacts with seeds. */
export const MAX_ANNOUNCEMENTS = 16
/** Limit for pings on behalf of other members. Further requests are ignored. */
export const MAX_RELAYED_PINGS = 256
/** Number of recent round-trip times that are kept to compute the probe timeout. */
export const ROUND_TRIPS_KEPT = 64

// Cluster time

/**
 * Two clocks count as agreeing if they differ by at most this many ms. The errors of NTP, and of
 * measuring a clock over a slow network, are smaller than this.
 */
export const AGREEMENT_MS = 500
/**
 * Once a member has begun to ignore its own wall clock, it uses that clock again only when the
 * clock is within this many ms of the other members' clocks. The limit is stricter than
 * `AGREEMENT_MS`, which provides hysteresis.
 */
export const RECONCILED_MS = 250
/**
 * If the wall clock and cluster time differ by less than this, cluster time is not adjusted. Wall
 * clocks are read in whole ms, so tiny differences are only noise.
 */
export const DEAD_BAND_MS = 20
/**
 * After joining the cluster, a new member waits up to this time for the clock readings of the other
 * members. Then it chooses its initial cluster time.
 */
export const SETTLE_WAIT_MS = 2_000
/**
 * A new member chooses its initial cluster time as soon as it knows the clocks of this many
 * members, even if they are not a majority.
 */
export const ENOUGH_CLOCKS = 5
/**
 * A peer's clock reading is ignored at this age. Every live member reports its clock once in each
 * round of probes.
 */
export const STALE_CLOCK_MS = 120_000

/**
 * How long this member remembers that a peer is incompatible: the peer has different signing keys,
 * protocol versions or `unshardedDatabases`. This time must be longer than the pause between two
 * contacts with that peer, which is up to 2.5 s before joining, and 5 to 10 s afterwards.
 */
export const DISAGREEMENT_MS = 15_000
