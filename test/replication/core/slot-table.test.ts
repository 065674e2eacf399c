/** The slot table: which term wins, how roles change, and what is published. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import type { Term } from '../../../src/placement/index.ts'
import { addToGroup, Role, SlotTable } from '../../../src/replication/core/slot-table.ts'
import { transferred } from '../../support/terms.ts'
import { term } from '../fakes.ts'

const test = suite('slot table')

const SLOT = 4711

class Observer {
  readonly gone = new Set<string>()
  readonly deposedBy: string[] = []
  readonly histories: string[] = []
  routes = 0
  published = 0
  primariesPublished = 0
  readonly table: SlotTable = new SlotTable({
    nowMs: () => 0,
    isGone: (name, generation) => this.gone.has(`${name}/${generation}`),
    routesChanged: () => {
      this.routes++
    },
    publicationChanged: (primaries) => {
      this.published++
      if (primaries) this.primariesPublished++
    },
    onDeposed: (slot, _before, by) => this.deposedBy.push(`${slot} by ${by.name}`),
    onHistoryChanged: (slot, _before, by) => this.histories.push(`${by.name} in role ${this.table.role(slot)}`),
  })

  /** Returns the events since the last call. */
  take(): { routes: boolean; published: boolean; primaries: boolean } {
    const observer = { routes: this.routes > 0, published: this.published > 0, primaries: this.primariesPublished > 0 }
    this.routes = 0
    this.published = 0
    this.primariesPublished = 0
    return observer
  }
}

const NOTHING = { routes: false, published: false, primaries: false }

test('initially, no slot has an owner or a copy', () => {
  const { table } = new Observer()
  for (const slot of [0, SLOT_COUNT - 1]) {
    assert.is(table.term(slot), null)
    assert.is(table.role(slot), Role.None)
    assert.not(table.isInSync(slot))
    assert.not(table.hasCopy(slot))
    assert.not(table.isPrimary(slot))
  }
  assert.is(table.primaries + table.migrating, 0)
  assert.is(table.inSyncSet().size, 0)
})

test('a batch of changes is reported once, at its end', () => {
  const observer = new Observer()
  const { table } = observer
  table.batch(() => {
    for (let slot = 0; slot < 100; slot++) table.take(slot, term('me', 10))
    table.batch(() => table.adopt(200, term('b', 10)))
    assert.equal(observer.take(), NOTHING)
    assert.is(table.term(99)?.name, 'me')
  })
  assert.equal([observer.routes, observer.published, observer.primariesPublished], [1, 1, 1])
  observer.take()
  table.batch(() => {})
  assert.equal(observer.take(), NOTHING)
  table.batch(() => table.markInSync(200, term('b', 10)))
  assert.equal(observer.take(), { routes: false, published: true, primaries: false })
  assert.throws(
    () =>
      table.batch(() => {
        table.adopt(201, term('b', 10))
        throw new Error('not all of them')
      }),
    /not all of them/,
  )
  assert.ok(observer.take().routes, 'changes are reported even if the batch throws')
})

test('the slots of each process are indexed by owner', () => {
  const { table } = new Observer()
  const ownedBy = (name: string, generation = 1): number[] => [...table.ownedBy(name, generation)]
  assert.is(table.unowned.size, SLOT_COUNT)
  for (const slot of [1, 2, 3]) table.adopt(slot, term('a', 10))
  table.take(4, term('me', 10))
  assert.equal([ownedBy('a'), ownedBy('me'), ownedBy('b')], [[1, 2, 3], [4], []])
  assert.is(table.unowned.size, SLOT_COUNT - 4)
  assert.equal([...table.primarySet()], [4])
  table.adopt(1, term('a', 20))
  table.adopt(2, term('a', 20, true, 2))
  table.adopt(3, term('b', 20))
  table.beginMigration(4, term('b', 20))
  assert.equal([ownedBy('a'), ownedBy('a', 2), ownedBy('b'), ownedBy('me')], [[1], [2], [3, 4], []])
  assert.equal([[...table.primarySet()], [...table.activeSlots]], [[], [4]])
  table.endMigration(4)
  assert.is(table.activeSlots.size, 0)
  for (let id = 3; id < 10; id++) table.adopt(2, term('a', 10 * id, true, id))
  assert.ok(table.owners().length <= 4, 'processes without slots are forgotten')
})

test('only a higher term is adopted', () => {
  const observer = new Observer()
  const { table } = observer
  assert.ok(table.adopt(SLOT, term('a', 10)))
  assert.ok(observer.take().routes)
  assert.not(table.adopt(SLOT, term('a', 10)), 'the same')
  assert.not(table.adopt(SLOT, term('b', 9)), 'an earlier one')
  assert.not(table.adopt(SLOT, term('b', 99, false)), 'a later minority term')
  assert.equal(observer.take(), NOTHING)
  assert.is(table.term(SLOT)?.name, 'a')
  assert.ok(table.adopt(SLOT, term('b', 10)), 'the larger name')
  assert.ok(table.adopt(SLOT, term('a', 11)))
  assert.is(table.term(SLOT)?.name, 'a')
  assert.is(table.term(SLOT + 1), null, 'other slots are not affected')
})

/** Name, known term, new term, processes that have ended, whether the new term is adopted. */
const GONE: readonly (readonly [string, Term, Term, readonly string[], boolean])[] = [
  [
    'the minority term of a live member replaces the quorum term of a dead one',
    term('a', 10),
    term('b', 15, false),
    ['a/1'],
    true,
  ],
  [
    'an earlier term of a live member does not replace a later term of a dead one, whose writes it lacks',
    term('a', 10),
    term('b', 5),
    ['a/1'],
    false,
  ],
  [
    'the quorum term of a live member replaces a later minority term of a dead one',
    term('a', 10, false),
    term('b', 5),
    ['a/1'],
    true,
  ],
  ['a higher term of a dead member does not depose a live one', term('a', 10), term('b', 20), ['b/1'], false],
  [
    'the quorum term of a dead member does not replace the minority term of a live one',
    term('a', 10, false),
    term('b', 20),
    ['b/1'],
    false,
  ],
  ['between two dead members, a higher term is adopted', term('a', 10), term('b', 20), ['a/1', 'b/1'], true],
  ['between two dead members, a lower term is not adopted', term('a', 10), term('b', 5), ['a/1', 'b/1'], false],
  [
    'an owner is not dead because an earlier process with its name has ended',
    term('a', 10, true, 2),
    term('b', 5),
    ['a/1'],
    false,
  ],
  [
    'a restarted member replaces the term of its earlier process',
    term('a', 10, true, 1),
    term('a', 15, false, 2),
    ['a/1'],
    true,
  ],
  ['the same term of a dead member changes nothing', term('a', 10), term('a', 10), ['a/1'], false],
]

for (const [what, known, candidate, gone, adopted] of GONE) {
  test(what, () => {
    const observer = new Observer()
    observer.table.adopt(SLOT, known)
    for (const id of gone) observer.gone.add(id)
    assert.is(observer.table.adopt(SLOT, candidate), adopted)
    assert.is(observer.table.term(SLOT)?.ms, adopted ? candidate.ms : known.ms)
  })
}

test('a primary is deposed by a higher term of a dead member, but not by a lower one', () => {
  const observer = new Observer()
  const { table } = observer
  observer.gone.add('b/1')
  table.take(SLOT, term('me', 10))
  assert.not(table.adopt(SLOT, term('b', 5)), 'an earlier term')
  assert.not(table.adopt(SLOT, term('b', 15, false)), 'a minority term')
  assert.ok(table.isPrimary(SLOT))
  assert.ok(table.adopt(SLOT, term('b', 15)))
  assert.is(table.role(SLOT), Role.None)
  assert.not(table.isInSync(SLOT))
  assert.equal(observer.deposedBy, [`${SLOT} by b`])
})

test('a slot that is taken is primary, in sync and published', () => {
  const observer = new Observer()
  const { table } = observer
  const before = table.primaryVersion
  table.take(SLOT, term('me', 10))
  assert.equal(observer.take(), { routes: true, published: true, primaries: true })
  assert.is(table.role(SLOT), Role.Primary)
  assert.ok(table.isPrimary(SLOT) && table.isInSync(SLOT) && table.hasCopy(SLOT))
  assert.is(table.primaries, 1)
  assert.ok(table.primaryVersion > before)
  assert.equal([...table.inSyncSet()], [SLOT])
})

test('a primary slot that is taken again is published under its new term, and counted once', () => {
  const observer = new Observer()
  const { table } = observer
  table.take(SLOT, term('me', 10, false))
  const version = table.primaryVersion
  observer.take()
  table.take(SLOT, term('me', 20))
  assert.equal(observer.take(), { routes: false, published: true, primaries: true })
  assert.ok(table.primaryVersion > version)
  assert.is(table.primaries, 1)
  assert.ok(table.isPrimary(SLOT) && table.isInSync(SLOT))
  assert.is(table.term(SLOT)?.ms, 20)
})

test('a deposed primary stops executing, keeps an incomplete copy, and reports it once', () => {
  const observer = new Observer()
  const { table } = observer
  table.take(SLOT, term('me', 10))
  const version = table.primaryVersion
  observer.take()
  assert.not(table.adopt(SLOT, term('rival', 9)))
  assert.is(table.role(SLOT), Role.Primary)
  assert.ok(table.adopt(SLOT, term('rival', 11)))
  assert.equal(observer.deposedBy, [`${SLOT} by rival`])
  assert.is(table.role(SLOT), Role.None)
  assert.is(table.primaries, 0)
  assert.not(table.isInSync(SLOT))
  assert.ok(table.hasCopy(SLOT))
  assert.ok(table.primaryVersion > version)
  assert.equal(observer.take(), { routes: true, published: true, primaries: true })
  table.adopt(SLOT, term('rival', 12))
  assert.equal(observer.deposedBy.length, 1)
})

test('a migrating slot is not executed here, and its copy stays in sync', () => {
  const observer = new Observer()
  const { table } = observer
  table.take(SLOT, term('me', 10))
  observer.take()
  table.beginMigration(SLOT, term('target', 11))
  assert.is(table.role(SLOT), Role.Migrating)
  assert.is(table.term(SLOT)?.name, 'target')
  assert.not(table.isPrimary(SLOT))
  assert.ok(table.isInSync(SLOT))
  assert.is(table.primaries, 0)
  assert.is(table.migrating, 1)
  assert.equal(observer.take(), { routes: true, published: true, primaries: true })
  assert.not(table.adopt(SLOT, term('target', 11)), 'the term of the target is already known')
  assert.is(table.role(SLOT), Role.Migrating)
})

test('after the target has taken the slot, the old primary is a replica in sync', () => {
  const observer = new Observer()
  const { table } = observer
  table.take(SLOT, term('me', 10))
  table.beginMigration(SLOT, term('target', 11))
  table.endMigration(SLOT)
  assert.is(table.role(SLOT), Role.None)
  assert.is(table.migrating, 0)
  assert.ok(table.isInSync(SLOT))
  assert.equal(observer.deposedBy, [])
  table.take(SLOT + 1, term('me', 10))
  table.endMigration(SLOT + 1)
  assert.is(table.role(SLOT + 1), Role.Primary, 'only a migrating slot changes its role')
})

test('a higher term of a third member deposes the owner of a migrating slot', () => {
  const observer = new Observer()
  const { table } = observer
  table.take(SLOT, term('me', 10))
  table.beginMigration(SLOT, term('target', 11))
  assert.ok(table.adopt(SLOT, term('rival', 12)))
  assert.equal(observer.deposedBy, [`${SLOT} by rival`])
  assert.is(table.migrating, 0)
  assert.not(table.isInSync(SLOT))
})

test('a migrating slot can be taken back', () => {
  const { table } = new Observer()
  table.take(SLOT, term('me', 10))
  table.beginMigration(SLOT, term('target', 11))
  const version = table.primaryVersion
  table.take(SLOT, term('me', 12))
  assert.is(table.role(SLOT), Role.Primary)
  assert.is(table.migrating, 0)
  assert.is(table.primaries, 1)
  assert.ok(table.primaryVersion > version)
})

test('an illegal change of role fails an assertion', () => {
  const { table } = new Observer()
  assert.throws(() => table.beginMigration(SLOT, term('target', 9)), /beginMigration in role None/)
})

test('a copy is in sync under one term, and under no higher one', () => {
  const observer = new Observer()
  const { table } = observer
  table.adopt(SLOT, term('a', 10))
  table.markInSync(SLOT, term('a', 10))
  assert.ok(table.isInSync(SLOT) && table.hasCopy(SLOT))
  observer.take()
  table.adopt(SLOT, term('b', 11))
  assert.not(table.isInSync(SLOT))
  assert.ok(table.hasCopy(SLOT))
  assert.ok(observer.take().published, 'the set of slots in sync is published')
  table.markInSync(SLOT, term('b', 11))
  assert.ok(table.isInSync(SLOT))
})

test('a copy that is in sync under an unknown term does not count as in sync', () => {
  const { table } = new Observer()
  table.markInSync(SLOT, term('a', 10))
  assert.not(table.isInSync(SLOT))
  table.adopt(SLOT, term('a', 10))
  assert.ok(table.isInSync(SLOT))
})

test('each change of the sync state is published, and nothing else', () => {
  const observer = new Observer()
  const { table } = observer
  table.adopt(SLOT, term('a', 10))
  observer.take()
  table.markOutOfSync(SLOT)
  assert.equal(observer.take(), NOTHING)
  table.markInSync(SLOT, term('a', 10))
  assert.equal(observer.take(), { routes: false, published: true, primaries: false })
  table.markInSync(SLOT, term('a', 10))
  assert.equal(observer.take(), NOTHING)
  table.markOutOfSync(SLOT)
  assert.ok(observer.take().published)
  assert.not(table.isInSync(SLOT))
})

test('a copy exists from its first stream until it is deleted', () => {
  const { table } = new Observer()
  table.copyFollows(SLOT, term('a', 10))
  assert.ok(table.hasCopy(SLOT))
  table.adopt(SLOT, term('a', 10))
  table.markInSync(SLOT, term('a', 10))
  table.copyDeleted(SLOT)
  assert.not(table.hasCopy(SLOT))
  assert.not(table.isInSync(SLOT))
})

test('the primary slots are grouped by term', () => {
  const { table } = new Observer()
  const [first, second] = [term('me', 10), term('me', 20)]
  for (const slot of [1, 2, 3]) table.take(slot, first)
  for (const slot of [7, 8]) table.take(slot, second)
  table.beginMigration(3, term('target', 30))
  const groups = [...table.primariesByTerm()].map(([{ ms }, slots]) => [ms, [...slots]])
  assert.equal(groups, [
    [10, [1, 2]],
    [20, [7, 8]],
  ])
  assert.equal([...table.inSyncSet()], [1, 2, 3, 7, 8])
})

test('addToGroup groups slots by key', () => {
  const groups = new Map<string, ReturnType<SlotTable['inSyncSet']>>()
  addToGroup(groups, 'x', 1)
  addToGroup(groups, 'y', 2)
  addToGroup(groups, 'x', 3)
  assert.equal(
    [...groups].map(([key, slots]) => [key, [...slots]]),
    [
      ['x', [1, 3]],
      ['y', [2]],
    ],
  )
})

test('a copy keeps its term and stays complete when it is out of sync, until it misses an entry', () => {
  const { table } = new Observer()
  table.adopt(SLOT, term('a', 10))
  table.markInSync(SLOT, term('a', 10))
  table.markOutOfSync(SLOT)
  table.adopt(SLOT, term('b', 11))
  assert.equal([table.copyTerm(SLOT), table.isCopyComplete(SLOT)], [term('a', 10), true])
  table.changedCopies.clear()
  table.copyIncomplete(SLOT)
  assert.equal([table.isCopyComplete(SLOT), ...table.changedCopies], [false, SLOT])
})

test('a new history is reported before the primary gives up its role, and a transfer is none', () => {
  const { histories, table } = new Observer()
  table.adopt(SLOT, term('a', 1))
  table.take(SLOT, transferred(term('a', 1), 'me', 2))
  assert.is(table.failedOverMs(SLOT), Number.NEGATIVE_INFINITY)
  table.adopt(SLOT, term('b', 3))
  assert.equal([histories, table.failedOverMs(SLOT)], [[`b in role ${Role.Primary}`], 0])
})

test('a failover wins over a late transfer to the same process, whichever is learned first', () => {
  const failover = term('b', 2000)
  const transfer = { ...term('b', 2001), history: term('a', 1000).history }
  for (const terms of [
    [failover, transfer],
    [transfer, failover],
  ]) {
    const { table } = new Observer()
    for (const one of terms) table.adopt(SLOT, one)
    assert.is(table.term(SLOT), failover)
  }
})

test.run()
