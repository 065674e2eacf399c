/**
 * Tunable numbers of replication: what each one bounds, and what changes when it is raised or
 * lowered. They are the same on all members, but members with other values can work together,
 * except where noted. Times are in ms, sizes in bytes.
 */
import { QUIET_MS } from '../lib/clock.ts'
import { SLOT_COUNT } from '../model/slot.ts'

// Periods

/**
 * The interval between ticks (`Replication.tick`) while slots, copies or members are changing. A
 * pending `WAIT` command is checked at the same interval. Higher: snapshots, slot transfers and
 * failovers take longer.
 */
export const TICK_MS = 50
/**
 * Period of `Replication.tick` while nothing is changing. Lower: an idle member uses more CPU time.
 */
export const QUIET_TICK_MS = QUIET_MS
/**
 * After a change of slots, copies or members, replication keeps ticking at the short interval
 * `TICK_MS` for this long.
 */
export const FAST_TICKS_MS = 1000
/**
 * The interval between heartbeats in a replication stream whose receiver has asked for this
 * member's key changes. It must stay well below `GAP_MS`, or the receiver would assume that it has
 * missed changes. Other streams have a longer interval, and their timeouts for detecting a silent
 * peer are extended by the difference.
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
 * The interval between the periodic checks (reviews) that look for unreachable members, for copies
 * whose primary has gone silent, and for copies that are no longer needed. Higher: less CPU time,
 * but old copies are deleted later.
 */
export const REVIEW_MS = 1000
/**
 * Replication reviews the state of its slots periodically. After a change of slots, copies or
 * members, every review examines all slots for `CHANGE_REVIEW_MS`, which must exceed
 * `IN_SYNC_BEFORE_RETURN_MS`. After that, all slots are examined only every `QUIET_REVIEW_MS`, in
 * case a change went unnoticed.
 */
export const CHANGE_REVIEW_MS = 10_000
export const QUIET_REVIEW_MS = 5000
/**
 * The interval at which a primary looks for slots that it should transfer to their preferred
 * owners. A stopping member looks for slots to transfer at every tick instead.
 */
export const OFFER_SCAN_MS = 250
/**
 * For how long a member gets no further offer after it has reported a failing volume. Higher: if
 * all volumes were full, writes are refused for longer after that of a replica has been enlarged.
 */
export const FAILING_DISK_MS = 3000
/**
 * The delay between the start of a planned stop and the first slot transfer. The other members use
 * this time to choose new replicas in place of the stopping member. Lower: they are still busy with
 * that when the first transfer arrives, so requests for the transferred slots wait longer.
 */
export const LEAVE_NOTICE_MS = 200

// Calls to other members

/** Timeout of a call to another member. Lower: calls fail on busy machines. */
export const CALL_TIMEOUT_MS = 1000
/**
 * The delay before a failed call to another member is repeated. It applies to failovers, to a
 * fenced member's queries, and to renewals of the majority lease. A failover also polls at this
 * interval while it waits for a slot's old entries to be removed. Lower: more calls to a busy
 * member.
 */
export const RETRY_MS = 50

// Replication streams

/**
 * Limit for the unacknowledged bytes in flight to one replica. Lower: slower streams over long
 * distances.
 */
export const STREAM_WINDOW_BYTES = 8 * 1024 * 1024
/**
 * The limit for the unacknowledged stream messages that a primary keeps for one replica. If the
 * limit is exceeded, the messages are dropped, and all of the replica's copies must be compared
 * with the primary's again. Higher: the stream survives longer interruptions, but each slow replica
 * costs more memory.
 */
export const MAX_BACKLOG_BYTES = 64 * 1024 * 1024
/**
 * Backpressure: writes of large values wait while the backlog of a replica has this size. Higher:
 * more memory. Lower: fewer such writes per second over long distances.
 */
export const CONGESTED_BYTES = 4 * 1024 * 1024
/**
 * A replication stream collects writes into a message. The message is sent as soon as it reaches
 * this size, because its data is then still in the CPU cache. Lower: more messages.
 */
export const FLUSH_BYTES = 64 * 1024
/**
 * A busy stream collects writes for this time before it sends a message, unless a client waits for
 * one of them. Higher: fewer messages.
 */
export const COLLECT_MS = 5
/**
 * A stream whose socket takes nothing for this time has stalled (`model/reply-gate.ts`). Higher: a
 * slow replica can slow down its primary.
 */
export const STREAM_GRACE_MS = 2
/**
 * A replica delays an acknowledgement for up to this time, unless a client waits for it. Higher:
 * fewer messages, and a larger backlog.
 */
export const ACK_DELAY_MS = 25
/**
 * The time that a replica may spend on applying replication messages in one turn of the event loop.
 * A message that was begun is always finished, even if that exceeds this time. Higher: longer
 * pauses of the event loop.
 */
export const STREAM_TURN_MS = 5
/**
 * A member that lags behind its incoming replication streams gives them more CPU time. This factor
 * is the highest ratio of the time spent on the streams to the time spent on all other work. Lower:
 * the member may never catch up. Higher: its clients' requests wait longer.
 */
export const STREAM_SHARE = 2
/**
 * A replica can ask its primary for a heartbeat, to learn how current its copies are. It does so at
 * most once in this time. Lower: more messages.
 */
export const REFRESH_MS = 50
/**
 * A replica counts as in sync only if it has acknowledged all messages that are older than this
 * time. Lower: on a slow network, fewer replicas qualify to take over a slot in a planned transfer.
 */
export const IN_SYNC_MS = 1000

// Snapshots

/**
 * A snapshot is sent in several messages, and no more entries are added to a message once it has
 * this size. Higher: the event loops of the primary and the replica pause longer.
 */
export const SNAPSHOT_MESSAGE_BYTES = 256 * 1024
/**
 * Limit for the unacknowledged snapshot messages in a stream. Higher: new writes queue behind more
 * snapshot data, and reach the replica later.
 */
export const SNAPSHOT_WINDOW_PARTS = 4
/**
 * The maximum number of entries that a primary reads for snapshots in one turn of the event loop.
 * Reading that many takes a few ms. Higher: longer pauses of the event loop.
 */
export const MAX_SNAPSHOT_ENTRIES_READ = 8192
/**
 * Limit for the entries in a snapshot message. Higher: longer pauses of the member that applies
 * them.
 */
export const MAX_SNAPSHOT_ENTRIES = 512

// Memory

/**
 * A member that is short of memory requests evictions in rounds, one every `ROUND_MS`. In each
 * round, it samples `ROUND_VICTIMS` cold entries, and asks the primaries of these entries to evict.
 * The requests of one round add up to `ROUND_SHARE` of the member's used memory. With a higher
 * share or a shorter period, fewer writes have to wait for an eviction, but more entries are
 * evicted than necessary.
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
 * A replica of a store accepts this much of a snapshot above its limit, even if it waits for
 * evictions. Its primary may lack `evictableDatabases`, and be `OVERDRAWN_BYTES` over its limit.
 * Higher: less of `MAX_OVERDRAFT_BYTES` is left for the writes that arrive meanwhile.
 */
export const STORE_EXCESS_BYTES = 48 * 1024 * 1024
/**
 * Shortest time between two log warnings that a copy of a slot does not fit into this member's
 * memory.
 */
export const GIVE_UP_LOG_MS = 60_000

// Replicas of this member's slots

/**
 * When a primary gets a new replica, it waits this long before it compares their copies, because
 * the choice of replicas may still change. Lower: needless snapshots. Higher: replicas are in sync
 * later.
 */
export const SETTLE_MS = 300
/**
 * Delay before a failed or declined snapshot is repeated. It doubles up to the maximum. Lower: more
 * useless snapshots. Higher: a replica that has memory again is in sync later.
 */
export const SNAPSHOT_RETRY_MS = 1000
export const MAX_SNAPSHOT_RETRY_MS = 5 * 60_000
/**
 * If a replica reports that it follows a different primary for a slot, this member waits this long
 * before it asks the replica again to follow it.
 */
export const REFOLLOW_MS = 500
/**
 * If a replica is alive in gossip but has acknowledged nothing for this time, the primary assigns
 * its copies to other members. Lower: short interruptions move data. Higher: entries have fewer
 * copies for longer.
 */
export const UNREACHABLE_AFTER_MS = 30_000
/**
 * If a replica has acknowledged nothing for this time, the primary also sends new writes to another
 * member as a substitute, similar to hinted handoff. Higher: more writes are lost if a connection
 * breaks and the primary then crashes. Lower: needless temporary copies.
 */
export const SILENT_MS = 2000

// Anti-entropy

/**
 * For anti-entropy, a primary regularly sends a replica the digests (checksums) of this many slots,
 * in place of a heartbeat. With 128, comparing a third of all slots takes 21 s. Higher: differences
 * are found earlier, but there is more traffic.
 */
export const COMPARED_SLOTS = 128
/**
 * Anti-entropy pauses while the store removes invalidated entries. When the store has finished, the
 * pause continues for at most this many heartbeats, so that the replicas can finish removing the
 * entries too.
 */
export const MAX_SKIPPED_BEATS = 40
/** Anti-entropy skips a replica whose backlog exceeds this size. */
export const MAX_COMPARE_BACKLOG_BYTES = 1024 * 1024

// Copies on this member

/**
 * If a primary is alive in gossip but has sent nothing for this time, this member marks its copies
 * of that primary's slots as out of sync. This time must exceed the time to detect a crash, so that
 * the replicas of a crashed primary are still in sync when they take over.
 */
export const PRIMARY_SILENCE_MS = 5000
/**
 * Before a member deletes a copy that is no longer assigned to it, it asks the slot's primary for
 * permission. The primary agrees only if its assigned replicas acknowledge all writes within this
 * time. Must be below `CALL_TIMEOUT_MS`.
 */
export const IN_SYNC_BEFORE_DELETE_MS = 500
/**
 * Limit for the entries that are removed in one turn of the event loop, when copies of slots are
 * emptied or another member has asked for evictions. Removing that many takes a few ms. Higher:
 * longer pauses.
 */
export const DELETED_ENTRIES_PER_TURN = 512
/**
 * The size of the buffers that hold an old copy in memory. One turn of the event loop puts about
 * this much back into the store. Higher: longer pauses.
 */
export const OLD_COPY_PART_BYTES = 32 * 1024

// Transfer of ownership

/**
 * Number of slots that a failover takes over in one turn of the event loop: 1,024, or 64 in
 * simulations with few slots. Higher: the event loop pauses longer, by up to 10 ms per thousand
 * slots. Lower: a failover may create more distinct terms.
 */
export const MAX_TAKEN_SLOTS: number = Math.max(64, SLOT_COUNT / 16)
/**
 * Before a primary hands slots to a new owner, it waits up to this time for the responsive replicas
 * to acknowledge its last writes. It does not wait if there is only one such replica.
 */
export const TRANSFER_SYNC_MS = 200
/**
 * A slot transfer has two steps: the old primary offers the slots, and after the receiving member
 * has responded, it hands them over. The receiving member accepts the handover only within this
 * time after its response. Must be below `TAKE_BACK_MS` on all members.
 */
export const ACCEPT_WITHIN_MS = 1000
/**
 * How long the old owner waits for the new owner to confirm a slot transfer. After that, it asks
 * the new owner whether it may take the slots back.
 */
export const TAKE_BACK_MS = 2000
/**
 * How long a locked slot gets no new lock after it has held up a transfer. Lower: the slot may be
 * locked again before the next offer. Higher: transactions wait longer if that offer fails.
 */
export const KEEP_UNLOCKED_MS = 400
/**
 * Slots are transferred to a member in batches of this many: 128, or 16 in simulations with few
 * slots. Requests for a slot wait until its whole batch has been transferred. Higher: these
 * requests wait longer. Lower: moving all slots takes longer.
 */
export const TRANSFER_BATCH_SLOTS: number = Math.max(16, SLOT_COUNT / 128)
/**
 * The number of slots in one transfer batch once a stopping member hurries: after `drainMs`, or
 * when it is close to its deadline. Lower: the member takes longer to stop.
 */
export const HURRIED_BATCH_SLOTS: number = Math.max(16, SLOT_COUNT / 64)
/**
 * Number of slots in the first batch that a process transfers to another member. Each further batch
 * is twice as large, up to `TRANSFER_BATCH_SLOTS`. Higher: requests for the slots of the first
 * batch wait longer.
 */
export const FIRST_BATCH_SLOTS = 16
/**
 * The rate limit for slot transfers, as the average time per slot in ms. At this rate, a member
 * transfers a third of all slots in about 3 s. That does not delay a stop, because a stopping
 * member waits as long for its clients to disconnect. Lower: transfers take CPU time from requests.
 * Higher: slots return to their preferred owners later.
 */
export const TRANSFER_SLOT_MS = 0.5
/**
 * A slot is transferred back to its preferred owner only after that member's copy has been in sync
 * for this long. Lower: slots move to members that may soon disappear again.
 */
export const IN_SYNC_BEFORE_RETURN_MS = 5000
/**
 * A primary transfers no slots to a member while its replication stream to that member has more
 * unacknowledged bytes than this. The handover travels in the same stream, so requests for the
 * slots would wait until the backlog is delivered. Higher: longer waits.
 */
export const MAX_OFFER_BACKLOG_BYTES = 256 * 1024
/**
 * A stopping member transfers slots to another member only while its replication stream to that
 * member has at most this many unacknowledged bytes. The limit is much higher than
 * `MAX_OFFER_BACKLOG_BYTES`, because a stopping member cannot wait for the backlog to shrink.
 */
export const MAX_LEAVING_BACKLOG_BYTES = 16 * 1024 * 1024

// Failover

/**
 * If another member has a better copy of a slot, a failover candidate waits this long for that
 * member to take over. Then it queries all members again.
 */
export const YIELD_TO_BETTER_COPY_MS = 500
/**
 * If no member has a copy of a slot, the preference order decides which one starts it empty. If
 * that member has not done so within this time, the next one does.
 */
export const CANDIDATE_TIMEOUT_MS = 10_000
/** Members that start together warn of absent members only after waiting for this long. */
export const QUIET_START_MS = 5_000
/**
 * A member that sees only a minority of the cluster waits this long before it takes over slots, in
 * case a majority becomes reachable again.
 */
export const MINORITY_WAIT_MS = 5000
/**
 * If this member has rejected the last step of a slot transfer, the slot has no active primary
 * until the old primary takes it back. If that has not happened within this time, this member takes
 * the slot over in a failover. Must exceed `TAKE_BACK_MS`.
 */
export const IDLE_TRANSFER_MS = 3000
/**
 * Before a member takes over slots in a failover, it queries all live members, and waits up to this
 * time for their responses. If a response is still missing, it takes the slots anyway, but under a
 * low-ranking term, as if it had no majority.
 */
export const MAX_ROUND_MS = 10_000
/**
 * When a member that wants to take over a slot queries one of the slot's replicas, that replica
 * stops acknowledging the old primary's writes for this time. Otherwise the new primary could lack
 * acknowledged writes. Must exceed the time needed to query all members. Higher: writes wait longer
 * if the old primary was wrongly declared dead.
 */
export const VOTE_MS = 400
/**
 * In a cache's failover, a copy of a slot counts as up to date if it lags at most this far behind
 * the most advanced copy. Must be above the heartbeat interval `QUIET_BEAT_MS`. Must also be below
 * `SILENT_MS`, after which a substitute acknowledges writes in place of a silent replica. Higher: a
 * crash loses more writes.
 */
export const CURRENT_MS = 1500
/**
 * The interval at which the replication positions of this member's slot copies are written to disk.
 * Lower: an idle member writes to disk more often.
 */
export const RECORD_COPIES_MS = 5000
/**
 * In a cache's failover, a copy that was loaded from disk counts as up to date if it lags at most
 * this far behind. The limit is higher than `CURRENT_MS`, because the position on disk can be older
 * than the data by `RECORD_COPIES_MS` plus the time of an fsync.
 */
export const CURRENT_ON_DISK_MS: number = CURRENT_MS + RECORD_COPIES_MS + 2000
/**
 * A primary's term has a low rank if it was taken without a majority. Once the primary has had a
 * majority for this time, it replaces the term with one of a higher rank.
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
 * After a long pause of the event loop, clients' writes are refused for this time. Such writes may
 * have waited in the socket buffers throughout the pause, and could overwrite newer values.
 */
export const AFTER_STALL_MS = 100
/**
 * If no peer has acknowledged anything for this time, this member may be cut off from the cluster.
 * It is then fenced: it executes no requests while it asks the others to confirm its ownership.
 * Must exceed `BEAT_MS`.
 */
export const ISOLATED_MS = 1000
/**
 * A member that may have lost its slots executes no requests (it is fenced) until the other members
 * confirm its ownership. After this time, it serves again even if some members have not responded.
 * Higher: longer outages.
 */
export const FENCE_MS = 500
/**
 * A member that was paused or cut off for `LONG_PAUSE_MS` was probably declared dead, and may have
 * lost its slots. Before it serves again, it asks all members who owns the slots, and waits up to
 * `LONG_FENCE_MS` for their responses. The wait is long because any one response could name a new
 * primary, and new connections take up to a second on a busy machine.
 */
export const LONG_PAUSE_MS = 2500
export const LONG_FENCE_MS = 2000

// Majority lease

/**
 * The duration of a majority lease. When another member confirms that this member is primary of a
 * slot, the confirmation is valid for this time, counted from when it was requested. Higher: an
 * isolated primary accepts writes for longer, and failovers wait longer. Lower: requests wait on
 * busy machines.
 */
export const LEASE_MS = 1000
/**
 * After a member has confirmed that a primary owns a slot, it refuses to confirm that slot to any
 * other primary for this time. This time must exceed the duration of the primary's lease
 * (`LEASE_MS`) by more than the clocks of two members can drift apart.
 */
export const PROMISE_MS = 1100
/**
 * Period in which a primary renews its majority lease. Must be well below `LEASE_MS`. Lower: more
 * messages.
 */
export const RENEW_MS = 250
/**
 * While a primary has no majority lease, its requests wait. After this time, writes are refused
 * instead. They are refused sooner if gossip shows that this member is in a minority. Must be below
 * `forwardTimeoutMs`. Lower: short interruptions make writes fail.
 */
export const REFUSE_AFTER_MS = 2000

// Routing table

/**
 * If only the list of this member's in-sync copies has changed, its routing table is broadcast at
 * most once in this time. A change of the slots that it is primary of is broadcast without this
 * delay. Lower: more traffic while snapshots are sent.
 */
export const PUBLISH_MS = 200
/**
 * When gossip reports that a peer has a new routing table, this member waits this long for the peer
 * to broadcast the table. If the table does not arrive, this member requests it.
 */
export const TABLE_FETCH_AFTER_MS = 100
/** Delay before a failed fetch of a routing table is repeated. */
export const TABLE_RETRY_MS = 1000

// Conflicts

/**
 * A primary logs the keys that it writes, so that it can report them to its successor if it is
 * deposed. It trims this log only after it has been in contact with all members for this time,
 * because by then it would have heard of any successor. Lower: a deposed primary may have forgotten
 * keys that it must report. Higher: a later partition evicts more keys.
 */
export const CALM_MS = 10_000
/**
 * While all members are in contact, a write of this age is assumed to survive any later failover,
 * so its key is removed from the write log. Must exceed `ISOLATED_MS` plus the clock skew.
 */
export const SHARED_AFTER_MS = 3000
/**
 * A primary logs the keys that it writes, to resolve conflicts after a partition. This log may use
 * this share of the store's capacity, but at most `MAX_WRITE_LOG_BYTES`. A record needs 12 bytes
 * plus its key. Lower: the log overflows sooner during a partition, and whole slots must then be
 * evicted instead of single keys.
 */
export const WRITE_LOG_SHARE = 1 / 32
export const MAX_WRITE_LOG_BYTES = 8 * 1024 * 1024
export const WRITE_LOG_CHUNK_BYTES = 128 * 1024
/**
 * A deposed primary reports the keys that it has written to the new primary, which evicts them.
 * These are the limits for the keys in one such call. Higher: the new primary's event loop pauses
 * longer.
 */
export const CONFLICT_CALL_KEYS = 1024
export const CONFLICT_CALL_BYTES = 256 * 1024

// Tags

/**
 * The interval at which tag invalidations are passed on to other members. It also limits how long
 * the store may take to remove the invalidated keys: after one to two intervals, the listeners for
 * key changes are told that any key may have changed. Higher: that happens less often, but clients
 * keep old values for longer.
 */
export const TAG_RULES_MS = 400

/**
 * Limit for the tag invalidation rules in one call to another member. A rule needs 16 bytes.
 * Higher: more rules must be sent again after a failed call.
 */
export const TAG_RULES_PER_CALL = 4096

// Limits of bookkeeping

/**
 * A member remembers the outcome of this many slot transfers that were offered to it, because the
 * old primary may ask later whether a transfer succeeded.
 */
export const MAX_REMEMBERED_OFFERS = 1000

/**
 * For a replica that is not in sync, a primary remembers up to this many keys whose whole values it
 * has sent, so that deltas can follow. Higher: more heap. Lower: values are sent whole more often.
 */
export const MAX_SENT_WHOLE = 10_000
