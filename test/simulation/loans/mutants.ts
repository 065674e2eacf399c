/** One mutant for each rule that keeps borrowed values current (docs/internals/loans.md). */
import type { Mutant, Rewrite } from '../chaos/rewrites.ts'

const [LENDER, BORROWER, MARKS] = ['lender', 'borrower', 'marks'].map((name) => `cache/loans/${name}.ts`) as [
  string,
  string,
  string,
]
const GATE = 'cache/execute/write-gate.ts'

function changes(consequence: string, test: string, ...rewrites: Rewrite[]): Mutant {
  return { consequence, rewrites, file: 'loans/changes.test.ts', test }
}

function costs(consequence: string, test: string, ...rewrites: Rewrite[]): Mutant {
  return { consequence, rewrites, file: 'loans/costs.test.ts', test }
}

function without(file: string, find: string, replace: string = ''): Rewrite {
  return { file, find, replace }
}

export const LOAN_MUTANTS: Readonly<Record<string, Mutant>> = {
  'lent-key-written': {
    consequence: 'a GET returns a value that an acknowledged SET has replaced',
    rewrites: [without(GATE, '!this.#lender.blocksKey(slot, key, keyStart, keyEnd)', 'true')],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'get-string,set', hot: true },
  },
  'lent-keys-locked': {
    consequence: 'a GET sees half of an MSET',
    rewrites: [without(GATE, 'this.#lender.blocks(write)', 'false')],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'get-string,mset,mget', hot: true },
  },
  'recall-not-awaited': {
    consequence: 'a write is stored while its recall is under way',
    rewrites: [without(MARKS, 'if (known !== undefined) return nowMs < known.untilMs', 'if (known) return false')],
    seed: 1,
    severalKeys: { fault: 'none', kinds: 'get-string,set', hot: true },
  },
  'rename-target-lent': changes(
    'RENAME leaves the old value of its target',
    'RENAME within',
    without(GATE, '!row.twoKeys &&'),
  ),
  'script-recalls-declared-keys': changes(
    'a script leaves the old value of a key that it has not declared',
    'another key of the slot',
    without(GATE, "keyUse === 'named' ? keys : null", 'keys'),
  ),
  'read-lease-endless': changes(
    'a member that is cut off answers with old values',
    'INCR waits',
    without(BORROWER, 'nowMs < account.leasedUntilMs && '),
  ),
  'renewal-without-recalls': changes(
    'a renewal revives the loan of a key that was written meanwhile',
    'the renewal ends the loan',
    without(BORROWER, '    this.#end(account, recalls)\n'),
  ),
  'relay-taken-for-lender': changes(
    'a relayed recall ends no loan',
    'relays',
    without(BORROWER, 'get(request.text())', 'get(request.text() && _from.name)'),
  ),
  'overtaken-loan-kept': changes(
    'a slow response brings a value that was recalled already',
    'overtakes its loan',
    without(BORROWER, 'account.asked.delete(hash)'),
  ),
  'locked-key-lent': changes(
    'a commit leaves an old value',
    'a locked key',
    without(LENDER, '.executes(slot)', '.isPrimary(slot)'),
  ),
  'flush-leaves-loans': changes(
    'a late rule leaves old values',
    'listeners hear',
    without('replication/ownership/routing-table.ts', 'loans.recallAll(() => changes.reportInvalidation(rule))'),
  ),
  'flush-reported-once': changes(
    'a near cache keeps a flushed value',
    'listeners hear',
    without('replication/ownership/routing-table.ts', '() => changes.reportInvalidation(rule)', '() => {}'),
  ),
  'flush-leaves-own-loans': changes(
    'a member returns what it has flushed',
    'listeners hear',
    without('replication/ownership/routing-table.ts', 'loans.interrupt()'),
  ),
  'calls-lose-order': changes(
    'a gRPC call overtakes a write',
    'concurrent calls',
    without('requests/key-order.ts', 'lane === undefined', 'true'),
  ),
  'tagged-value-lent': changes('invalidated values stay', 'with a tag', without(LENDER, ' || found.tagsLength > 0')),
  'invalidation-not-awaited': changes(
    'a near cache keeps a flushed value',
    'listeners hear',
    without(LENDER, 'nowMs >= untilMs ||', 'true ||'),
  ),
  'loan-outlives-key': changes(
    'an expired value is returned',
    'a loan expires',
    without(BORROWER, 'sentMs + lifetimeMs', 'Infinity'),
  ),
  'eviction-leaves-loan': changes(
    'an evicted key exists on one member',
    'the eviction',
    without('replication/primary-writes.ts', 'this.#context.loans.changed(entry, slot)\n    if (!entry', 'if (!entry'),
  ),
  'conflict-leaves-loan': changes(
    'a value that a split brain has outdated stays',
    'a conflict',
    without('replication/primary-writes.ts', 'loans.recallAll(', 'void ('),
  ),
  'loan-overtakes-write': changes(
    'a pipeline misses its own write',
    'its pipeline',
    without(BORROWER, ' || operation.isBatched'),
  ),
  'fast-read-overtakes-write': {
    consequence: 'a pipeline misses its own write',
    rewrites: [without('commands/execute/reads-behind.ts', 'order.delays(slotOf(buffer, start, end))', 'false')],
    file: 'loans/pipelines.test.ts',
    test: 'random pipelines',
  },
  'transfer-with-loans': changes(
    'the new primary writes a key that the old one has lent',
    'slots move',
    without('replication/ownership/transfer.ts', '!this.#context.loans.stop()', 'false'),
  ),
  'failover-with-leases': changes(
    'a loan of a dead primary hides the writes of the new one',
    'a failover',
    without('replication/ownership/failover.ts', 'context.loans.interrupt()'),
  ),
  'loans-survive-restart': changes(
    'a restarted primary renews the loans of its last process',
    'a new process',
    without(MARKS, 'this.#recalls.set(ALL, { slot: 0, untilMs: this.promisedMs })'),
  ),
  'loans-survive-other-primary': changes(
    'a slot returns to its primary, whose old loans are valid again',
    'wins slots',
    without(LENDER, 'this.#recallAll(this.#marked)\n    for', 'for'),
  ),
  'store-lends': costs(
    'a store answers without a majority',
    'a store',
    without('node/node.ts', "hasLoans: options.partition === 'serve'", 'hasLoans: true'),
  ),
  'cold-marks-stay': costs(
    'new hot keys are never lent',
    'make room',
    without(LENDER, 'const makesRoom = isFull', 'const makesRoom = false'),
  ),
  'slow-borrower-served': costs(
    'a slow member delays every write',
    'slowly',
    without(LENDER, 'clock.now() + SLOW_PENALTY_MS', '0'),
  ),
  'loans-starve-write': costs(
    'reads keep a write waiting',
    'not overtaken',
    without(LENDER, 'nowMs + SLOT_REST_MS', '0'),
  ),
  'borrowing-at-any-price': costs(
    'writes pay for useless loans',
    'borrowing stops',
    without('cache/loans/demand.ts', 'keys * RECALL_COST', '0'),
  ),
  'borrowed-reads-unreported': costs(
    'hot keys are evicted',
    'not evicted',
    without(BORROWER, 'reads.block(key, keyStart, keyEnd)'),
  ),
}
