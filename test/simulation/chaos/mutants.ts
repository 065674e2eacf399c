/**
 * Mutants: each one replaces a rule of the product by a wrong one, and the simulation must find it.
 *
 * `npm run simulate -- --mutant NAME` searches for a seed, and `mutant-suite.ts` replays the pinned
 * one. `rewrites.ts` changes the source when it is loaded, so the product contains no test code. A
 * mutant whose snippet no longer exists is refused and must be updated.
 *
 * Some rules matter only in states that random runs rarely reach. Their mutants name a test instead
 * of a seed.
 */
import { LOAN_MUTANTS } from '../loans/mutants.ts'
import { SEVERAL_KEYS_MUTANTS } from '../several-keys/mutants.ts'
import type { Mutant } from './rewrites.ts'

const RANK_IGNORES_ANCESTRY = {
  file: 'placement/term.ts',
  find: 'quorumStampMsOf(a) - quorumStampMsOf(b) ||\n    quorumTermMsOf(a) - quorumTermMsOf(b)',
  replace: '0',
}

const ALL_WRITES_REPEATABLE = {
  file: 'cache/operation.ts',
  find: 'return known.repeatable && operation.condition === Condition.Always && (operation.flags & Flag.WantOld) === 0',
  replace: 'return operation.condition === Condition.Always && (operation.flags & Flag.WantOld) === 0',
}

export const MUTANTS: Readonly<Record<string, Mutant>> = {
  'reply-before-stream': {
    consequence: 'a killed primary leaves the old value of a key that it has acknowledged',
    rewrites: [{ file: 'replication/replication.ts', find: '() => replicas.outlets', replace: '() => []' }],
    file: 'killed-process.test.ts',
    test: 'SET at its primary survives the kill of that primary',
  },
  'reply-before-window': {
    consequence: 'a killed primary loses the acknowledged writes that waited for a paused replica',
    rewrites: [
      {
        file: 'replication/stream/sender.ts',
        find: 'link.send(message, MESSAGE_HEADROOM, () => {',
        replace: 'link.send(message, MESSAGE_HEADROOM); this.#clock.soon(() => {',
      },
    ],
    file: 'killed-process.test.ts',
    test: 'the kill of a primary during a short pause of its replica loses no acknowledged write',
  },
  'forwarded-reply-before-stream': {
    consequence: 'a killed primary loses a write that it has acknowledged to another member',
    rewrites: [
      { file: 'cache/remote/batch-server.ts', find: 'this.#hasWritten && !replyGate.isOpen', replace: 'false' },
    ],
    file: 'killed-process.test.ts',
    test: 'SET through another member survives the kill of that primary',
  },
  'chain-loses-order': {
    consequence: 'a pipelined RENAME overtakes the one before it',
    rewrites: [
      { file: 'cache/cluster-cache.ts', find: 'if (isChained(requesterOf(operations))) {', replace: 'if (false) {' },
    ],
    file: 'transaction-groups.test.ts',
    test: 'random pipelines get the replies of one member',
  },
  'group-hides-change-from-watch': {
    consequence: 'EXEC succeeds although its watched key was created and deleted',
    rewrites: [
      {
        file: 'cache/locks/holder/locked-entries.ts',
        find: 'this.#entries.get(name) === this.#locked.get(name)',
        replace: 'true',
      },
    ],
    file: 'transaction-groups.test.ts',
    test: 'WATCH notices that earlier transactions',
  },
  'group-waits-for-silent-primary': {
    consequence: 'a failed node delays transactions that do not need it',
    rewrites: [{ file: 'cache/locks/holder/wave.ts', find: 'namesOf([group]).join()', replace: "''" }],
    file: 'lock-bystanders.test.ts',
    test: 'a frozen member delays no request',
  },
  'reply-before-log': {
    consequence: 'a killed server with a data directory loses acknowledged writes',
    rewrites: [{ file: 'persistence/disk-log.ts', find: 'this.outlet.written = this.changes', replace: 'void 0' }],
    file: 'killed-process.test.ts',
    test: 'SET at its primary survives the kill of all members with volumes',
  },
  'store-syncs-every-second': {
    consequence: 'a store loses acknowledged writes in a power cut',
    rewrites: [{ file: 'config/profiles.ts', find: "persistSync: 'always'", replace: "persistSync: 'everysec'" }],
    file: 'power-cut.test.ts',
    test: 'a store of 3 keeps every acknowledged write',
  },
  'silent-client-gives-up': {
    consequence: 'a client with CLIENT REPLY OFF loses its waiting writes when it closes',
    rewrites: [{ file: 'protocols/resp/connection.ts', find: 'this.#dispatcher.wantsReplies', replace: 'true' }],
    file: '../protocols/overload.test.ts',
    test: 'a client that has turned its replies off keeps its input',
  },
  'flush-before-log': {
    consequence: 'flushed keys return after all processes were killed',
    rewrites: [
      {
        file: 'cache/execute/disk-wait.ts',
        find: 'replyGate.after(() => synced(null))',
        replace: 'synced(null)',
      },
    ],
    file: 'killed-process.test.ts',
    test: 'an invalidation is in the log of every member',
  },
  'transferred-term-returns': {
    consequence: 'a term from before a transfer deposes the member that took over from the crashed target',
    rewrites: [{ file: 'placement/term.ts', find: 'quorumTermMsOf(a) - quorumTermMsOf(b)', replace: '0' }],
    file: '../placement/term.test.ts',
    test: 'a minority term wins over the terms that were transferred before its own source',
  },
  'ready-pods-ignored': {
    consequence: 'a rolling update onto unreachable nodes completes, and empties the cache',
    rewrites: [{ file: 'node/start-gate.ts', find: '({ isReady }) => isReady', replace: '() => false' }],
    file: 'second-cache.test.ts',
    test: 'a replaced pod that reaches no ready pod stays unready',
  },
  'cached-dns-trusted': {
    consequence: 'a member starts a second cache, because its DNS server has cached an earlier response',
    rewrites: [{ file: 'discovery/dns.ts', find: '> startWaitMs', replace: '> 3000' }],
    file: '../discovery/dns-node.test.ts',
    test: 'a response that is cached for 30 s starts no second cache',
  },
  'failed-srv-target-ignored': {
    consequence: 'a member starts a second cache, because it cannot resolve the other members',
    rewrites: [{ file: 'discovery/dns.ts', find: 'failure ?? error', replace: 'null' }],
    file: '../discovery/dns-node.test.ts',
    test: 'a failed lookup of an SRV target starts no second cache',
  },
  'peer-waits-for-dns': {
    consequence: 'members that have met stay unready while their DNS lookups fail',
    rewrites: [{ file: 'discovery/dns.ts', find: 'if (this.#isLoaded) return', replace: 'return' }],
    file: '../discovery/dns-node.test.ts',
    test: 'a member that has found a peer starts despite',
  },
  'gate-stays-open': {
    consequence: 'a new pod that is cut off during its copy becomes ready, and the update empties the cache',
    rewrites: [{ file: 'node/start-gate.ts', find: ' && pods.length < this.#ready.length', replace: '' }],
    file: 'second-cache.test.ts',
    test: 'a replaced pod that loses the cache during its copy stays unready',
  },
  'gate-stops-a-majority': {
    consequence: 'two restarted pods of a store stay down for as long as the third one is cut off',
    rewrites: [{ file: 'node/start-gate.ts', find: 'this.#parts.isStoreWithVolumes()', replace: 'false' }],
    file: 'second-cache.test.ts',
    test: 'two pods of a store start from their volumes',
  },
  'no-stop-gate': {
    consequence: 'a second update stops two pods together, and the third one evicts keys',
    rewrites: [{ file: 'node/stop-gate.ts', find: 'leftMs > 0 &&', replace: 'false &&' }],
    seed: 100_000_005,
  },
  'stop-without-notice': {
    consequence: 'two pods that are deleted a moment apart leave together',
    rewrites: [{ file: 'node/stop-gate.ts', find: 'waitedMs < STOP_NOTICE_MS', replace: 'false' }],
    file: 'stop-gate.test.ts',
    test: 'a pod waits for a higher one that was deleted a moment earlier',
  },
  'changes-of-a-dead-primary': {
    consequence: 'a client keeps an old value that it has read at the end of a partition',
    rewrites: [
      {
        file: 'replication/replication.ts',
        find: 'options.members.isGone(owner.name, owner.generation)',
        replace: 'false',
      },
    ],
    file: 'changes.test.ts',
    test: 'a primary that counts as gone causes a reset',
  },
  'failover-without-pre-vote': {
    consequence: 'a member that returns from an isolation empties the slots of a primary that it considers dead',
    rewrites: [{ file: 'replication/ownership/failover.ts', find: '2 * count > responses.size', replace: 'false' }],
    file: '../replication/ownership/failover.test.ts',
    test: 'a silent owner keeps its slot while another member reaches it',
  },
  'failover-while-leaving': {
    consequence: 'members take over the slots of a leaving primary before the end of its stream has arrived',
    rewrites: [
      {
        file: 'replication/ownership/failover.ts',
        find: 'if (members.isGone(name, generation)) orphaned',
        replace:
          'if (members.isGone(name, generation) || (name !== this.#context.self().name && this.#context.view().isLeaving(name))) orphaned',
      },
      {
        file: 'replication/ownership/failover.ts',
        find: 'if (copy !== null || inSync !== null) round.answers',
        replace: 'if (copy !== null && !this.#context.view().isLeaving(name)) round.answers',
      },
    ],
    seed: 9,
  },
  'stream-without-generation': {
    consequence: 'a restarted container is taken for its earlier process, and keeps its streams and terms',
    rewrites: [
      {
        file: 'replication/replicas/replicas.ts',
        find: `    const sender = this.#senders.get(peer.name)
    return sender?.peer.generation === peer.generation ? sender : undefined`,
        replace: '    return this.#senders.get(peer.name)',
      },
      {
        file: 'replication/stream/sender.ts',
        find: 'const sequence = ack.epoch === this.#epoch ? ack.sequence : 0',
        replace: 'const sequence = ack.sequence',
      },
      {
        file: 'replication/local-replicas.ts',
        find: 'receiver.peer.generation < link.peer.generation',
        replace: 'false',
      },
      {
        file: 'replication/local-replicas.ts',
        find: 'receiver.peer.generation > link.peer.generation',
        replace: 'false',
      },
    ],
    seed: 5,
  },
  'start-with-partial-view': {
    consequence: 'a new member that has met one of two peers takes slots of the other, without their entries',
    rewrites: [
      {
        file: 'replication/ownership/failover.ts',
        find: 'maySilentHaveData && this.#waitedMs(slot, waitsFromMs) < startWaitMs',
        replace: 'false',
      },
      { file: 'node/node.ts', find: '&& (this.#membership.joined || this.#members.mayStartAlone())', replace: '' },
    ],
    seed: 54,
  },
  'in-sync-after-declared-dead': {
    consequence: 'a member that was declared dead reports its copies as in sync, although it has missed writes',
    rewrites: [
      {
        file: 'node/node.ts',
        find: 'declaredDead: () => this.#replication.onDeclaredDead()',
        replace: 'declaredDead: () => {}',
      },
      // The check for silent primaries would hide the fault.
      {
        file: 'replication/replication.ts',
        find: '    this.#localReplicas.markSilentOutOfSync(this.#context.clock.now())\n',
        replace: '',
      },
    ],
    file: 'declared-dead.test.ts',
    test: 'a copy that has missed writes is not in sync when its member meets the primary again',
  },
  'eviction-not-streamed': {
    consequence: 'replicas keep the entries that their primary has evicted, so deleted keys return',
    rewrites: [
      {
        file: 'replication/primary-writes.ts',
        find: 'this.#replicas.writeDrop(entry, slot)',
        replace: 'if (!evicted) this.#replicas.writeDrop(entry, slot)',
      },
    ],
    seed: 25,
  },
  'readiness-not-latched': {
    consequence: 'one crash makes all other members unready, so the Service has no endpoints',
    rewrites: [
      {
        file: 'node/node.ts',
        find: '    const delayMs = this.#replication.tick()\n',
        replace:
          'const delayMs = this.#replication.tick(); this.#gate.isStarting ||= !this.#replication.hasAssignedCopies()\n',
      },
    ],
    seed: 1,
  },
  'failover-without-asking': {
    consequence: 'members take over slots without asking for a better copy or another candidate',
    rewrites: [
      {
        file: 'replication/ownership/failover.ts',
        find: 'if (name === this.#context.self().name || round.waiting.has(name) || round.responses.has(name)) continue',
        replace: 'continue',
      },
    ],
    seed: 11,
  },
  'unassigned-copy-deleted-early': {
    consequence: 'an unassigned copy is deleted before the assigned replicas are in sync',
    rewrites: [
      {
        file: 'replication/unassigned-copies.ts',
        find: 'this.#parts.replicas.isFullyReplicated(slot, nowMs)',
        replace: 'nowMs >= 0',
      },
      { file: 'replication/replicas/replicas.ts', find: '(isLast || !this.#assignedInSync(from))', replace: 'isLast' },
      // The replicas confirm that they are in sync, which alone would hide it.
      {
        file: 'replication/unassigned-copies.ts',
        find: 'done(replicas >= wanted ? deletable : new SlotSet())',
        replace: 'done(deletable)',
      },
    ],
    seed: 50,
  },
  'replica-evicts': {
    consequence: 'each copy evicts by itself, so a rolling update loses keys and brings deleted ones back',
    rewrites: [
      {
        file: 'replication/replication.ts',
        find: 'this.#context.store.ownSlots = this.#table.primarySlots',
        replace: '',
      },
    ],
    seed: 25,
  },
  'broken-streams-ignored': {
    consequence: 'a member behind a restarting sidecar keeps serving after its failover',
    rewrites: [{ file: 'replication/ownership/fence.ts', find: 'sinceMs === null && broken >= 2', replace: 'false' }],
    seed: 55,
  },
  'other-history-kept': {
    consequence: 'a deposed primary keeps its entries, so they return with the next failover',
    rewrites: [
      { file: 'replication/local-replicas.ts', find: 'else this.#streams.empty(slot)', replace: '' },
      { file: 'replication/local-replicas.ts', find: 'this.#isEqual(check) ?? true', replace: 'true' },
    ],
    seed: 10,
  },
  'outdated-copy-takes-over': {
    consequence: 'after a broken link and a crash, keys have the values from before the link broke',
    rewrites: [
      {
        file: 'replication/ownership/copy-choice.ts',
        find: 'reaches(copy, furthestStampMs) && ',
        replace: '',
      },
    ],
    seed: 71,
  },
  'conflicting-keys-not-sent': {
    consequence: 'a write or deletion on the smaller side of a partition is undone',
    rewrites: [
      {
        file: 'replication/conflicts/conflicts.ts',
        find: 'for (const key of keys) this.#evictKey(key, slot)',
        replace: 'void keys',
      },
    ],
    seed: 26,
  },
  'idle-writes-not-logged': {
    consequence: 'a DEL that found no key on the smaller side is undone',
    rewrites: [
      {
        file: 'cache/execute/operation-runner.ts',
        find: 'outcome.error === null && this.#isIdleWrite(operation, state)',
        replace: 'false',
      },
    ],
    seed: 26,
  },
  'failed-writes-logged': {
    consequence: 'a write that failed on the smaller side evicts confirmed ones',
    rewrites: [
      { file: 'replication/conflicts/write-log.ts', find: 'this.#isWithholding ? UNACKNOWLEDGED : 0', replace: '0' },
    ],
    file: 'conflicts.test.ts',
    test: 'a write that has failed at an isolated primary is forgotten',
  },
  'shrunken-majority-loses': {
    consequence: 'a member that was cut off brings old values back if the majority has lost a member since',
    rewrites: [RANK_IGNORES_ANCESTRY],
    file: 'conflicts.test.ts',
    test: 'a majority that loses a member still wins',
  },
  'protected-keys-evicted': {
    consequence: 'one write on the smaller side deletes a queue that may not be evicted',
    rewrites: [
      {
        file: 'replication/conflicts/conflicts.ts',
        find: 'isLive ? store.isEvictable(found) : store.evictsAnyKey',
        replace: 'true',
      },
    ],
    seed: 138,
  },
  'only-copy-not-synced': {
    consequence: 'a power cut of the primary loses the writes that partial copies have confirmed',
    rewrites: [{ file: 'replication/ownership/in-sync-rule.ts', find: 'members.length < 2', replace: 'false' }],
    file: 'only-complete-copy.test.ts',
    test: 'a power cut of the primary loses no write while',
  },
  'substitute-confirms-early': {
    consequence: 'a replica takes over without the writes that its substitute has confirmed',
    rewrites: [
      {
        file: 'replication/replicas/ack-waiters.ts',
        find: 'this.#sets.confirms(slot, term, inSync)',
        replace: 'true',
      },
    ],
    file: 'complete-copies.test.ts',
    test: 'a substitute confirms no write before',
  },
  'cache-does-not-wait': {
    consequence: 'the first pod to start empties the volumes of the others',
    rewrites: [
      {
        file: 'replication/ownership/failover.ts',
        find: 'this.#waitedMs(slot, circumstances.waitsFromMs) < maxAbsenceMs',
        replace: 'false',
      },
    ],
    file: 'volumes.test.ts',
    test: 'members that stop one by one and start in the order jackdaw-0,jackdaw-1,jackdaw-2 lose nothing (serve)',
  },
  'scaled-down-volumes-ignored': {
    consequence: 'a store that shrinks onto a new volume starts empty, and later overwrites the other volumes',
    rewrites: [{ file: 'replication/ownership/in-sync-rule.ts', find: '...absent, ...unread', replace: '...absent' }],
    file: 'new-volume.test.ts',
    test: 'a store that shrinks onto a new volume waits',
  },
  'unlisted-volumes-ignored': {
    consequence: 'an empty store starts before it knows whether other volumes have its keys',
    rewrites: [{ file: 'node/cluster-members.ts', find: '?? [UNLISTED_VOLUMES]', replace: '?? []' }],
    file: 'new-volume.test.ts',
    test: 'a store without data waits while it may not list the claims',
  },
  'early-start-ignored': {
    consequence: 'volumes from before a scale-down undo the writes of the pod that went on alone',
    rewrites: [{ file: 'replication/ownership/in-sync-rule.ts', find: ' && rulesOutEarlyStart', replace: '' }],
    file: 'volumes.test.ts',
    test: 'old volumes do not silently undo what a single pod has written between two stops of all (serve)',
  },
  'silent-majority-forgotten': {
    consequence: 'a replaced primary serves again when the pods of the majority are deleted',
    rewrites: [{ file: 'node/voter-list.ts', find: 'this.#parts.hasVolumes()', replace: 'false' }],
    file: 'volumes.test.ts',
    test: 'a member that is cut off does not win because the pods of the majority are deleted (refuse)',
  },
  'old-volume-served': {
    consequence: 'after all members have restarted, an old volume takes over, and later writes are lost',
    rewrites: [
      {
        file: 'replication/core/volume.ts',
        find: 'this.#positionOf(slots, copy.position)',
        replace: 'hybrid.current()',
      },
      {
        file: 'replication/ownership/copy-choice.ts',
        find: 'compareAges(copy.term, latest) > 0',
        replace: 'compareAges(copy.term, latest) < 0',
      },
      RANK_IGNORES_ANCESTRY,
    ],
    seed: 112,
  },
  'increment-retried': {
    consequence: 'an increment whose answer was lost is sent again, and counts twice',
    rewrites: [ALL_WRITES_REPEATABLE],
    seed: 24,
  },
  'change-retried-after-kill': {
    consequence: 'a client of a killed primary gets one reply for two increments, pushes or pops',
    rewrites: [ALL_WRITES_REPEATABLE],
    seed: 1,
    severalKeys: { fault: 'kill', kinds: 'change,get' },
  },
  'minority-does-not-wait': {
    consequence: 'a member in a minority takes over slots at once, before their primaries can answer',
    rewrites: [
      {
        file: 'replication/ownership/failover.ts',
        find: 'this.#waitedMs(slot, this.#fewSinceMs) < MINORITY_WAIT_MS',
        replace: 'false',
      },
    ],
    seed: 5,
  },
  'minority-term-stays': {
    consequence:
      'a primary keeps its minority term after the partition, and any returning member with a quorum term deposes it',
    rewrites: [
      {
        file: 'replication/ownership/stability.ts',
        find: 'if (!term.hasQuorum)',
        replace: 'if (false)',
      },
    ],
    seed: 4,
  },
  'every-term-has-quorum': {
    consequence: 'an isolated member takes quorum terms, which later depose the primaries of the majority',
    rewrites: [
      { file: 'replication/ownership/failover.ts', find: "quorum === 'most' && !round.silent)", replace: 'true)' },
    ],
    seed: 138,
  },
  'fence-ignored': {
    consequence: 'a member that was suspended answers with values that its successor has replaced',
    rewrites: [
      {
        file: 'replication/ownership/fence.ts',
        find: 'if (this.wasPaused || clock.cachedNow() < this.#untilMs) return true',
        replace: '',
      },
    ],
    seed: 58,
  },
  'majority-lease-ignored': {
    consequence: 'with partition=refuse, a member that is cut off writes on while its successor does',
    rewrites: [
      {
        file: 'replication/ownership/admission.ts',
        find: ' && !this.#lease.delays(slot)',
        replace: '',
      },
    ],
    seed: 186,
  },
  'minority-reads': {
    consequence: 'a member of a store that is cut off returns old values',
    rewrites: [
      {
        file: 'replication/ownership/admission.ts',
        find: 'return this.#serves(slot) && ',
        replace: 'return (this.#serves(slot) || (this.#lease.refusesWrites && this.#table.isPrimary(slot))) && ',
      },
    ],
    seed: 42,
  },
  'search-without-lease': {
    consequence: 'a primary whose majority lease has ended answers searches and counts',
    rewrites: [{ file: 'cache/remote/fan-out.ts', find: '!ownership.hasUnconfirmedSlots', replace: 'true' }],
    file: 'minority-reads.test.ts',
    test: 'a primary answers no question about all keys once its lease has ended',
  },
  'named-slots-without-lease': {
    consequence: 'the primary of a store answers searches after its majority lease has ended',
    rewrites: [{ file: 'cache/remote/fan-out.ts', find: '.some(lacksLease)', replace: '.some(() => false)' }],
    file: 'minority-reads.test.ts',
    test: 'a primary answers no question about all keys once its lease has ended',
  },
  'staleness-without-majority': {
    consequence: 'the minority of a store returns values that are older than the client allows',
    rewrites: [{ file: 'replication/ownership/admission.ts', find: 'this.#lease.lapsedMs', replace: '0' }],
    file: 'minority-reads.test.ts',
    test: 'answers stale reads only within their limit',
  },
  'unmet-members-not-counted': {
    consequence: 'members that have met only each other take themselves for the majority',
    rewrites: [
      {
        file: 'placement/view.ts',
        find: 'new Set([...met, ...(input.expected ?? [])])',
        replace: 'met',
      },
    ],
    file: 'refuse.test.ts',
    test: 'two of five expected members refuse writes',
  },
  'slots-not-locked': {
    consequence: 'requests for one key see or change half of a transaction',
    rewrites: [
      { file: 'cache/locks/primary/lock-table.ts', find: 'this.#context.ownership.lockSlots(added)', replace: '' },
    ],
    seed: 10,
    severalKeys: { fault: 'none', kinds: 'set,get,mset' },
  },
  'scripts-retried': {
    consequence: 'a script whose answer was lost is sent again, and runs twice',
    rewrites: [{ file: 'cache/remote/atomic-requests.ts', find: 'isIdempotent: false', replace: 'isIdempotent: true' }],
    file: '../cache/remote/slot-order.test.ts',
    test: 'a script with a lost response is not repeated',
  },
  'units-overtake': {
    consequence: 'a pipelined script or transaction takes effect before an earlier command on its slot',
    rewrites: [
      {
        file: 'commands/execute/request-order.ts',
        find: 'lane?.waiting != null || !begin()',
        replace: '(send(finish, unit, false), false)',
      },
    ],
    seed: 12,
  },
  'messages-overtake': {
    consequence: 'a subscriber hears of a write that has not happened yet',
    rewrites: [
      {
        file: 'commands/execute/pipeline.ts',
        find: 'if (!request.room.isBehind) publish(sent)',
        replace: 'if (true) publish(sent)',
      },
    ],
    file: 'pipeline-order.test.ts',
    test: 'a message follows the earlier writes',
  },
  'acknowledgement-shared-too-widely': {
    consequence: 'a write gets OK when the replica has only an earlier one',
    rewrites: [
      {
        file: 'replication/replicas/ack-waiters.ts',
        find: 'sender.writtenSequence === writtenSequence',
        replace: 'true',
      },
    ],
    file: 'pipeline-order.test.ts',
    test: 'no pipelined write gets OK',
  },
  'invalidation-not-repeated': {
    consequence: 'a client keeps an old value permanently if the report of its change overtakes the reply that has it',
    rewrites: [
      {
        file: 'commands/session/tracked-client.ts',
        find: 'if (read.changed !== null)',
        replace: 'if (false)',
      },
    ],
    seed: 8,
  },
  'invalidation-answered-early': {
    consequence: 'an invalidation is answered before the other members have it, and they still serve old values',
    rewrites: [
      {
        file: 'cache/remote/cluster-invalidation.ts',
        find: 'this.#tellOthers(INVALIDATE, rule, unreached, done)',
        replace: 'done(null, { unreached: [...unreached] })',
      },
      // The request for the clocks hides most keys already.
      { file: 'cache/remote/cluster-invalidation.ts', find: 'if (asked !== null && ', replace: 'if (false && ' },
    ],
    seed: 3,
  },
  'tags-not-replicated': {
    consequence: 'replicas get entries without their tags, and serve invalidated values after a failover',
    rewrites: [{ file: 'model/entry-codec.ts', find: 'withTags && entry.tagsLength > 0', replace: 'false' }],
    seed: 131,
  },
  'leases-only-at-primary': {
    consequence: 'a new primary ignores the leases of the old one, so a failover starts a second computation',
    rewrites: [
      {
        file: 'cache/stampede-leases.ts',
        find: 'if (lease === null || !this.#isLive(lease))',
        replace: 'if (lease === null || !this.#isLive(lease) || lease.writer !== this.#name())',
      },
    ],
    seed: 16,
  },
  'leases-never-end': {
    consequence: 'nobody computes a value whose lease holder has died, and late holders store theirs',
    rewrites: [{ file: 'cache/stampede-leases.ts', find: 'lease.expiresAtMs = expiresAtMs', replace: '' }],
    seed: 187,
  },
  'invalidation-keeps-lease': {
    consequence: 'a value that was computed from the old record is stored after the invalidation of its prefix',
    rewrites: [
      {
        file: 'cache/stampede-leases.ts',
        find: 'this.#store.rules.covers(key, 0, key.length, lease.ms, lease.counter)',
        replace: 'false',
      },
      {
        file: 'cache/execute/key-writer.ts',
        find: 'stampAt(token.ms, entry, token, replaced)',
        replace: 'stampAt(token.ms, entry, this.#store.rules.highest, replaced)',
      },
    ],
    seed: 2,
  },
  'watch-without-prefix-rules': {
    consequence: 'clients that watch keys keep their copies after an invalidation by prefix',
    rewrites: [
      {
        file: 'requests/key-watches.ts',
        find: "this.#add({ cause: 'invalidate', key: prefix })",
        replace: 'return',
      },
    ],
    seed: 241,
  },
  'silence-ignored': {
    consequence: 'clients keep old values for as long as an unreachable member cannot report its changes',
    rewrites: [
      {
        file: 'replication/core/change-stream.ts',
        find: 'const fromMs = Math.max(this.#sinceMs ?? 0, nowMs - GAP_MS)',
        replace: 'const fromMs = this.#sinceMs',
      },
    ],
    seed: 148,
  },
  'gap-without-reset': {
    consequence: 'clients keep old values if the stream that reports their changes has lost messages',
    rewrites: [{ file: 'replication/local-replicas.ts', find: '    this.#context.changes.reset()\n', replace: '' }],
    file: 'changes.test.ts',
    test: 'a stream that has lost messages causes a reset',
  },
  'new-owner-without-reset': {
    consequence: 'clients keep values that the new owner of a slot does not have',
    rewrites: [
      { file: 'replication/core/change-stream.ts', find: ' || ownerVersion !== this.#ownerVersion', replace: '' },
    ],
    file: 'changes.test.ts',
    test: 'a stopped and a crashed member cause resets',
  },
  'repeated-write-undoes': {
    consequence: 'a SET whose response was lost is executed again, and undoes a later write',
    rewrites: [
      {
        file: 'cache/execute/operation-runner.ts',
        find: 'operation.isResent && this.#mayUndo(operation, state)',
        replace: 'false',
      },
    ],
    file: 'watch.test.ts',
    test: 'a SET that is repeated does not replace a later value that has expired',
  },
  'silent-replica-not-replaced': {
    consequence: 'a broken link and a crash undo all writes since the link broke',
    rewrites: [
      {
        file: 'replication/replicas/replicas.ts',
        find: 'if (!this.#context.isFenced()) this.#findSilent(nowMs)',
        replace: '',
      },
    ],
    file: 'silent-replica.test.ts',
    test: 'a crash 15 s after the link to the replica broke brings no old value back',
  },
  'message-ends-in-unit': {
    consequence: 'a replica shows half of a transaction, and keeps it after a failover',
    rewrites: [
      {
        file: 'replication/stream/sender.ts',
        find: '    if (this.#unit.isOpen) this.#joinUnit()\n    this.#frames.entry(entry)',
        replace: '    this.#frames.entry(entry)',
      },
    ],
    seed: 1,
  },
  'stamp-time-steps-back': {
    consequence: 'after a step back of the clocks, all stamps are alike, and an outdated copy takes over',
    rewrites: [{ file: 'model/hybrid-clock.ts', find: 'ms > this.stampMs() + MAX_LEAD_MS', replace: 'false' }],
    file: 'silent-replica.test.ts',
    test: 'after a step back of all clocks, the silent replica still counts as behind',
  },
  'old-copy-deleted': {
    consequence: 'a store loses a whole slot if its primary is lost while the replica catches up',
    rewrites: [
      { file: 'replication/local-replicas.ts', find: "this.#context.partition === 'refuse'", replace: 'false' },
    ],
    file: 'old-copies.test.ts',
    test: 'the old copy in memory takes over',
  },
  'snapshot-replaces-old-copy': {
    consequence: 'a replica that restarts while it catches up has only a part of the slot on its volume',
    rewrites: [{ file: 'persistence/snapshot.ts', find: ' && !this.#log.held.has(this.#slot)', replace: '' }],
    file: 'old-copies.test.ts',
    test: 'the old copy takes over after a due snapshot and a power cut',
  },
  'full-replica-ignored': {
    consequence: 'a primary accepts entries that its replica cannot store, and a rolling update loses them',
    rewrites: [{ file: 'replication/stream/sender.ts', find: 'this.memory.reported(ack.memory)', replace: '' }],
    file: 'noeviction.test.ts',
    test: 'a rolling update loses no key after single writes have filled the members',
  },
  'replicas-before-last-copy': {
    consequence: 'full members keep their replicas, and the only copy of a slot ends with its stopping primary',
    rewrites: [{ file: 'replication/memory/memory-pressure.ts', find: 'this.#displaceReplicas()', replace: 'false' }],
    file: 'full-store.test.ts',
    test: 'a full store loses no key in a stop after it was given more copies than fit',
  },
  'alone-without-record': {
    consequence: 'the only pod of a store confirms a write before it has recorded that no other copy counts',
    rewrites: [
      {
        file: 'replication/replicas/in-sync-sets.ts',
        find: 'set?.voters === 1 && set.members.length === 1 && sameHistory(set.term, term)',
        replace: 'true',
      },
    ],
    file: 'one-pod.test.ts',
    test: 'the first write of a new store is confirmed only when its electorate is recorded',
  },
  'failover-needs-all-copies': {
    consequence: 'a store accepts no write after the loss of one node, until an operator takes over',
    rewrites: [
      {
        file: 'replication/ownership/in-sync-rule.ts',
        find: 'Math.max(1, set.members.length - 1)',
        replace: 'set.members.length',
      },
    ],
    seed: 20,
  },
  'death-not-confirmed': {
    consequence: 'a minority takes the pods of the majority out of the Service',
    rewrites: [{ file: 'node/service-label.ts', find: 'if (isConfirmed && this', replace: 'if (this' }],
    seed: 5,
  },
  'label-not-restored': {
    consequence: 'a member that was declared dead stays outside the Service',
    rewrites: [{ file: 'node/service-label.ts', find: "member.state === 'alive' && pod.lacksLabel", replace: 'false' }],
    seed: 6,
  },
  'replica-of-any-age': {
    consequence: 'a replica whose stream stalls answers reads with data that is older than their limit',
    rewrites: [
      {
        file: 'cache/replica-reads.ts',
        find: 'Math.min(maxStaleMs, this.#context.clock.cachedNow() - writtenMs - 1)',
        replace: 'Math.min(60_000, this.#context.clock.cachedNow() - writtenMs - 1)',
      },
    ],
    seed: 199,
  },
  'replica-before-own-write': {
    consequence: 'a client that accepts replicas misses its own write',
    rewrites: [
      { file: 'cache/replica-reads.ts', find: 'this.#writtenMs[slot] as number', replace: 'Number.NEGATIVE_INFINITY' },
    ],
    seed: 6,
  },
  'search-before-own-write': {
    consequence: 'a search that accepts replicas misses a write of its client',
    rewrites: [{ file: 'cache/replica-reads.ts', find: 'this.#recentWrites.add(key, start, end, nowMs)', replace: '' }],
    file: 'own-writes.test.ts',
    test: 'a search sees each kind of write',
  },
  'search-before-own-script': {
    consequence: 'a search that accepts replicas misses a key that a script has written without declaring it',
    rewrites: [
      { file: 'cache/remote/atomic-requests.ts', find: 'writtenKeys: () => null', replace: 'writtenKeys: () => keys' },
    ],
    file: 'own-writes.test.ts',
    test: 'a search sees each kind of write',
  },
  'read-never-repeated': {
    consequence: 'MGET sees half of a transaction',
    rewrites: [{ file: 'cache/locks/read-check.ts', find: 'changedAgoUs > 0 &&', replace: 'false &&' }],
    file: 'isolation.test.ts',
    test: 'readers see whole transactions',
  },
  'write-before-repeated-read': {
    consequence: 'a repeated read sees a later write of its connection',
    rewrites: [{ file: 'commands/execute/request-order.ts', find: 'lane.mayRepeat = true', replace: '' }],
    file: 'isolation.test.ts',
    test: 'a read that MSET overtakes',
  },
  'full-primary-ignored': {
    consequence: 'a transaction fills a primary beyond its memory limit',
    rewrites: [{ file: 'cache/locks/holder/parts-group.ts', find: 'isFull && part.stores', replace: 'false' }],
    file: 'isolation.test.ts',
    test: 'a primary without memory fails the whole transaction',
  },
  'busy-holder-loses-lock': {
    consequence: 'a transaction on a busy machine fails',
    rewrites: [
      { file: 'cache/locks/primary/recovery.ts', find: "failure === 'refused' || isLastChance", replace: 'true' },
    ],
    file: 'isolation.test.ts',
    test: 'a holder that is too busy',
  },
  'guards-ignored': {
    consequence: 'a transaction pops an item although its push to another slot was refused',
    rewrites: [{ file: 'cache/locks/primary/part-runner.ts', find: 'this.#sizeOf(key) >= bytes', replace: 'false' }],
    file: 'several-slots.test.ts',
    test: 'a command that a limit refuses',
  },
  'push-overtakes': {
    consequence: 'a worker pops a job before the job is stored',
    rewrites: [{ file: 'commands/table/rank.ts', find: 'PUSHES.has(name)', replace: 'false' }],
    file: 'several-slots.test.ts',
    test: 'a push waits for the earlier writes',
  },
  'script-uses-locked-key': {
    consequence: 'a script changes a key that another transaction has locked',
    rewrites: [
      {
        file: 'cache/execute/direct-attempt.ts',
        find: 'locks.keys.conflicts(',
        replace: 'false && locks.keys.conflicts(',
      },
    ],
    file: 'lock-bystanders.test.ts',
    test: 'a bulk transaction holds up no transaction or script',
  },
  'locks-without-rest': {
    consequence: 'a pipeline on one key times out beside bulk transactions',
    rewrites: [{ file: 'cache/locks/primary/lock-table.ts', find: 'this.#resting.has(slot)', replace: 'false' }],
    file: 'lock-bystanders.test.ts',
    test: 'a pipeline on one key succeeds',
  },
  'search-waits-for-locks': {
    consequence: 'searches fail while transactions keep a slot locked',
    rewrites: [{ file: 'cache/remote/fan-out.ts', find: '&& ownership.acceptsWrites(slot)', replace: '&& false' }],
    file: 'lock-bystanders.test.ts',
    test: 'a question for all members does not wait',
  },
  'locks-before-transfer': {
    consequence: 'transactions keep a stopping member from handing over its slots',
    rewrites: [{ file: 'cache/locks/primary/lock-table.ts', find: 'ownership.awaitsTransfer(slot)', replace: 'false' }],
    file: 'lock-bystanders.test.ts',
    test: 'a member hands over all its slots',
  },
  'script-without-locks': {
    consequence: 'concurrent scripts without keys lose updates',
    rewrites: [{ file: 'commands/scripts/script-runner.ts', find: 'keyless.asksMembers ||', replace: 'true ||' }],
    file: 'scripts-without-keys.test.ts',
    test: 'concurrent scripts lose no update',
  },
  'locked-keys-spared': {
    consequence: 'a read of one key passes the lock of a bulk transaction on that key',
    rewrites: [
      { file: 'cache/locks/primary/locked-keys.ts', find: '!keys.isDisjointFrom(other.keys)', replace: 'false' },
    ],
    file: 'lock-bystanders.test.ts',
    test: 'a bulk transaction holds up the requests for its keys',
  },
  ...SEVERAL_KEYS_MUTANTS,
  ...LOAN_MUTANTS,
}
