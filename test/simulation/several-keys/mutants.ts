/**
 * One mutant for each rule that keeps the promise for several keys. The checker finds most. The
 * others need a blocking command, or a fault at one exact step, which a test arranges.
 */
import type { Mutant } from '../chaos/rewrites.ts'

const RECOVERY = 'cache/locks/primary/recovery.ts'

export const SEVERAL_KEYS_MUTANTS: Readonly<Record<string, Mutant>> = {
  'read-unchecked': {
    consequence: 'MGET returns values that never existed together',
    rewrites: [{ file: 'cache/locks/read-check.ts', find: 'changedAgoUs > 0 &&', replace: 'false &&' }],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'set,mget,exec-get' },
  },
  'streams-read-unchecked': {
    consequence: 'XREAD sees half of a transaction',
    rewrites: [
      { file: 'commands/execute/atomic-commands.ts', find: 'operation.flags |= Flag.WantChange', replace: '' },
    ],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'exec-xadd,xread' },
  },
  'later-list-popped-alone': {
    consequence: 'BLPOP takes an item of its second list although the first has one',
    rewrites: [
      {
        file: 'commands/execute/blocked-command.ts',
        find: 'if (yield call) for',
        replace: 'for',
      },
    ],
    file: 'same-replies.test.ts',
    test: 'only while the first is empty',
  },
  'pairs-set-by-slot': {
    consequence: 'concurrent POST /set leave keys mixed',
    rewrites: [{ file: 'cache/options.ts', find: 'MAX_ATOMIC_PAIRS = 100', replace: 'MAX_ATOMIC_PAIRS = 1' }],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'post-set,mget' },
  },
  'keys-got-by-slot': {
    consequence: 'POST /get sees half of an MSET',
    rewrites: [{ file: 'cache/many-operations.ts', find: 'maxStaleMs > 0 || keys.length <= 1', replace: 'true' }],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'mset,post-get' },
  },
  'script-splits-transaction': {
    consequence: 'other clients run between a script without keys and the rest of its transaction',
    rewrites: [
      { file: 'commands/execute/transaction.ts', find: '#splitsAtScripts = false', replace: '#splitsAtScripts = true' },
    ],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'exec-keyless-script,exec-read,exec-get' },
  },
  'attempt-not-undone': {
    consequence: 'a script that finds a further key executes its first writes twice',
    rewrites: [
      {
        file: 'cache/execute/direct-attempt.ts',
        find: 'if (this.isVoid || this.isCancelled ||',
        replace: 'if (this.isCancelled ||',
      },
    ],
    file: 'further-keys.test.ts',
    test: 'exactly once',
  },
  'stopped-script-not-undone': {
    consequence: 'a stopped script leaves half of its writes',
    rewrites: [
      { file: 'cache/attempt.ts', find: 'return this.isCancelled', replace: 'return (this.isCancelled = false)' },
    ],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'stopped-script,exec-stopped-script,exec-get' },
  },
  'scripts-not-tried': {
    consequence: 'a stopped script leaves the writes of its transaction in other slots',
    rewrites: [{ file: 'commands/execute/slot-parts.ts', find: 'script !== undefined\n', replace: 'false\n' }],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'exec-finding-script,exec-stopped-script,exec-get' },
  },
  'undone-writes-replicated': {
    consequence: 'a replica keeps the writes of a stopped script',
    rewrites: [
      {
        file: 'replication/stream/sender.ts',
        find: 'this.#frames.rewindUnit()\n    this.memory',
        replace: 'this.memory',
      },
    ],
    file: 'stopped-scripts.test.ts',
    test: 'leaves no trace',
  },
  'undone-writes-logged': {
    consequence: 'a restart brings back the writes of a stopped script',
    rewrites: [{ file: 'persistence/disk-log.ts', find: 'this.#batch.rewind()', replace: '' }],
    file: 'stopped-scripts.test.ts',
    test: 'restart',
  },
  'locks-all-shared': {
    consequence: 'two writes of the same keys leave a mix of both',
    rewrites: [
      { file: 'cache/locks/primary/locked-keys.ts', find: '!keys.isDisjointFrom(other.keys)', replace: 'false' },
    ],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'mset,mget' },
  },
  'dead-holder-not-completed': {
    consequence: 'a killed holder leaves half of a write',
    rewrites: [{ file: RECOVERY, find: 'if (lock.writes) this.#recover(', replace: 'if (false) this.#recover(' }],
    seed: 1,
    severalKeys: { fault: 'kill', kinds: 'mset,exec-write' },
  },
  'dead-primary-not-completed': {
    consequence: 'a killed primary leaves half of a write',
    rewrites: [{ file: RECOVERY, find: 'if (!isAnySharded()) return', replace: 'return' }],
    seed: 1,
    severalKeys: { fault: 'kill', kinds: 'mset,exec-write' },
  },
  'marks-ignored': {
    consequence: 'the new primary executes a part that its copy has already',
    rewrites: [{ file: RECOVERY, find: 'executedIn(marks, shareName(primary, id))', replace: '0' }],
    seed: 1,
    severalKeys: { fault: 'kill', kinds: 'exec-write,get' },
  },
  'late-write-executed': {
    consequence: 'a forwarded write whose client has given up replaces a newer one',
    rewrites: [{ file: 'cache/remote/late-writes.ts', find: 'ageMs < HALF_CLOSE_MS', replace: 'true' }],
    file: 'late-writes.test.ts',
    test: 'MSET is dropped',
  },
  'recovery-blocks-nothing': {
    consequence: 'a late completion replaces a newer write',
    rewrites: [
      {
        file: 'cache/locks/primary/lock-table.ts',
        find: 'this.#add(lock, [...slots], null)',
        replace: 'this.#add(lock, [...slots], new Set())',
      },
    ],
    file: 'commit.test.ts',
    test: 'is not replaced by a late completion',
  },
  'sealed-record-accepted': {
    consequence: 'a late call writes half of a request that has lost its other locks',
    rewrites: [
      {
        file: 'cache/locks/primary/commit-records.ts',
        find: 'this.#isSealed(id) || this.#isLost(holderOf(id)) || calls.some(({ primary }) => this.#isLost(primary))',
        replace: 'false',
      },
    ],
    file: '../cache/locks/primary/commit-records.test.ts',
    test: 'a late record is refused',
  },
  'unit-with-different-replicas': {
    consequence: 'a killed primary leaves half of a write whose slots have different replicas',
    rewrites: [{ file: 'cache/cluster-cache.ts', find: 'this.#ownership.haveSameReplicas(slots)', replace: 'true' }],
    file: 'commit.test.ts',
    test: 'killed between the messages to two replicas',
  },
}
