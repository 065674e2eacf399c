/**
 * Tunable numbers of replication: what each one bounds, and what changes when it is raised or
 * lowered. They are the same on all members, but members with other values can work together,
 * except where noted. Times are in ms, sizes in bytes.
 */
import { SLOT_COUNT } from '../model/slot.ts'

// Periods

/**
 * Period of `Replication.tick` while slots, copies or members are changing, and of the checks for
 * `WAIT`. Higher: snapshots, transfers and failovers take longer.
 */
export const TICK_MS = 50
/**
 * Period of `Replication.tick` while nothing is changing. Lower: an idle member uses more CPU time.
 */
export const QUIET_TICK_MS = 250
/** For how long after a change the ticks keep the period `TICK_MS`. */
export const FAST_TICKS_MS = 1000
/**
 * Period of heartbeats to a member that observes this member's key changes. It must stay well below
 * `GAP_MS`. The timeouts for silence assume this period, and are extended for streams with a longer
 * one.
 */
export const BEAT_MS = 100
/**
 * Period of heartbeats to members that do not observe key changes. It is multiplied by the number
 * of peers divided by `MEMBERS_PER_QUIET_BEAT`, rounded up. Lower: more messages. Higher: an idle
 * member notices a silent peer later.
 */
export const QUIET_BEAT_MS = 2 * QUIET_TICK_MS
export const MEMBERS_PER_QUIET_BEAT = 56
/**
 * Period of the reviews, which look for unreachable members and for silent or unneeded copies.
 * Higher: less CPU time, and old copies are deleted later.
 */
export const REVIEW_MS = 1000
/**
 * For how long after a change each review examines all slots. Must exceed
 * `IN_SYNC_BEFORE_RETURN_MS`. Afterwards, all slots are examined every `QUIET_REVIEW_MS`, in case a
 * change went unnoticed.
 */
export const CHANGE_REVIEW_MS = 10_000
export const QUIET_REVIEW_MS = 5000
/**
 * Period of the search for slots that another member should own. A stopping member searches in
 * every tick.
 */
export const OFFER_SCAN_MS = 250
/**
 * Delay between the start of a planned stop and its first transfer, in which the other members
 * replace the stopping one as a replica. Lower: the requests of the first transfer also wait for
 * that work.
 */
export const LEAVE_NOTICE_MS = 200

// Calls to other members

/** Timeout of a call to another member. Lower: calls fail on busy machines. */
export const CALL_TIMEOUT_MS = 1000
/**
 * Delay before a failover, the fence or the majority lease repeats a failed call, and before a
 * takeover checks again whether a discard has finished. Lower: more calls to a busy member.
 */
export const RETRY_MS = 50

// Replication streams

/**
 * Limit for the unacknowledged bytes in flight to one replica. Lower: slower streams over long
 * distances.
 */
export const STREAM_WINDOW_BYTES = 8 * 1024 * 1024
/**
 * Limit for the unacknowledged messages that are kept for one replica. Above it, the stream starts
 * over and all its copies are compared. Higher: longer interruptions need no comparison, and each
 * slow replica costs more memory.
 */
export const MAX_BACKLOG_BYTES = 64 * 1024 * 1024
/**
 * Backpressure: writes of large values wait while the backlog of a replica has this size. Higher:
 * more memory. Lower: fewer such writes per second over long distances.
 */
export const CONGESTED_BYTES = 4 * 1024 * 1024
/**
 * A stream message is sent as soon as it has this size, while its data is still in the CPU cache.
 * Lower: more messages.
 */
export const FLUSH_BYTES = 64 * 1024
/**
 * A busy stream collects writes for this time before it sends a message, unless a client waits for
 * one of them. Higher: fewer messages, and a crash loses more writes.
 */
export const COLLECT_MS = 5
/**
 * A replica delays an acknowledgement for up to this time, unless a client waits for it. Higher:
 * fewer messages, and a larger backlog.
 */
export const ACK_DELAY_MS = 25
/**
 * Time budget for applying stream messages in one turn. The last message may exceed it. Higher:
 * longer pauses of the event loop.
 */
export const STREAM_TURN_MS = 5
/**
 * A busy member that lags behind its incoming streams gives them this multiple of the time that its
 * other work takes. Lower: it may not catch up. Higher: its requests wait longer.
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

/** Size at which a snapshot message is complete. Higher: longer pauses of both members. */
export const SNAPSHOT_MESSAGE_BYTES = 256 * 1024
/**
 * Limit for the unacknowledged snapshot messages in a stream. Higher: writes wait longer behind
 * them.
 */
export const SNAPSHOT_WINDOW_PARTS = 4
/**
 * Limit for the entries that snapshots read in one turn, which takes a few ms. Higher: longer
 * pauses.
 */
export const MAX_SNAPSHOT_ENTRIES_READ = 8192
/**
 * Limit for the entries in a snapshot message. Higher: longer pauses of the member that applies
 * them.
 */
export const MAX_SNAPSHOT_ENTRIES = 512

// Memory

/**
 * Every `ROUND_MS`, a member that is short of memory samples `ROUND_VICTIMS` entries, and asks
 * their primaries to evict `ROUND_SHARE` of its used memory in total. Higher share or shorter
 * period: fewer writes have to evict first, and more is evicted than necessary.
 */
export const ROUND_MS = 10
export const ROUND_SHARE = 1 / 256
export const ROUND_VICTIMS = 8
/**
 * One request evicts at most this share of the bytes in the slots that it names. Higher: a small
 * set of slots may lose its hot keys.
 */
export const MAX_REQUESTED_SHARE = 1 / 8
/**
 * A snapshot may exceed the memory limit by this share if nothing can be evicted, because scripts
 * and bursts can leave a member that full. Lower: such a member does not become ready after its
 * restart.
 */
export const SNAPSHOT_EXCESS_SHARE = 1 / 16
/** Shortest time between two warnings about copies that do not fit. */
export const GIVE_UP_LOG_MS = 60_000

// Replicas of this member's slots

/**
 * Delay before a new replica's copy is first compared, because its assignment may still change.
 * Lower: needless snapshots. Higher: replicas are in sync later.
 */
export const SETTLE_MS = 300
/**
 * Delay before a failed or declined snapshot is repeated. It doubles up to the maximum. Lower: more
 * useless snapshots. Higher: a replica that has memory again is in sync later.
 */
export const SNAPSHOT_RETRY_MS = 1000
export const MAX_SNAPSHOT_RETRY_MS = 5 * 60_000
/** Delay before a replica that follows another primary is told again to follow this one. */
export const REFOLLOW_MS = 500
/**
 * After a live replica has been silent for this time, its copies are assigned to other members.
 * Lower: short interruptions move data. Higher: entries have fewer copies for longer.
 */
export const UNREACHABLE_AFTER_MS = 30_000
/**
 * After a replica has been silent for this time, a substitute receives the new writes, similar to
 * hinted handoff. Higher: a broken link followed by a crash loses more writes. Lower: needless
 * temporary copies.
 */
export const SILENT_MS = 2000

// Anti-entropy

/**
 * Number of slots whose digests one anti-entropy message carries, in place of a heartbeat. With
 * 128, a pass over 5,461 slots takes 21 s. Higher: differences are found earlier, for more traffic.
 */
export const COMPARED_SLOTS = 128
/**
 * After the store has removed invalidated entries, anti-entropy pauses for at most this many
 * heartbeats, so that the replicas can remove them too.
 */
export const MAX_SKIPPED_BEATS = 40
/** Anti-entropy skips a replica whose backlog exceeds this size. */
export const MAX_COMPARE_BACKLOG_BYTES = 1024 * 1024

// Copies on this member

/**
 * After a live primary has been silent for this time, its copies on this member are no longer in
 * sync. It must exceed the time to detect a crash, so that the replica of a dying primary can take
 * over.
 */
export const PRIMARY_SILENCE_MS = 5000
/**
 * How long an owner waits for the acknowledgements of its replicas before an unassigned copy may be
 * deleted. Must be below `CALL_TIMEOUT_MS`.
 */
export const IN_SYNC_BEFORE_DELETE_MS = 500
/**
 * Limit for the entries that one turn removes when it discards copies or serves requests for
 * evictions. That takes a few ms. Higher: longer pauses.
 */
export const DELETED_ENTRIES_PER_TURN = 512

// Transfer of ownership

/**
 * Number of slots that a failover takes over in one turn: 1,024, and 64 in simulations with few
 * slots. Higher: longer pauses, by up to 10 ms for each thousand. Lower: more terms.
 */
export const MAX_TAKEN_SLOTS: number = Math.max(64, SLOT_COUNT / 16)
/**
 * How long a transfer waits at most for all replicas to acknowledge the last writes, before it
 * writes its transfer record.
 */
export const TRANSFER_SYNC_MS = 200
/**
 * The target of a transfer accepts it only within this time after its response to the offer. Must
 * be below `TAKE_BACK_MS` on all members.
 */
export const ACCEPT_WITHIN_MS = 1000
/**
 * How long the old owner waits for the confirmation of a transfer, before it asks the target
 * whether it may take the slots back.
 */
export const TAKE_BACK_MS = 2000
/**
 * Number of slots that move to one member at a time: 128, and 16 in simulations with few slots.
 * Their requests wait for the CPU time that all of them need. Lower: a transfer takes longer.
 */
export const TRANSFER_BATCH_SLOTS: number = Math.max(16, SLOT_COUNT / 128)
/**
 * Number of slots that move to one member at a time when a stopping member runs out of time. Lower:
 * its stop takes longer.
 */
export const HURRIED_BATCH_SLOTS: number = Math.max(16, SLOT_COUNT / 64)
/**
 * Number of slots in the first transfer of a process. Each further batch is twice as large, up to
 * the limit. Higher: requests wait longer for the first batch.
 */
export const FIRST_BATCH_SLOTS = 16
/**
 * Transfers are paced to one slot in this time. A third of all slots then takes about 3 s, which a
 * stopping member spends draining anyway. Lower: requests wait for the CPU. Higher: slots return to
 * their preferred owners later.
 */
export const TRANSFER_SLOT_MS = 0.5
/**
 * How long a copy must have been in sync before its slot moves back to the preferred owner. Lower:
 * slots move to members that may not stay.
 */
export const IN_SYNC_BEFORE_RETURN_MS = 5000
/**
 * No slots are offered to a member whose stream backlog exceeds this size, because requests would
 * wait for that backlog during the transfer. Higher: longer waits.
 */
export const MAX_OFFER_BACKLOG_BYTES = 256 * 1024
/**
 * Replaces `MAX_OFFER_BACKLOG_BYTES` on a stopping member, which cannot wait for the backlog to
 * shrink.
 */
export const MAX_LEAVING_BACKLOG_BYTES = 16 * 1024 * 1024

// Failover

/**
 * How long a failover candidate leaves a slot to a member with a better copy before it asks again.
 */
export const YIELD_TO_BETTER_COPY_MS = 500
/** If the best candidate has not taken a slot over within this time, the next one does. */
export const CANDIDATE_TIMEOUT_MS = 10_000
/** Delay before a member in a minority takes over slots, so that a majority can respond. */
export const MINORITY_WAIT_MS = 5000
/**
 * If this member did not accept a slot that was transferred to it, and the sender has not taken the
 * slot back within this time, this member takes it over. Must exceed `TAKE_BACK_MS`.
 */
export const IDLE_TRANSFER_MS = 3000
/**
 * How long a failover waits for a live member's response. Without it, the candidate takes a
 * minority term.
 */
export const MAX_ROUND_MS = 10_000
/**
 * How long a replica acknowledges no writes after a failover candidate has asked for its position.
 * Must exceed the time that the candidate needs to ask all members. Higher: writes wait longer
 * after a false suspicion.
 */
export const VOTE_MS = 400
/**
 * In a failover, a copy counts as current if it is at most this far behind the furthest one. Must
 * be above `QUIET_BEAT_MS`, and below `SILENT_MS`, after which a substitute acknowledges writes.
 * Higher: a crash loses more writes.
 */
export const CURRENT_MS = 1500
/** Period for writing the positions of the copies to disk. Lower: more writes when idle. */
export const RECORD_COPIES_MS = 5000
/**
 * Replaces `CURRENT_MS` for a copy from disk, whose recorded position lags by up to
 * `RECORD_COPIES_MS` and an fsync.
 */
export const CURRENT_ON_DISK_MS: number = CURRENT_MS + RECORD_COPIES_MS + 2000
/**
 * A minority or provisional term is replaced by one of a higher rank after its cause has been gone
 * for this time.
 */
export const QUORUM_TERM_AFTER_MS = 10_000

// Change stream

/**
 * If a primary has not confirmed for this time that it has reported all key changes, this member
 * tells its listeners that any key may have changed. Higher: clients keep old values for longer.
 * Lower: busy members and slow links empty the caches of clients.
 */
export const GAP_MS = 1000
/**
 * How long this member keeps asking the others for their key changes after its last listener has
 * left.
 */
export const OBSERVE_LINGER_MS = 10_000

// Fence

/**
 * After a pause of the event loop of this length, this member may have lost its slots, and is
 * fenced.
 */
export const STALL_MS = 1000
/**
 * For this time after a pause of the event loop, the writes of clients are refused, because they
 * may have waited in the sockets.
 */
export const AFTER_STALL_MS = 100
/**
 * After this time without an acknowledgement from any peer, this member may be isolated, and is
 * fenced. Must exceed `BEAT_MS`.
 */
export const ISOLATED_MS = 1000
/**
 * A fenced member serves again after this time, even if some members have not responded. Higher:
 * longer outages.
 */
export const FENCE_MS = 500
/**
 * After an absence of `LONG_PAUSE_MS`, this member was probably declared dead and has lost its
 * slots. It then stays fenced for up to `LONG_FENCE_MS`, because a missing response may be the one
 * that says so. New connections take up to a second on a busy machine.
 */
export const LONG_PAUSE_MS = 2500
export const LONG_FENCE_MS = 2000

// Majority lease

/**
 * How long a voter's confirmation of a slot is valid after its request was sent. Higher: an
 * isolated primary accepts writes for longer, and failovers wait longer. Lower: requests wait on
 * busy machines.
 */
export const LEASE_MS = 1000
/**
 * After a voter has confirmed a slot to a primary, it confirms the slot to no other one for this
 * time. Must exceed `LEASE_MS` on all members, by more than their clocks drift apart.
 */
export const PROMISE_MS = 1100
/**
 * Period in which a primary renews its majority lease. Must be well below `LEASE_MS`. Lower: more
 * messages.
 */
export const RENEW_MS = 250
/**
 * How long requests wait for a quorum before writes are refused, unless gossip shows a minority
 * earlier. Must be below `forwardTimeoutMs`. Lower: short interruptions fail writes.
 */
export const REFUSE_AFTER_MS = 2000

// Routing table

/**
 * Shortest time between two broadcasts of the routing table if only the in-sync copies have
 * changed. A change of primaries is sent at the end of the turn. Lower: more traffic while
 * snapshots are sent.
 */
export const PUBLISH_MS = 200
/**
 * When gossip announces a new routing table, this member waits this long for its broadcast before
 * it fetches the table.
 */
export const TABLE_FETCH_AFTER_MS = 100
/** Delay before a failed fetch of a routing table is repeated. */
export const TABLE_RETRY_MS = 1000

// Conflicts

/**
 * After this time in contact with all members, a member has heard of any competing history of its
 * slots, and trims its write log. Lower: keys of a losing history may be forgotten. Higher: a later
 * partition evicts more keys.
 */
export const CALM_MS = 10_000
/**
 * While all members are in contact, writes of this age are part of every later history, and leave
 * the write log. Must exceed `ISOLATED_MS` plus the clock skew.
 */
export const SHARED_AFTER_MS = 3000
/**
 * The write log uses this share of the store's capacity, up to the maximum. A record needs 12 bytes
 * plus its key. Lower: after a shorter partition, whole slots are evicted instead of single keys.
 */
export const WRITE_LOG_SHARE = 1 / 32
export const MAX_WRITE_LOG_BYTES = 8 * 1024 * 1024
export const WRITE_LOG_CHUNK_BYTES = 128 * 1024
/**
 * Limits for the conflicting keys that a deposed primary sends in one call. Higher: longer pauses
 * of the owner that evicts them.
 */
export const CONFLICT_CALL_KEYS = 1024
export const CONFLICT_CALL_BYTES = 256 * 1024

// Tags

/**
 * Period in which invalidation rules for tags are passed on to other members. If the store has not
 * applied a rule after one to two periods, the listeners for key changes get a reset. Higher: fewer
 * resets, and clients keep old values for longer.
 */
export const TAG_RULES_MS = 400

/**
 * Limit for the tag rules in one call, at 16 bytes each. Higher: more is repeated after a failed
 * call.
 */
export const TAG_RULES_PER_CALL = 4096

// Limits of bookkeeping

/** Number of transfer offers whose result the target remembers, for old owners that ask later. */
export const MAX_REMEMBERED_OFFERS = 1000
