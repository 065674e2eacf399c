/**
 * All tunable numbers of membership. With them, a killed process among 3 to 5 is detected in about
 * 0.1 s, and a silent one in about 2.5 s. Times are in ms.
 */

/**
 * One member is probed in each interval. Lower: crashes are detected sooner, at the cost of more
 * packets. A member in poor health multiplies it by up to 4.
 */
export const PROBE_INTERVAL_MS = 500
/**
 * Limits for the time to wait for a direct ack. Between them, it is three times the slowest of the
 * last round trips.
 */
export const MIN_PROBE_TIMEOUT_MS = 200
export const MAX_PROBE_TIMEOUT_MS = 400
/**
 * How long a member whose port is closed has to respond on another path. Lower: failovers begin
 * sooner, and a firewall that rejects only some paths causes them more often.
 */
export const CLOSED_PORT_WAIT_MS = 100
/** A ping over TCP whose connection breaks is sent this often, with this time in between. */
export const PING_ATTEMPTS = 3
export const PING_RETRY_MS = 20
/** Number of members that are asked to probe a member that did not respond. */
export const INDIRECT_PROBES = 3
/**
 * Multiplied with log10(max(10, members)) and the probe interval, this is the shortest time for a
 * suspect to refute. Lower: dead members are detected sooner, and slow members are declared dead
 * more often.
 */
export const SUSPICION_MULTIPLIER = 3
/** The longest time to refute is this many times the shortest. */
export const SUSPICION_MAX_MULTIPLIER = 4
export const GOSSIP_INTERVAL_MS = 100
/** Number of members that get each gossip round. */
export const GOSSIP_FANOUT = 3
/** Each member sends an update this many times ceil(log10(members + 1)) times. */
export const RETRANSMIT_MULTIPLIER = 4
export const PUSH_PULL_INTERVAL_MS = 15_000
/** For a push/pull, and for a ping over TCP. */
export const EXCHANGE_TIMEOUT_MS = 2_000
/**
 * One dead member and the seeds that never responded are contacted again after this time, or up to
 * twice that.
 */
export const ANNOUNCE_INTERVAL_MS = 5_000
/** After a longer gap between two events, this process counts as paused. */
export const PAUSE_MS = 1_000
/** Shortest interval between updates if only the version of the routing table changed. */
export const TABLE_VERSION_INTERVAL_MS = 50
/** Shortest interval between two extra gossip rounds. */
export const PROMPT_GOSSIP_INTERVAL_MS = 20
/** Shortest interval between two probes of a member that `hintUnreachable` has started. */
export const HINT_INTERVAL_MS = 200

/**
 * Acks that took longer, in ms, are not used to compare clocks. The error is up to half of it.
 * Higher: less exact. Lower: no comparison over slow networks.
 */
export const MAX_ROUND_TRIP_MS = 500

/**
 * The first interval between two contacts with a seed that does not respond, in ms. It doubles up
 * to the second number. Higher: fewer packets. Lower: a new member joins sooner.
 */
export const FIRST_SEED_DELAY_MS = 100
export const MAX_SEED_DELAY_MS = 2_000

/**
 * Number of members that are probed at once after joining, to learn their clocks. Higher: a more
 * reliable median.
 */
export const JOIN_PROBES = 7

/**
 * Number of members that a leaving member tells in each round. Higher: the others learn it sooner,
 * and more packets are sent.
 */
export const LEAVE_FANOUT = 10
export const LEAVE_ROUNDS = 4
/** Longest time between two rounds. Lower: a burst of lost packets can hit all rounds. */
export const LEAVE_INTERVAL_MS = 100

/**
 * The highest awareness score. A member multiplies its probe interval by one more than its score.
 * Higher: fewer false suspicions by slow members, which then detect crashes later.
 */
export const MAX_SCORE = 3
/**
 * So much lag of the event loop, in ms, raises the score by one. It is half of the slack of the
 * shortest probe timeout. Higher: a slow member suspects others sooner.
 */
export const LAG_POINT_MS = 250

/**
 * The part of the remaining interval after which a relay sends its nack. Higher: more time for an
 * ack, and the nack may arrive too late.
 */
export const NACK_SHARE = 0.8

// Limits

/** Longer lists of seeds are cut, because every member knows the others. */
export const MAX_SEEDS = 256
/** Limit for concurrent contacts with seeds. */
export const MAX_ANNOUNCEMENTS = 16
/** Limit for pings on behalf of other members. Further requests are ignored. */
export const MAX_RELAYED_PINGS = 256
/** Number of recent round trips from which the probe timeout follows. */
export const ROUND_TRIPS_KEPT = 64

// Cluster time

/**
 * Clocks with a smaller difference agree. NTP and measurements over slow networks are more exact.
 */
export const AGREEMENT_MS = 500
/**
 * A wall clock that was ignored must come this close before it is used again, so that the state
 * does not alternate.
 */
export const RECONCILED_MS = 250
/** Smaller differences are ignored, because wall clocks are read in whole ms. */
export const DEAD_BAND_MS = 20
/** How long a member that has met others waits for their clocks. */
export const SETTLE_WAIT_MS = 2_000
/** Number of clocks that is sufficient for a median. */
export const ENOUGH_CLOCKS = 5
/** Older clocks do not count. Every live member reports its clock once per round of probes. */
export const STALE_CLOCK_MS = 120_000

/**
 * How long a mismatch of member keys, protocol versions or `unshardedDatabases` is remembered.
 * Members contact each address every 2.5 s before they have joined, and every 5 to 10 s later.
 */
export const DISAGREEMENT_MS = 15_000
