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
/**
 * A ping over TCP whose connection breaks is tried up to `PING_ATTEMPTS` times, `PING_RETRY_MS`
 * apart.
 */
export const PING_ATTEMPTS = 3
export const PING_RETRY_MS = 20
/** Number of members that are asked to probe a member that did not respond. */
export const INDIRECT_PROBES = 3
/**
 * The shortest time for a suspect to refute is this number times log10(max(10, members)) times the
 * probe interval. Lower: dead members are detected sooner, and slow members are declared dead more
 * often.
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
 * After this time, or up to twice as long, a member contacts one dead member and the seeds without
 * a live member again.
 */
export const ANNOUNCE_INTERVAL_MS = 5_000
/** If no timer or packet was handled for longer than this, the process counts as paused. */
export const PAUSE_MS = 1_000
/**
 * Shortest interval between two updates of a member's meta that change only the version of its
 * routing table.
 */
export const TABLE_VERSION_INTERVAL_MS = 50
/** Shortest interval between two extra gossip rounds. */
export const PROMPT_GOSSIP_INTERVAL_MS = 20
/** Shortest interval between two probes of a member that `hintUnreachable` has started. */
export const HINT_INTERVAL_MS = 200

/**
 * An ack with a longer round trip is not used to compare clocks, because the error is up to half of
 * the round trip. Higher: less exact. Lower: no comparison over slow networks.
 */
export const MAX_ROUND_TRIP_MS = 500

/**
 * The first interval between two contacts with a seed that does not respond. It doubles up to
 * `MAX_SEED_DELAY_MS`. Higher: fewer packets. Lower: a new member joins sooner.
 */
export const FIRST_SEED_DELAY_MS = 100
export const MAX_SEED_DELAY_MS = 2_000

/**
 * Number of members that are probed at once after joining, to learn their clocks. Higher: a more
 * reliable median.
 */
export const JOIN_PROBES = 7

/**
 * A leaving member tells `LEAVE_FANOUT` members in each of `LEAVE_ROUNDS` rounds. Higher: the
 * others learn it sooner, and more packets are sent.
 */
export const LEAVE_FANOUT = 10
export const LEAVE_ROUNDS = 4
/**
 * Longest time between two rounds in which a member announces that it leaves. Lower: a burst of
 * lost packets can hit all rounds.
 */
export const LEAVE_INTERVAL_MS = 100

/**
 * The highest awareness score, which is Lifeguard's measure of a member's own poor health. A member
 * multiplies its probe interval by its score plus one. Higher: slow members raise fewer false
 * suspicions, and detect crashes later.
 */
export const MAX_SCORE = 3
/**
 * A lag of the event loop raises the awareness score by one for each such period. Higher: a slow
 * member suspects others sooner.
 */
export const LAG_POINT_MS = 250

/**
 * A relay of an indirect probe sends its nack after this share of the remaining probe interval.
 * Higher: more time for an ack, and the nack may arrive too late.
 */
export const NACK_SHARE = 0.8

// Limits

/**
 * Limit for the list of seeds. A longer list is cut, because any one member introduces all others.
 */
export const MAX_SEEDS = 256
/** Limit for concurrent contacts with seeds. */
export const MAX_ANNOUNCEMENTS = 16
/** Limit for pings on behalf of other members. Further requests are ignored. */
export const MAX_RELAYED_PINGS = 256
/** Number of recent round trips from which the probe timeout follows. */
export const ROUND_TRIPS_KEPT = 64

// Cluster time

/**
 * Two clocks agree if they differ by at most this much. NTP, and measurements even over slow
 * networks, are more exact.
 */
export const AGREEMENT_MS = 500
/**
 * Hysteresis: a wall clock that was ignored must come this close to the others before it is used
 * again.
 */
export const RECONCILED_MS = 250
/**
 * Smaller differences between the wall clock and cluster time are ignored, because wall clocks are
 * read in whole ms.
 */
export const DEAD_BAND_MS = 20
/** How long a new member that has met others waits for their clocks before it settles its time. */
export const SETTLE_WAIT_MS = 2_000
/**
 * A new member settles its time as soon as it knows this many clocks, even if they are no majority.
 */
export const ENOUGH_CLOCKS = 5
/**
 * A peer's clock reading is ignored at this age. Every live member reports its clock once in each
 * round of probes.
 */
export const STALE_CLOCK_MS = 120_000

/**
 * How long a mismatch of member keys, protocol versions or `unshardedDatabases` is remembered, and
 * a probe that arrives before this member has joined. Members contact each address every 2.5 s
 * before they have joined, and every 5 to 10 s later.
 */
export const DISAGREEMENT_MS = 15_000
