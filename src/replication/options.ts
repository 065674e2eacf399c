/**
 * Tunable numbers of replication: what each one bounds, and what changes when it is raised or
 * lowered. They are the same on all members, but members with other values can work together,
 * except where noted. Times are in ms, sizes in bytes.
 */
import { SLOT_COUNT } from '../model/slot.ts'

// Periods

/**
 * Period of `Replication.tick` while anything is in progress, and of checks of `WAIT`. Higher:
 * snapshots, transfers and failovers take longer.
 */
export const TICK_MS = 50
/** Period of the tick at other times. Lower: more CPU time in an idle member. */
export const QUIET_TICK_MS = 250
/** For how long after a change the tick stays fast. */
export const FAST_TICKS_MS = 1000
/**
 * Period of heartbeats to a member that observes changes. It must stay well below `GAP_MS`. The
 * limits for silence assume this period, and grow by what a stream's period exceeds it.
 */
export const BEAT_MS = 100
/**
 * Period of heartbeats to the other members, for each `MEMBERS_PER_QUIET_BEAT` of them. Lower: more
 * messages. Higher: an idle member notices a silence later.
 */
export const QUIET_BEAT_MS = 2 * QUIET_TICK_MS
export const MEMBERS_PER_QUIET_BEAT = 56
/** Period of reviews. Higher: less CPU, later deletions of old copies. */
export const REVIEW_MS = 1000
/**
 * For how long after a change the reviews examine all slots. Above `IN_SYNC_BEFORE_RETURN_MS`.
 * After that, they do so in each `QUIET_REVIEW_MS`, in case a change was not noticed.
 */
export const CHANGE_REVIEW_MS = 10_000
export const QUIET_REVIEW_MS = 5000
/**
 * Period of searches for slots that another member should own. A stopping member uses each tick.
 */
export const OFFER_SCAN_MS = 250
/**
 * Time from the start of a stop to its first transfer. The others replace the stopping member as a
 * replica meanwhile. Lower: the requests of the first transfer also wait for that work.
 */
export const LEAVE_NOTICE_MS = 200

// Calls to other members

/** A live member responds within this time. Lower: calls fail on busy machines. */
export const CALL_TIMEOUT_MS = 1000
/**
 * Wait before a failed call of a failover or fence is repeated, or a step that has met a discard.
 * Lower: more calls to a busy member.
 */
export const RETRY_MS = 50

// Replication streams

/** Unacknowledged data in flight to one replica. Lower: slower streams over long distances. */
export const STREAM_WINDOW_BYTES = 8 * 1024 * 1024
/**
 * Backlog of one replica. Above it, the stream begins again and all its copies are compared.
 * Higher: longer interruptions without a comparison, and more memory for each slow replica.
 */
export const MAX_BACKLOG_BYTES = 64 * 1024 * 1024
/**
 * Backlog of one replica from which large writes wait. Higher: more memory. Lower: fewer large
 * writes per second over long distances.
 */
export const CONGESTED_BYTES = 4 * 1024 * 1024
/**
 * A larger message is sent before the turn ends, so that its data is still in the processor's
 * cache. Lower: more messages.
 */
export const FLUSH_BYTES = 64 * 1024
/**
 * A message that follows another one within this time collects writes for this time, unless a
 * client waits for one of them. Higher: fewer messages, and a crash undoes more.
 */
export const COLLECT_MS = 5
/** The same for acknowledgements. Higher: fewer messages, and a larger backlog. */
export const ACK_DELAY_MS = 25
/** Time for applying streams in one turn, plus one message. Higher: longer pauses. */
export const STREAM_TURN_MS = 5
/**
 * A member that is busy and behind applies streams for this multiple of the time that other work
 * takes. Lower: it may not catch up. Higher: its requests wait for longer.
 */
export const STREAM_SHARE = 2
/** Shortest time between two requests of a replica for a heartbeat. Lower: more messages. */
export const REFRESH_MS = 50
/**
 * A replica is in sync only if it has acknowledged everything older than this. Lower: fewer targets
 * for transfers on a slow network.
 */
export const IN_SYNC_MS = 1000

// Snapshots

/** Size of a snapshot message. Higher: longer pauses of both members. */
export const SNAPSHOT_MESSAGE_BYTES = 256 * 1024
/** Unacknowledged parts of snapshots in a stream. Higher: writes wait longer behind them. */
export const SNAPSHOT_WINDOW_PARTS = 4
/** Entries read for snapshots in one turn, which takes a few ms. Higher: longer pauses. */
export const MAX_SNAPSHOT_ENTRIES_READ = 8192
/** Entries in a snapshot message. Higher: longer pauses of the member that applies them. */
export const MAX_SNAPSHOT_ENTRIES = 512

// Memory

/**
 * A member that is short of memory requests the eviction of this part of it in each round, from the
 * primaries of so many sampled victims. Higher share or shorter period: fewer writes have to evict
 * for themselves, and more is evicted than necessary.
 */
export const ROUND_MS = 10
export const ROUND_SHARE = 1 / 256
export const ROUND_VICTIMS = 8
/** A request evicts at most this part of its slots. Higher: a small set may lose its hot keys. */
export const MAX_REQUESTED_SHARE = 1 / 8
/**
 * A snapshot may exceed the memory limit by this part if nothing can be evicted. Scripts and bursts
 * can leave a member that full. Lower: such a member does not become ready after its restart.
 */
export const SNAPSHOT_EXCESS_SHARE = 1 / 16
/** Shortest time between two warnings about copies that do not fit. */
export const GIVE_UP_LOG_MS = 60_000

// Replicas of this member's slots

/**
 * Wait before the first comparison with a new replica. Its assignment may still change. Lower:
 * needless snapshots. Higher: replicas are in sync later.
 */
export const SETTLE_MS = 300
/**
 * Wait after a replica had no memory for a snapshot. It doubles up to the maximum. Lower: more
 * useless snapshots. Higher: a replica with new memory is in sync later.
 */
export const SNAPSHOT_RETRY_MS = 1000
export const MAX_SNAPSHOT_RETRY_MS = 5 * 60_000
/** Wait before a replica that follows another primary is told again to follow this one. */
export const REFOLLOW_MS = 500
/**
 * Silence of a live member after which its copies are assigned to others. Lower: short
 * interruptions move data. Higher: new writes have fewer copies for longer.
 */
export const UNREACHABLE_AFTER_MS = 30_000
/**
 * A member that is silent for longer may have missed the last changes, and another member receives
 * them in its place. Higher: a broken link and a crash undo more. Lower: needless temporary copies.
 */
export const SILENT_MS = 2000

// Anti-entropy

/**
 * Slots in one background comparison, which takes the place of a heartbeat. With 128, a round of
 * 5,461 slots takes 21 s. Higher: differences are found earlier, for more traffic.
 */
export const COMPARED_SLOTS = 128
/** After the removal of invalidated entries, comparisons pause for at most this many beats. */
export const MAX_SKIPPED_BEATS = 40
/** A replica with a larger backlog is not compared. */
export const MAX_COMPARE_BACKLOG_BYTES = 1024 * 1024

// Copies on this member

/**
 * Silence of a live primary after which its copies are not in sync. It must be longer than the
 * detection of a crash, so that the replica of a dying primary can take over.
 */
export const PRIMARY_SILENCE_MS = 5000
/**
 * How long an owner waits for the acknowledgements of its replicas before an unassigned copy may be
 * deleted. Below `CALL_TIMEOUT_MS`.
 */
export const IN_SYNC_BEFORE_DELETE_MS = 500
/**
 * Entries that one turn removes: of deleted copies, in a discard of a large slot, or by requested
 * evictions. That takes a few ms. Higher: longer pauses.
 */
export const DELETED_ENTRIES_PER_TURN = 512

// Transfer of ownership

/**
 * Slots in one turn of a failover: 1,024, and 64 in simulations with few slots. Higher: longer
 * pauses, by up to 10 ms for each thousand. Lower: more terms.
 */
export const MAX_TAKEN_SLOTS: number = Math.max(64, SLOT_COUNT / 16)
/** Longest wait for the acknowledgements of all replicas before a transfer record. */
export const TRANSFER_SYNC_MS = 200
/** The target accepts a transfer only within this time. Below `TAKE_BACK_MS` on all members. */
export const ACCEPT_WITHIN_MS = 1000
/** Wait for a confirmation before the old owner asks whether it may take the slots back. */
export const TAKE_BACK_MS = 2000
/**
 * Number of slots that move to one member at a time: 128, and 16 in simulations with few slots.
 * Their requests wait for the CPU time that all of them need. Lower: a transfer takes longer.
 */
export const TRANSFER_BATCH_SLOTS: number = Math.max(16, SLOT_COUNT / 128)
/** The same for a member that is out of time. Lower: its stop takes longer. */
export const HURRIED_BATCH_SLOTS: number = Math.max(16, SLOT_COUNT / 64)
/** Slots in the first batch of a process. The next ones double. Higher: a longer first pause. */
export const FIRST_BATCH_SLOTS = 16
/**
 * Pace of transfers: a third of all slots takes about 3 s, which a stopping member spends draining
 * anyway. Lower: requests wait for the CPU. Higher: slots return to their members later.
 */
export const TRANSFER_SLOT_MS = 0.5
/**
 * How long a copy must have been in sync before its slot moves back to the preferred owner. Lower:
 * slots move to members that may not stay.
 */
export const IN_SYNC_BEFORE_RETURN_MS = 5000
/** Backlog of a target, for which requests wait during the transfer. Higher: longer waits. */
export const MAX_OFFER_BACKLOG_BYTES = 256 * 1024
/** Backlog of a target if this member is stopping and cannot wait for a smaller one. */
export const MAX_LEAVING_BACKLOG_BYTES = 16 * 1024 * 1024

// Failover

/** How long a candidate leaves a slot to a better copy before it asks again. */
export const YIELD_TO_BETTER_COPY_MS = 500
/** A better candidate that does not take over is passed after this time. */
export const CANDIDATE_TIMEOUT_MS = 10_000
/** Delay before a member in a minority takes over slots, so that a majority can respond. */
export const MINORITY_WAIT_MS = 5000
/**
 * A transfer that this member could not accept. After this time, its sender has taken the slots
 * back, or this member takes them over. Above `TAKE_BACK_MS`.
 */
export const IDLE_TRANSFER_MS = 3000
/** Wait for a live member's response. Without it, the candidate takes a minority term. */
export const MAX_ROUND_MS = 10_000
/**
 * How long a replica acknowledges nothing after a candidate has asked for its position. Above the
 * time of a round. Higher: writes wait longer after a false suspicion.
 */
export const VOTE_MS = 400
/**
 * A copy is current if it is at most so far behind the furthest one. Above `QUIET_BEAT_MS`, and
 * below `SILENT_MS`, from which on a substitute confirms writes. Higher: a crash undoes more.
 */
export const CURRENT_MS = 1500
/** Period for writing the positions of the copies to disk. Lower: more writes when idle. */
export const RECORD_COPIES_MS = 5000
/** `CURRENT_MS` for a position from disk, which lags by that period and a sync. */
export const CURRENT_ON_DISK_MS: number = CURRENT_MS + RECORD_COPIES_MS + 2000
/** How long the reason for a minority or provisional term must be gone before its rank rises. */
export const QUORUM_TERM_AFTER_MS = 10_000

// Change stream

/**
 * Time without a confirmation after which a primary may have unreported changes. Listeners of this
 * member are then told that anything may have changed. Higher: clients keep old values for longer.
 * Lower: busy members and slow links empty the caches of clients.
 */
export const GAP_MS = 1000
/** How long the other members report their changes after the last listener has left. */
export const OBSERVE_LINGER_MS = 10_000

// Fence

/** Pause of the event loop after which this member may have lost its slots. */
export const STALL_MS = 1000
/**
 * Time to read what arrived while the event loop was blocked. Writes of clients are refused
 * meanwhile.
 */
export const AFTER_STALL_MS = 100
/** Time without any acknowledgement after which this member may be isolated. Above `BEAT_MS`. */
export const ISOLATED_MS = 1000
/** The fence opens after this time even if members do not respond. Higher: longer outages. */
export const FENCE_MS = 500
/**
 * Absence after which this member was probably declared dead and lost its slots. The
 * missing response may then be the one that says so, so the fence waits longer. New connections
 * take up to a second on a busy machine.
 */
export const LONG_PAUSE_MS = 2500
export const LONG_FENCE_MS = 2000

// Majority lease

/**
 * How long a confirmation is valid after its request was sent. Higher: an isolated primary accepts
 * writes for longer, and failovers wait longer. Lower: requests wait on busy machines.
 */
export const LEASE_MS = 1000
/**
 * How long a member confirms a slot to nobody else. Above `LEASE_MS` on all members, by more than
 * the rates of their clocks differ.
 */
export const PROMISE_MS = 1100
/** Period of requests for confirmations. Well below `LEASE_MS`. Lower: more messages. */
export const RENEW_MS = 250
/**
 * How long requests wait for a quorum before writes are refused, unless gossip shows a minority
 * earlier. Below `forwardTimeoutMs`. Lower: short interruptions fail writes.
 */
export const REFUSE_AFTER_MS = 2000

// Routing table

/**
 * Shortest time between two broadcasts if only the in-sync copies changed. A change of primaries is
 * sent at the end of the turn. Lower: more traffic while snapshots are sent.
 */
export const PUBLISH_MS = 200
/** How long to wait for a broadcast before its table is fetched. */
export const TABLE_FETCH_AFTER_MS = 100
/** Wait after a failed fetch of a table. */
export const TABLE_RETRY_MS = 1000

// Conflicts

/**
 * After so long in contact with all members, a member has heard of any other history of its slots.
 * Lower: keys of a losing history may be forgotten. Higher: a later partition evicts more keys.
 */
export const CALM_MS = 10_000
/** In calm times, no history lacks writes of this age. Above `ISOLATED_MS` plus the clock skew. */
export const SHARED_AFTER_MS = 3000
/**
 * Memory for the keys of acknowledged writes, as a share of the store and in bytes. A record has 12
 * bytes and its key. Lower: after a partition, whole slots are evicted sooner.
 */
export const WRITE_LOG_SHARE = 1 / 32
export const MAX_WRITE_LOG_BYTES = 8 * 1024 * 1024
export const WRITE_LOG_CHUNK_BYTES = 128 * 1024
/** Keys of a losing history in one call, and their bytes. Higher: longer pauses of the owner. */
export const CONFLICT_CALL_KEYS = 1024
export const CONFLICT_CALL_BYTES = 256 * 1024

// Tags

/**
 * Interval in which rules for tags are passed on. Observers get a reset if a rule is not applied
 * after one to two intervals. Higher: fewer resets, and clients keep old values for longer.
 */
export const TAG_RULES_MS = 400

/** Each rule takes 16 bytes. Higher: more is repeated after a call has failed. */
export const TAG_RULES_PER_CALL = 4096

// Limits of bookkeeping

/** Offers whose result the target of a transfer remembers, for owners that ask later. */
export const MAX_REMEMBERED_OFFERS = 1000
