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
 * Period of heartbeats to a member that has asked for this member's key changes. It must stay well
 * below `GAP_MS`. The timeouts that detect a silent peer assume this period. For streams with rarer
 * heartbeats, those timeouts are extended by the difference.
 */
export const BEAT_MS = 100
/**
 * Period of heartbeats to members that have not asked for key changes. In a large cluster the
 * period grows: it is multiplied by `ceil(peers / MEMBERS_PER_QUIET_BEAT)`. Lower: more messages.
 * Higher: an idle member notices a silent peer later.
 */
export const QUIET_BEAT_MS = 2 * QUIET_TICK_MS
export const MEMBERS_PER_QUIET_BEAT = 56
/**
 * Period of the reviews, which look for unreachable members and for silent or unneeded copies.
 * Higher: less CPU time, and old copies are deleted later.
 */
export const REVIEW_MS = 1000
/**
 * For this time after a change of slots, copies or members, every periodic review examines all
 * slots. It must exceed `IN_SYNC_BEFORE_RETURN_MS`. Afterwards, all slots are examined only every
 * `QUIET_REVIEW_MS`, in case a change went unnoticed.
 */
export const CHANGE_REVIEW_MS = 10_000
export const QUIET_REVIEW_MS = 5000
/**
 * Period of the search for slots that another member should own. A stopping member searches in
 * every tick.
 */
export const OFFER_SCAN_MS = 250
/**
 * Delay between the start of a planned stop and the first slot transfer. In this time, the other
 * members find replicas to replace the stopping member. Lower: that work coincides with the first
 * transfer, so requests for the transferred slots wait longer.
 */
export const LEAVE_NOTICE_MS = 200

// Calls to other members

/** Timeout of a call to another member. Lower: calls fail on busy machines. */
export const CALL_TIMEOUT_MS = 1000
/**
 * Delay before a failed call to another member is repeated, in a failover, by the fence or for the
 * majority lease. A failover also waits this long between checks whether a slot's old entries have
 * been removed. Lower: more calls to a busy member.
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
 * If a busy member lags behind its incoming replication streams, it spends up to this many times as
 * long on applying them as on all its other work. Lower: the member may never catch up. Higher: its
 * clients' requests wait longer.
 */
export const STREAM_SHARE = 2
/** A replica asks its primary for a heartbeat at most once in this time. Lower: more messages. */
export const REFRESH_MS = 50
/**
 * A replica counts as in sync only if it has acknowledged all messages that are older than this
 * time. Lower: on a slow network, fewer replicas qualify to take over a slot in a planned transfer.
 */
export const IN_SYNC_MS = 1000

// Snapshots

/** Size at which a snapshot message is complete. Higher: longer pauses of both members. */
export const SNAPSHOT_MESSAGE_BYTES = 256 * 1024
/**
 * Limit for the unacknowledged snapshot messages in a stream. Higher: new writes queue behind more
 * snapshot data, and reach the replica later.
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
 * their primaries to evict `ROUND_SHARE` of its used memory in total. With a higher share or a
 * shorter period, fewer writes have to wait for an eviction, but more entries are evicted than
 * necessary.
 */
export const ROUND_MS = 10
export const ROUND_SHARE = 1 / 256
export const ROUND_VICTIMS = 8
/**
 * When a member asks a primary to evict from a set of slots, the primary evicts at most this share
 * of the bytes in those slots. Higher: a small set of slots may lose its hot keys.
 */
export const MAX_REQUESTED_SHARE = 1 / 8
/**
 * If nothing can be evicted, a replica that receives a snapshot may exceed its memory limit by this
 * share. Scripts and bursts of writes can push a member that far over its limit, and after a
 * restart it must be able to load the same data again. Lower: such a member does not become ready.
 */
export const SNAPSHOT_EXCESS_SHARE = 1 / 16
/**
 * Shortest time between two log warnings that a copy of a slot does not fit into this member's
 * memory.
 */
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
 * Anti-entropy pauses while the store removes invalidated entries. Afterwards it pauses for at most
 * this many more heartbeats, so that the replicas can finish removing them too.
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
 * Before a member deletes a copy that is no longer assigned to it, it asks the slot's owner. The
 * owner waits up to this time for its replicas to acknowledge all writes. Must be below
 * `CALL_TIMEOUT_MS`.
 */
export const IN_SYNC_BEFORE_DELETE_MS = 500
/**
 * Limit for the entries that are removed in one turn of the event loop, when copies of slots are
 * emptied or another member has asked for evictions. Removing that many takes a few ms. Higher:
 * longer pauses.
 */
export const DELETED_ENTRIES_PER_TURN = 512

// Transfer of ownership

/**
 * Number of slots that a failover takes over in one turn of the event loop: 1,024, or 64 in
 * simulations with few slots. Higher: the event loop pauses longer, by up to 10 ms per thousand
 * slots. Lower: a failover may create more distinct terms.
 */
export const MAX_TAKEN_SLOTS: number = Math.max(64, SLOT_COUNT / 16)
/**
 * Before a primary hands slots to a new owner, it waits up to this time for all replicas to
 * acknowledge its last writes.
 */
export const TRANSFER_SYNC_MS = 200
/**
 * A member that was offered slots accepts their transfer only within this time after it has
 * responded to the offer. Must be below `TAKE_BACK_MS` on all members.
 */
export const ACCEPT_WITHIN_MS = 1000
/**
 * How long the old owner waits for the new owner to confirm a slot transfer. After that, it asks
 * the new owner whether it may take the slots back.
 */
export const TAKE_BACK_MS = 2000
/**
 * Number of slots that are transferred to a member in one batch: 128, or 16 in simulations with few
 * slots. Higher: requests for these slots wait longer, because they wait until the whole batch is
 * processed. Lower: moving all slots takes longer.
 */
export const TRANSFER_BATCH_SLOTS: number = Math.max(16, SLOT_COUNT / 128)
/**
 * Number of slots that move to one member at a time when a stopping member runs out of time. Lower:
 * its stop takes longer.
 */
export const HURRIED_BATCH_SLOTS: number = Math.max(16, SLOT_COUNT / 64)
/**
 * Number of slots in the first batch that a process transfers to another member. Each further batch
 * is twice as large, up to `TRANSFER_BATCH_SLOTS`. Higher: requests for the slots of the first
 * batch wait longer.
 */
export const FIRST_BATCH_SLOTS = 16
/**
 * Slot transfers are rate-limited to an average of one slot per this many ms. Moving a third of all
 * slots then takes about 3 s, which a stopping member spends on draining its clients anyway. Lower:
 * transfers take CPU time from requests. Higher: slots return to their preferred owners later.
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
 * If another member has a better copy of a slot, a failover candidate waits this long for that
 * member to take over. Then it queries all members again.
 */
export const YIELD_TO_BETTER_COPY_MS = 500
/** If the best candidate has not taken a slot over within this time, the next one does. */
export const CANDIDATE_TIMEOUT_MS = 10_000
/** Delay before a member in a minority takes over slots, so that a majority can respond. */
export const MINORITY_WAIT_MS = 5000
/**
 * If a slot was transferred to this member but this member did not accept it, the old owner should
 * take the slot back. If that has not happened within this time, this member takes the slot over in
 * a failover. Must exceed `TAKE_BACK_MS`.
 */
export const IDLE_TRANSFER_MS = 3000
/**
 * How long a failover candidate waits for the responses of all live members. If one is still
 * missing then, the candidate takes over under a minority term, which ranks below a quorum term.
 */
export const MAX_ROUND_MS = 10_000
/**
 * After a failover candidate has queried a replica, the replica acknowledges no writes of the old
 * primary for this time. Must exceed the time that the candidate needs to query all members.
 * Higher: writes wait longer if the primary was wrongly declared dead.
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
 * A primary with a minority or provisional term takes a term of a higher rank after this time. For
 * a minority term, the time counts from when a majority is reachable again. For a provisional term,
 * it counts from when no absent member can have a better copy.
 */
export const QUORUM_TERM_AFTER_MS = 10_000

// Change stream

/**
 * If a primary has not confirmed for this time that it reports all key changes, this member tells
 * its listeners that any key may have changed. Higher: clients keep old values for longer. Lower: a
 * busy member or a slow link makes clients flush their local caches needlessly.
 */
export const GAP_MS = 1000
/**
 * How long this member keeps asking the others for their key changes after its last listener has
 * left.
 */
export const OBSERVE_LINGER_MS = 10_000

// Fence

/**
 * If the event loop was blocked for at least this time, other members may have taken over this
 * member's slots. This member is then fenced: it executes no requests until they confirm its
 * ownership.
 */
export const STALL_MS = 1000
/**
 * For this time after a long pause of the event loop, clients' writes are refused. They may have
 * waited in the socket buffers throughout the pause, and could overwrite newer values.
 */
export const AFTER_STALL_MS = 100
/**
 * If no peer has acknowledged anything for this time, this member may be cut off from the cluster.
 * It is then fenced: it executes no requests while it asks the others to confirm its ownership.
 * Must exceed `BEAT_MS`.
 */
export const ISOLATED_MS = 1000
/**
 * A fenced member serves again after this time, even if some members have not responded. Higher:
 * longer outages.
 */
export const FENCE_MS = 500
/**
 * A member that was paused or cut off for `LONG_PAUSE_MS` was probably declared dead and has lost
 * its slots. It then waits up to `LONG_FENCE_MS` for the responses of all members before it serves
 * again, because any missing response could report the new owner. On a busy machine, new
 * connections take up to a second.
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
 * After a voter has confirmed that a primary owns a slot, it refuses to confirm that slot to any
 * other primary for this time. On all members, this must exceed `LEASE_MS` by more than their
 * clocks can drift apart.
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
 * After this time in contact with all members, a member would have heard if another primary had
 * taken over one of its slots, so it begins to trim its write log. Lower: a deposed primary may
 * have forgotten keys that it must report. Higher: a later partition evicts more keys.
 */
export const CALM_MS = 10_000
/**
 * While all members are in contact, a write of this age is assumed to survive any later failover,
 * so its key is removed from the write log. Must exceed `ISOLATED_MS` plus the clock skew.
 */
export const SHARED_AFTER_MS = 3000
/**
 * The write log uses this share of the store's capacity, up to the maximum. A record needs 12 bytes
 * plus its key. Lower: the log overflows sooner during a partition, and whole slots must then be
 * evicted instead of single keys.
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
 * Limit for the tag invalidation rules in one call to another member. A rule needs 16 bytes.
 * Higher: more rules must be sent again after a failed call.
 */
export const TAG_RULES_PER_CALL = 4096

// Limits of bookkeeping

/**
 * A member remembers the outcome of this many offers of slots that it has received, because the old
 * owner may ask later whether the transfer succeeded.
 */
export const MAX_REMEMBERED_OFFERS = 1000
