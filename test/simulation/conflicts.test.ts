/**
 * Both sides of a partition write. One history wins as a whole, and no value of the other one
 * survives. The keys that the losing side has acknowledged are evicted, unless the eviction policy
 * protects them.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Condition, ExpiryMode, Op, type Operation } from '../../src/cache/operation.ts'
import { SetCommand, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { slotOf } from '../../src/model/slot.ts'
import type { NodeOptions } from '../../src/node/node.ts'
import { explainKey } from '../../src/requests/explain-key.ts'
import type { Instance } from '../support/cluster.ts'
import { type Change, deleteOf, getOf, operationOf, setOf } from '../support/operations.ts'
import { keysOf, partOf, Scene, tagsOf, tagWhere } from '../support/scene.ts'

const test = suite('simulation: conflicts')

const KEYS = keysOf('key-', 100)
const FOR_AN_HOUR = { expiry: ExpiryMode.In, expiryMs: 3_600_000 }
const CONFIRMED = { ack: AckMode.Replica }

type Write = (key: string) => Operation

function onSet(code: number, key: string, members: readonly string[], change: Change = {}): Operation {
  const command = new ByteWriter().u8(code)
  for (const member of members) writeString(command, Buffer.from(member))
  return operationOf(code === SetCommand.Length ? Op.ReadCollection : Op.WriteCollection, key, command.view(), change)
}

function set(value: string, change: Change = {}): Write {
  return (key) => setOf(key, value, change)
}

const increment: Write = (key) => operationOf(Op.Increment, key, '1')
const addThree: Write = (key) => onSet(SetCommand.Add, key, ['a', 'b', 'c'])

interface Case {
  readonly before?: Write
  readonly majority?: Write
  /** Later than the write of the majority. */
  readonly minority?: Write
  /** What the majority has at the end of the partition: a value, or the size of a set. */
  readonly winner: string | number | undefined
}

const CASES: Record<string, Case> = {
  untouched: { before: set('old'), winner: 'old' },
  'SET of the majority alone': { before: set('old'), majority: set('new'), winner: 'new' },
  'DEL of the majority alone': { before: set('old'), majority: deleteOf, winner: undefined },
  DEL: { before: set('old'), minority: deleteOf, winner: 'old' },
  'DEL of a key that only the majority has': { majority: set('new'), minority: deleteOf, winner: 'new' },
  SREM: { before: addThree, minority: (key) => onSet(SetCommand.Remove, key, ['a']), winner: 3 },
  SADD: { before: addThree, minority: (key) => onSet(SetCommand.Add, key, ['d']), winner: 3 },
  SET: { before: set('old'), minority: set('new'), winner: 'old' },
  'SET of a new key': { minority: set('new'), winner: undefined },
  'SET that expires': { before: set('old'), minority: set('new', { ...FOR_AN_HOUR, expiryMs: 1 }), winner: 'old' },
  'SET on both sides': { before: set('old'), majority: set('new'), minority: set('newer'), winner: 'new' },
  'SET NX on both sides': { majority: set('A'), minority: set('B', { condition: Condition.IfAbsent }), winner: 'A' },
  'INCR on both sides': { before: set('1'), majority: increment, minority: increment, winner: '2' },
  'EXPIRE of a deleted key': {
    before: set('old'),
    majority: deleteOf,
    minority: (key) => operationOf(Op.Expire, key, '', FOR_AN_HOUR),
    winner: undefined,
  },
  'DEL of a key with a TTL': { before: set('brief', FOR_AN_HOUR), minority: deleteOf, winner: 'brief' },
}

/** Three members. The first one is going to be cut off. */
function three(node: Partial<NodeOptions> = {}): [scene: Scene, alone: Instance, other: Instance] {
  const scene = new Scene({ nodes: 3, seed: 1, node })
  return [scene, scene.instance('jackdaw-0'), scene.instance('jackdaw-1')]
}

function valueOrSize(scene: Scene, via: Instance, key: string): string | number | undefined {
  const [value, size] = scene.send(via, [getOf(key), onSet(SetCommand.Length, key, [])])
  return value?.state === 'WRONG_TYPE' ? size?.told?.count : value?.told?.entry?.value
}

function reasonOf(scene: Scene, { node }: Instance, key: string): string | null | undefined {
  const reasons: (string | null | undefined)[] = []
  explainKey(node.cache, 0, Buffer.from(key), (_error, explanation) => reasons.push(explanation?.absence?.reason))
  scene.runUntil(() => reasons.length > 0, 10_000, 'the explanation')
  return reasons[0]
}

const POLICIES = [
  ['allkeys-lhd', 'are missing', () => true],
  ['volatile-lru', 'keep the value of the majority unless it has a TTL', ({ winner }: Case) => winner === 'brief'],
  ['noeviction', 'keep the value of the majority', () => false],
] as const

for (const [evictionPolicy, outcome, isEvictable] of POLICIES) {
  test(`keys that the minority has written ${outcome}, and are counted (${evictionPolicy})`, () => {
    const [scene, alone, other] = three({ evictionPolicy })
    const cases = tagsOf(alone).flatMap((tag) =>
      Object.entries(CASES).map(([name, one]) => ({ ...one, key: `${tag} ${partOf(alone, tag)}: ${name}` })),
    )
    const writes = (step: Exclude<keyof Case, 'winner'>): Operation[] =>
      cases.flatMap((one) => one[step]?.(one.key) ?? [])
    scene.write(other, writes('before'))
    scene.calm()
    scene.cutOff([alone])
    scene.write(other, writes('majority'))
    scene.clock.advance(1000)
    scene.write(alone, writes('minority'))
    // The tombstones of both sides are gone by then.
    scene.clock.advance(15_000)
    scene.heal()
    const evicted = cases.filter((one) => one.minority !== undefined && isEvictable(one))
    assert.equal(
      cases.map(({ key }) => `${key}: ${valueOrSize(scene, alone, key)}`),
      cases.map((one) => `${one.key}: ${evicted.includes(one) ? undefined : one.winner}`),
    )
    assert.is(scene.total('conflictsTotal'), evicted.length)
    assert.is(scene.total('droppedWritesTotal'), writes('minority').length - evicted.length)
    const explainsAll = (): void => {
      for (const { key } of evicted) assert.is(reasonOf(scene, other, key), 'conflict', key)
    }
    explainsAll()
    // Slots return to their preferred owners.
    scene.calm()
    explainsAll()
    scene.close()
  })
}

for (const node of [{}, { evictionPolicy: 'noeviction', partition: 'refuse' }] as const) {
  test(`a write that has failed at an isolated primary is forgotten (${JSON.stringify(node)})`, () => {
    const [scene, alone, other] = three(node)
    const [tag] = tagsOf(alone)
    const [jobs, lock, fresh] = [`${tag}jobs`, `${tag}lock`, `${tag}fresh`]
    const take = (owner: string): Operation => setOf(lock, owner, { ...CONFIRMED, condition: Condition.IfAbsent })
    scene.calm()
    scene.write(other, [onSet(SetCommand.Add, jobs, ['first'], CONFIRMED)])
    scene.cutOff([alone], 0)
    const failing = [onSet(SetCommand.Add, jobs, ['failed'], CONFIRMED), take('A'), setOf(fresh, 'x', CONFIRMED)]
    for (const { state } of scene.send(alone, failing)) assert.is(state, 'NOT_CONFIRMED')
    scene.clock.advance(10_000)
    scene.write(other, [onSet(SetCommand.Add, jobs, keysOf('job-', 100), CONFIRMED), take('B')])
    scene.heal()
    assert.equal(
      [jobs, lock, fresh].map((key) => valueOrSize(scene, alone, key)),
      [101, 'B', undefined],
    )
    assert.is(scene.total('conflictsTotal') + scene.total('droppedWritesTotal'), 0)
    scene.close()
  })
}

for (const [evictionPolicy, left] of [
  ['allkeys-lhd', 'missing'],
  ['noeviction', 'old'],
] as const) {
  test(`after too many keys, all keys of their slot are ${left}, and other slots stay (${evictionPolicy})`, () => {
    const [scene, alone, other] = three({ evictionPolicy, maxMemoryBytes: 4 * 1024 * 1024 })
    const [busy, quiet] = tagsOf(alone)
    scene.setAll(other, [`${busy}written`, `${busy}untouched`, quiet], 'old')
    scene.calm()
    scene.cutOff([alone])
    const many = keysOf(busy.padEnd(1000), 400)
    scene.setAll(alone, [`${busy}written`, ...many], 'new')
    scene.heal()
    assert.equal(scene.read(alone, [`${busy}written`, `${busy}untouched`]), [left])
    assert.equal(scene.read(alone, many), ['missing'])
    assert.equal(scene.read(alone, [quiet]), ['old'])
    assert.ok(scene.total(left === 'old' ? 'droppedWritesTotal' : 'conflictsTotal') > 0, 'the loss is counted')
    scene.close()
  })
}

test('a transfer between two members of the minority does not depose the primary of the majority', () => {
  const scene = new Scene({
    nodes: 5,
    seed: 1,
    replicas: 2,
    node: { evictionPolicy: 'noeviction' },
  })
  const [leaving, staying, other] = scene.members as [Instance, Instance, Instance]
  const keys = KEYS.filter((key) => partOf(leaving, key) === 'primary')
  scene.setAll(other, keys, 'old')
  scene.cutOff([leaving, staying])
  scene.write(other, keys.map(set('new', CONFIRMED)))
  scene.stopInOrder(leaving.name)
  scene.heal()
  assert.equal(scene.read(staying, keys), ['new'])
  scene.close()
})

test('an old value does not stay if the minority has evicted its replacement', () => {
  const [scene, alone, other] = three({ maxMemoryBytes: 640 * 1024 })
  const kept = keysOf('kept-', 100)
  scene.setAll(other, [...KEYS, ...kept], 'old')
  scene.calm()
  scene.cutOff([alone])
  scene.setAll(alone, KEYS, 'new')
  for (const key of keysOf('filler-', 400)) {
    scene.clock.advance(2)
    scene.setAll(alone, [key], 'x'.repeat(2000))
  }
  assert.ok(scene.read(alone, KEYS).includes('missing'))
  scene.heal()
  assert.equal([scene.read(other, KEYS), scene.read(other, kept)], [['missing'], ['old']])
  scene.close()
})

test('the keys reach the next owner if the first one crashes before it has received them', () => {
  const scene = new Scene({ nodes: 5, seed: 1 })
  const [alone, dying] = scene.members as [Instance, Instance]
  const key = tagWhere((tag) => partOf(dying, tag) === 'primary' && partOf(alone, tag) === 'none')
  scene.setAll(dying, [key], 'old')
  scene.calm()
  scene.cutOff([alone])
  scene.write(alone, [deleteOf(key)])
  scene.network.joinAll()
  const { replication } = alone.node.internals
  scene.clock.observer = () => {
    if (replication.hasConflicts(slotOf(Buffer.from(key)))) scene.network.cut(alone.host, dying.host)
  }
  scene.runUntil(() => !scene.network.passes(alone.host, dying.host), 30_000, 'the conflict', 1)
  scene.clock.observer = null
  scene.kill(dying.name)
  scene.heal()
  assert.equal(scene.read(alone, [key]), ['missing'])
  scene.close()
})

for (const evictionPolicy of ['allkeys-lhd', 'noeviction'] as const) {
  for (const writer of [0, 1]) {
    test(`of two members, each keeps its slots, and the other's writes to them are evicted or dropped (jackdaw-${writer}, ${evictionPolicy})`, () => {
      const scene = new Scene({ nodes: 2, seed: 1, node: { evictionPolicy } })
      const [busy, idle] = [scene.members[writer], scene.members[1 - writer]] as [Instance, Instance]
      const kept = keysOf('kept-', 100)
      scene.setAll(idle, [...KEYS, ...kept], 'old')
      scene.calm()
      scene.cutOff([busy])
      scene.setAll(busy, KEYS, 'new')
      assert.equal(scene.read(idle, KEYS), ['old'])
      scene.heal()
      assert.equal(
        [scene.read(idle, KEYS), scene.read(idle, kept)],
        [evictionPolicy === 'noeviction' ? ['new', 'old'] : ['missing', 'new'], ['old']],
      )
      scene.close()
    })
  }
}

for (const evictionPolicy of ['allkeys-lhd', 'noeviction'] as const) {
  test(`a majority that loses a member still wins against the member that was cut off (${evictionPolicy})`, () => {
    const scene = new Scene({ nodes: 3, seed: 2, node: { evictionPolicy } })
    const [survivor, dying, alone] = scene.members as [Instance, Instance, Instance]
    scene.setAll(survivor, KEYS, 'old')
    scene.calm()
    scene.cutOff([alone], 45_000)
    scene.setAll(survivor, KEYS, 'new')
    scene.clock.advance(1000)
    scene.kill(dying.name)
    scene.clock.advance(90_000)
    scene.heal()
    for (const member of [survivor, alone]) assert.equal(scene.read(member, KEYS), ['new'])
    scene.close()
  })
}

test('if two members have both written to a slot, no key of it has an old value', () => {
  const scene = new Scene({ nodes: 2, seed: 1 })
  const [a, b] = scene.members as [Instance, Instance]
  const [ofA, ofB] = [KEYS.map((key) => `{${key}}a`), KEYS.map((key) => `{${key}}b`)]
  scene.setAll(a, [...ofA, ...ofB, ...KEYS], 'old')
  scene.calm()
  scene.cutOff([a])
  scene.setAll(a, ofA, 'new')
  scene.setAll(b, ofB, 'new')
  scene.heal()
  for (const key of KEYS) assert.equal(scene.read(a, [`{${key}}a`, `{${key}}b`]), ['missing', 'new'], key)
  assert.equal(scene.read(a, KEYS), ['old'])
  scene.close()
})

for (const request of ['a flush', 'the invalidation of a prefix']) {
  for (const side of ['minority', 'majority']) {
    test(`${request} on the ${side} side also removes what the other side has derived later`, () => {
      const [scene, alone, other] = three()
      const [asked, unaware] = side === 'minority' ? [alone, other] : [other, alone]
      const [derived, untouched] = [keysOf('user:derived:', 100), keysOf('user:untouched:', 100)]
      scene.setAll(other, [...derived, ...untouched, ...KEYS], '1')
      scene.calm()
      scene.cutOff([alone])
      const errors: unknown[] = []
      if (request === 'a flush') asked.node.cache.flush((error, _) => errors.push(error))
      else asked.node.cache.invalidate(Buffer.from('user:'), (error, _) => errors.push(error))
      scene.clock.advance(6000)
      assert.equal(errors, [null])
      scene.write(unaware, derived.map(increment))
      scene.heal()
      assert.equal(scene.read(alone, [...derived, ...untouched]), ['missing'])
      assert.equal(scene.read(alone, KEYS), [request === 'a flush' ? 'missing' : '1'])
      scene.setAll(alone, derived, 'later')
      scene.calm()
      assert.equal(scene.read(other, derived), ['later'])
      scene.close()
    })
  }
}

test.run()
