/**
 * SWIM on virtual time: joining, crashes, pauses, packet loss, partitions, restarts, deleted pods
 * and planned stops.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { rounds } from '../support/rounds.ts'
import { PORT, SwimCluster, type SwimNode } from './swim-cluster.ts'

const test = suite('swim')

const deaths = (node: SwimNode): string[] => node.events.filter((line) => line.endsWith('-> dead'))
const bare = (lines: readonly string[]): string[] => lines.map((line) => line.slice(line.indexOf(' ') + 1))

for (const count of [3, 5, 10]) {
  test(`${count} members that start together join through seeds and agree within 2 s`, () => {
    const cluster = new SwimCluster(count)
    const nodes = cluster.startAll(count)
    assert.ok(cluster.clock.now() <= 2_000, `${cluster.clock.now()} ms`)
    for (const node of nodes) {
      assert.ok(node.swim.joined)
      assert.is(node.swim.stats().alive, count - 1)
      assert.is(node.events.length, count - 1, 'each other member is reported once')
    }
  })
}

test('all members soon know a new member that knows one seed', () => {
  const cluster = new SwimCluster(1)
  const nodes = cluster.startAll(5)
  const startMs = cluster.clock.now()
  const newMember = cluster.start('b-0', { seeds: ['a-3'] })
  cluster.clock.runUntilTrue(() => cluster.agree([...nodes, newMember]), 1_000, 'the new member to be known')
  assert.ok(cluster.clock.now() - startMs < 600)
})

test('a member whose only seed is itself sends nothing', () => {
  const cluster = new SwimCluster(28)
  cluster.start('a-0', { seeds: ['a-0'] })
  cluster.clock.advance(30_000)
  assert.is(cluster.exchangesBegun, 0)
})

test('a single member has not joined, and joins when its seed appears', () => {
  const cluster = new SwimCluster(2)
  const first = cluster.start('a-0', { seeds: ['a-0', 'a-1'] })
  cluster.clock.advance(20_000)
  assert.not(first.swim.joined)
  assert.equal(first.swim.members(), [])
  const second = cluster.start('a-1', { seeds: [] })
  cluster.clock.runUntilTrue(() => first.swim.joined && second.swim.joined, 3_000, 'both joined')
  assert.ok(cluster.agree([first, second]))
})

for (const count of [3, 4, 5]) {
  test(`a crash of one of ${count} members is known to all within 4 s, for 40 seeds`, () => {
    for (let seed = 0; seed < rounds(8, 40); seed++) {
      const cluster = new SwimCluster(seed)
      const nodes = cluster.startAll(count)
      cluster.clock.advance(1_000 + seed * 37)
      const [victim, ...others] = nodes as [SwimNode, ...SwimNode[]]
      cluster.kill(victim)
      cluster.clock.runUntilTrue(
        () => cluster.allSee(others, victim.name, 'dead'),
        4_000,
        `seed ${seed}: the crash is known`,
      )
      for (const node of others) assert.is(deaths(node).length, 1, `seed ${seed}: nobody else is called dead`)
    }
  })
}

test('a hint causes an immediate probe, at most once in 200 ms', () => {
  const cluster = new SwimCluster(3)
  const [a, b] = cluster.startAll(3) as [SwimNode, SwimNode]
  const probes = (): number => a.swim.stats().probesTotal
  // No regular probe may come in between.
  const turn = probes()
  cluster.clock.runUntilTrue(() => probes() > turn, 600, 'its turn', 1)
  cluster.clock.advance(20)
  const before = probes()
  for (let i = 0; i < 10; i++) {
    a.swim.hintUnreachable(b.name)
    cluster.clock.advance(15)
  }
  assert.is(probes(), before + 1)
  cluster.clock.advance(60)
  a.swim.hintUnreachable(b.name)
  assert.is(probes(), before + 2)
  a.swim.hintUnreachable('nobody')
  a.swim.hintUnreachable('a-0')
  assert.is(probes(), before + 2)
})

test('a hint about a silent member leads to a suspicion within 500 ms', () => {
  const cluster = new SwimCluster(4)
  const [a, b] = cluster.startAll(3) as [SwimNode, SwimNode]
  cluster.network.kill(b.host.name, true)
  a.swim.hintUnreachable(b.name)
  cluster.clock.runUntilTrue(() => a.swim.member(b.name)?.state === 'suspect', 510, 'the hint raised suspicion')
})

test('a member that was suspended for 1.5 s refutes the suspicion and is not declared dead', () => {
  for (let seed = 0; seed < rounds(4, 20); seed++) {
    const cluster = new SwimCluster(seed)
    const nodes = cluster.startAll(5)
    const sleeper = nodes[seed % 5] as SwimNode
    cluster.clock.advance(2_000)
    sleeper.clock.pause()
    cluster.clock.advance(1_500)
    sleeper.clock.resume()
    cluster.clock.advance(5_000)
    for (const node of nodes) assert.equal(deaths(node), [], `seed ${seed}`)
    assert.ok(cluster.agree(nodes), `seed ${seed}`)
  }
})

test('a member that was suspended for 20 s learns that it was declared dead, returns, and declares nobody dead', () => {
  const cluster = new SwimCluster(5)
  const nodes = cluster.startAll(5)
  const [sleeper, ...others] = nodes as [SwimNode, ...SwimNode[]]
  sleeper.clock.pause()
  cluster.clock.advance(20_000)
  assert.ok(cluster.allSee(others, sleeper.name, 'dead'))
  sleeper.clock.resume()
  cluster.clock.runUntilTrue(() => cluster.agree(nodes), 3_000, 'the member to rejoin')
  assert.equal(deaths(sleeper), [], 'it declares no member dead because of its own pause')
  assert.ok(sleeper.events.some((line) => line.endsWith('declared dead')))
  assert.is(sleeper.events.filter((line) => line.endsWith('declared dead')).length, 1, 'reported once')
  cluster.clock.advance(20_000)
  assert.ok(cluster.agree(nodes), 'the agreement lasts')
})

test('with 20 % packet loss for a minute, none of 5 members is declared dead', () => {
  for (let seed = 0; seed < rounds(2, 6); seed++) {
    const cluster = new SwimCluster(seed)
    const nodes = cluster.startAll(5)
    cluster.network.options = { ...cluster.network.options, loss: 0.2, duplication: 0.05 }
    cluster.clock.advance(60_000)
    for (const node of nodes) assert.equal(deaths(node), [], `seed ${seed}`)
    assert.ok(cluster.agree(nodes), `seed ${seed}`)
  }
})

test('with 20 % packet loss and without the fallback to TCP, members are suspected and refute it', () => {
  let refutations = 0
  for (let seed = 0; seed < rounds(2, 6); seed++) {
    const cluster = new SwimCluster(seed)
    const nodes = cluster.startAll(5)
    cluster.exchangesPass = false
    cluster.network.options = { ...cluster.network.options, loss: 0.2 }
    cluster.clock.advance(60_000)
    for (const node of nodes) {
      assert.equal(deaths(node), [], `seed ${seed}`)
      refutations += node.swim.stats().refutationsTotal
    }
    cluster.network.options = { ...cluster.network.options, loss: 0 }
    cluster.clock.runUntilTrue(() => cluster.agree(nodes), 2_000, `seed ${seed}: agreed`)
  }
  assert.ok(refutations > 20, `${refutations} refutations`)
})

test('if no packets arrive, probes use exchanges over TCP', () => {
  const cluster = new SwimCluster(6, { loss: 1 })
  const nodes = cluster.startAll(3)
  cluster.clock.advance(30_000)
  for (const node of nodes) assert.equal(deaths(node), [])
  assert.ok(cluster.agree(nodes))
})

test('a partition declares the other side dead, and heals within 12 s of its end', () => {
  for (let seed = 0; seed < rounds(2, 8); seed++) {
    const cluster = new SwimCluster(seed)
    const nodes = cluster.startAll(5)
    const [few, many] = [nodes.slice(0, 2), nodes.slice(2)]
    cluster.split(few, many)
    const apart = (): boolean =>
      many.every((node) => cluster.allSee(few, node.name, 'dead')) &&
      few.every((node) => cluster.allSee(many, node.name, 'dead'))
    cluster.clock.runUntilTrue(apart, 30_000, `seed ${seed}: both sides hold the other dead`)
    assert.ok(cluster.agree(few) && cluster.agree(many))
    cluster.clock.advance(60_000)
    cluster.network.joinAll()
    cluster.clock.runUntilTrue(() => cluster.agree(nodes), 12_000, `seed ${seed}: healed`)
    cluster.clock.advance(20_000)
    assert.ok(cluster.agree(nodes))
  }
})

test('a partition heals without seeds, because dead members are still contacted', () => {
  const cluster = new SwimCluster(27)
  const nodes = cluster.startAll(4)
  for (const node of nodes) node.swim.setSeeds([])
  cluster.split(nodes.slice(0, 2), nodes.slice(2))
  cluster.clock.advance(30_000)
  assert.not(cluster.agree(nodes))
  cluster.network.joinAll()
  cluster.clock.runUntilTrue(() => cluster.agree(nodes), 12_000, 'healed')
})

test('two members agree again after a network cut in one direction', () => {
  const cluster = new SwimCluster(7)
  const nodes = cluster.startAll(2)
  cluster.network.cut('a-0', 'a-1')
  cluster.clock.advance(30_000)
  cluster.network.joinAll()
  cluster.clock.runUntilTrue(() => cluster.agree(nodes), 12_000, 'agreed')
})

test('a cut in one direction among 5 members kills nobody, because others relay probes', () => {
  const cluster = new SwimCluster(8)
  const nodes = cluster.startAll(5)
  cluster.network.cut('a-0', 'a-1')
  cluster.clock.advance(60_000)
  for (const node of nodes) assert.equal(deaths(node), [])
  assert.ok(cluster.agree(nodes))
})

test('a member that was isolated has declared all others dead, and convinces nobody when it returns', () => {
  for (let seed = 1; seed <= rounds(2, 10); seed++) {
    const cluster = new SwimCluster(seed)
    const nodes = cluster.startAll(4)
    const [mute, ...others] = nodes as [SwimNode, ...SwimNode[]]
    for (const other of others) cluster.network.cut(mute.host.name, other.host.name)
    const convicted = (): boolean => others.every((node) => cluster.allSee([mute], node.name, 'dead'))
    cluster.clock.runUntilTrue(convicted, 30_000, `seed ${seed}: it holds all others dead`)
    cluster.network.joinAll()
    cluster.clock.runUntilTrue(() => cluster.agree(nodes), 20_000, `seed ${seed}: all agree again`)
    for (const node of others) {
      const wrong = deaths(node).filter((line) => !line.includes(` ${mute.name}/`))
      assert.equal(wrong, [], `seed ${seed}: ${node.name} learned of the death of a member that it reaches`)
    }
  }
})

test('after a restart within 100 ms, the old process is reported as dead and the new one as alive, before any suspicion', () => {
  const cluster = new SwimCluster(9)
  const [a, b, c] = cluster.startAll(3) as [SwimNode, SwimNode, SwimNode]
  const old = c.swim.self().generation
  cluster.clock.advance(3_000)
  cluster.kill(c)
  cluster.clock.advance(100)
  for (const node of [a, b]) node.events.length = 0
  const born = cluster.start('a-2', { generation: old + 5_000, seeds: ['a-0'] })
  cluster.clock.runUntilTrue(() => cluster.agree([a, b, born]), 600, 'the new instance is known')
  for (const node of [a, b])
    assert.equal(bare(node.events), [`a-2/${old} alive -> dead`, `a-2/${old + 5_000} dead -> alive`])
  cluster.clock.advance(10_000)
  assert.is(a.events.length, 2)
})

for (const [how, step] of [
  ['set back', -700],
  ['that is frozen', 0],
] as const) {
  test(`a restart with a wall clock ${how} still gets a higher generation`, () => {
    const cluster = new SwimCluster(10)
    const [a, b, c] = cluster.startAll(3) as [SwimNode, SwimNode, SwimNode]
    const old = c.swim.self().generation
    cluster.kill(c)
    const born = cluster.start('a-2', { generation: old + step, seeds: ['a-0', 'a-1'] })
    for (const node of [a, b]) node.events.length = 0
    cluster.clock.runUntilTrue(() => cluster.agree([a, b, born]), 2_000, 'the new instance is known')
    assert.is(born.swim.self().generation, old + 1)
    assert.equal(bare(b.events), [`a-2/${old} alive -> dead`, `a-2/${old + 1} dead -> alive`])
    assert.not(born.events.some((line) => line.endsWith('replaced')))
  })
}

test('a ping for an earlier process is not acknowledged, and the new process introduces itself', () => {
  const cluster = new SwimCluster(11)
  const [a, b, c] = cluster.startAll(3) as [SwimNode, SwimNode, SwimNode]
  const old = c.swim.self().generation
  cluster.kill(c)
  // It starts at the same address without seeds.
  const born = cluster.start('a-2', { generation: old + 1, seeds: [] })
  cluster.clock.runUntilTrue(() => cluster.agree([a, b, born]), 3_000, 'found by being probed')
  assert.not(a.events.some((line) => line.includes('suspect')))
})

test('of two processes with one name, the earlier one learns once that it was replaced', () => {
  const cluster = new SwimCluster(12)
  const [a, b, old] = cluster.startAll(3) as [SwimNode, SwimNode, SwimNode]
  const later = cluster.start('a-2', { generation: 50_000, host: 'elsewhere', seeds: ['a-0'] })
  cluster.clock.runUntilTrue(() => old.events.some((line) => line.endsWith('replaced')), 3_000, 'replaced')
  cluster.clock.advance(20_000)
  assert.is(old.events.filter((line) => line.endsWith('replaced')).length, 1)
  for (const node of [a, b]) assert.is(node.swim.member('a-2')?.generation, 50_000)
  assert.not(later.events.some((line) => line.endsWith('replaced')))
})

test('a member that leaves is reported as left on all members, and stays so', () => {
  const cluster = new SwimCluster(13, { loss: 0.1 })
  const nodes = cluster.startAll(5)
  const [leaver, ...others] = nodes as [SwimNode, ...SwimNode[]]
  let done = 0
  const startMs = cluster.clock.now()
  leaver.swim.leave(2_000, () => done++)
  assert.is(done, 0, 'not from inside the call')
  cluster.clock.runUntilTrue(() => done === 1, 2_000, 'left')
  assert.ok(cluster.clock.now() - startMs <= 2_000)
  cluster.clock.runUntilTrue(() => cluster.allSee(others, leaver.name, 'left'), 1_000, 'known as left')
  const sent = leaver.swim.stats().packetsSentTotal
  cluster.clock.advance(40_000)
  assert.is(leaver.swim.stats().packetsSentTotal, sent, 'the member is closed')
  assert.is(done, 1)
  for (const node of others) {
    assert.is(node.swim.member(leaver.name)?.state, 'left')
    assert.equal(deaths(node), [])
  }
})

test('leaving a cluster of one, and leaving twice, completes asynchronously', () => {
  const cluster = new SwimCluster(14)
  const alone = cluster.start('a-0')
  let done = 0
  alone.swim.leave(1_000, () => done++)
  alone.swim.leave(1_000, () => done++)
  assert.is(done, 0)
  cluster.clock.advance(50)
  assert.is(done, 2)
  alone.swim.leave(1_000, () => done++)
  assert.is(done, 2)
  cluster.clock.advance(1)
  assert.is(done, 3)
})

test('a deleted pod ends only the process with its UID', () => {
  const cluster = new SwimCluster(15)
  const nodes = cluster.startAll(3)
  const [a, b, c] = nodes as [SwimNode, SwimNode, SwimNode]
  a.swim.confirmGone('a-2', 'uid-of-an-earlier-pod')
  a.swim.confirmGone('a-2', '')
  a.swim.confirmGone('nobody', 'uid')
  cluster.clock.advance(5_000)
  assert.ok(cluster.agree(nodes))
  const uid = c.swim.self().meta.uid
  a.swim.confirmGone('a-2', uid)
  assert.is(a.swim.member('a-2')?.state, 'dead', 'at once')
  assert.match(a.events.at(-1) as string, /alive -> dead$/)
  cluster.clock.runUntilTrue(() => b.swim.member('a-2')?.state === 'dead', 500, 'forwarded')
  cluster.clock.runUntilTrue(
    () => c.events.some((line) => line.endsWith('replaced')),
    3_000,
    'the deleted member to stop',
  )
  cluster.clock.advance(60_000)
  assert.ok(cluster.allSee([a, b], 'a-2', 'dead'), 'no member revives it')
  assert.is(deaths(a).length, 1)
  assert.is(deaths(b).length, 1)
})

test('deletion of a pod does not change a member that has left, and silently confirms one that is dead', () => {
  const cluster = new SwimCluster(16)
  const [a, b, c] = cluster.startAll(3) as [SwimNode, SwimNode, SwimNode]
  b.swim.leave(500, () => {})
  cluster.clock.advance(1_000)
  a.swim.confirmGone('a-1', b.swim.self().meta.uid)
  assert.is(a.swim.member('a-1')?.state, 'left')
  c.clock.pause()
  cluster.clock.runUntilTrue(() => a.swim.member('a-2')?.state === 'dead', 10_000, 'declared dead')
  const events = a.events.length
  a.swim.confirmGone('a-2', c.swim.self().meta.uid)
  assert.is(a.events.length, events)
  c.clock.resume()
  cluster.clock.runUntilTrue(
    () => c.events.some((line) => line.endsWith('replaced')),
    5_000,
    'the deleted member to stop',
  )
  assert.is(a.swim.member('a-2')?.state, 'dead')
})

test('a member whose own pod was deleted stops, asynchronously', () => {
  const cluster = new SwimCluster(17)
  const a = cluster.start('a-0')
  a.swim.confirmGone('a-0', a.swim.self().meta.uid)
  assert.equal(a.events, [])
  cluster.clock.advance(1)
  assert.equal(bare(a.events), ['replaced'])
})

test('changed metadata is known to all members within 150 ms', () => {
  const cluster = new SwimCluster(18)
  const [a, ...others] = cluster.startAll(5) as [SwimNode, ...SwimNode[]]
  cluster.clock.advance(3_000)
  a.swim.updateMeta({ leaving: true })
  assert.ok(a.swim.self().meta.leaving)
  const know = (count: number): boolean =>
    others.filter((node) => node.swim.member('a-0')?.meta.leaving).length >= count
  cluster.clock.runUntilTrue(() => know(3), 4, 'three are reported at once', 1)
  cluster.clock.runUntilTrue(() => know(4), 150, 'the change is known', 1)
  for (const node of others) assert.match(node.events.at(-1) as string, /a-0\/\d+ alive -> alive$/)
  assert.throws(
    () => a.swim.updateMeta({ zone: 'z'.repeat(255), uid: 'u'.repeat(255) }),
    (error: Error) => error instanceof RangeError,
  )
  const { incarnation } = a.swim.self()
  a.swim.updateMeta({ leaving: true })
  assert.is(a.swim.self().incarnation, incarnation, 'unchanged metadata is not gossiped')
})

test('a table version that changes continuously is sent 20 times per second, without overload or suspicion', () => {
  const cluster = new SwimCluster(19)
  const [a, ...others] = cluster.startAll(5) as [SwimNode, ...SwimNode[]]
  cluster.clock.advance(3_000)
  const before = a.swim.self().incarnation
  const sent = cluster.packetsSent()
  for (let i = 1; i <= 5_000; i++) {
    a.swim.updateMeta({ tableVersion: i })
    cluster.clock.advance(2)
  }
  const raised = a.swim.self().incarnation - before
  assert.ok(raised >= 190 && raised <= 201, `${raised} incarnations in 10 s`)
  assert.ok(cluster.packetsSent() - sent < 5 * 10 * 100, `${cluster.packetsSent() - sent} packets of 5 members in 10 s`)
  cluster.clock.advance(300)
  for (const node of others) {
    assert.is(node.swim.member('a-0')?.meta.tableVersion, 5_000, 'the last one arrives')
    assert.is(node.swim.stats().suspicionsTotal, 0)
  }
})

test('members of another cluster are rejected and counted', () => {
  const cluster = new SwimCluster(20)
  const a = cluster.start('a-0', { seeds: [] })
  const foreign = cluster.start('x-0', { clusterId: 'another', seeds: ['a-0'] })
  cluster.clock.advance(10_000)
  assert.equal(a.swim.members(), [])
  assert.equal(foreign.swim.members(), [])
  assert.not(foreign.swim.joined)
  assert.ok(a.swim.stats().packetsRefusedTotal > 0)
  a.host.receivePacket(`a-0:${PORT}`, Buffer.from('noise'), 'nowhere:1')
  assert.equal(a.swim.members(), [])
})

for (const afterMs of [0, 20_000]) {
  test(`a member of another cluster that gets the address of a member ${afterMs} ms after its death stays apart`, () => {
    const cluster = new SwimCluster(1)
    const [dead, ...survivors] = cluster.startAll(3) as [SwimNode, ...SwimNode[]]
    cluster.clock.advance(1_000)
    const other = cluster.start('other', { seeds: [] })
    cluster.kill(dead)
    cluster.clock.advance(afterMs)
    const stranger = cluster.start('stranger', { host: dead.name, seeds: ['other'] })
    cluster.clock.advance(60_000)
    const known = ({ swim }: SwimNode): string[] => swim.members().map(({ name }) => name)
    assert.equal([known(stranger), known(other)], [['other'], ['stranger']])
    for (const node of survivors) assert.ok(known(node).every((name) => name.startsWith('a-')))
    assert.ok(cluster.allSee(survivors, dead.name, 'dead'))
  })
}

test('a seed with a name admits only that member', () => {
  const cluster = new SwimCluster(1)
  const [one, other] = ['one', 'other'].map((name) => cluster.start(name, { seeds: [] })) as [SwimNode, SwimNode]
  one.swim.setSeeds([{ address: `other:${PORT}`, name: 'third' }])
  cluster.clock.advance(30_000)
  assert.equal([one.swim.members(), other.swim.members()], [[], []])
  one.swim.setSeeds([{ address: `other:${PORT}`, name: 'other' }])
  cluster.clock.runUntilTrue(() => cluster.agree([one, other]), 1_000, 'the two to meet')
})

test('a new member learns which members are dead or have left, and does not revive them', () => {
  const cluster = new SwimCluster(21)
  const nodes = cluster.startAll(5)
  const [a, b, c, d, e] = nodes as [SwimNode, SwimNode, SwimNode, SwimNode, SwimNode]
  e.swim.leave(500, () => {})
  cluster.kill(d)
  cluster.clock.advance(15_000)
  const newMember = cluster.start('b-0', { seeds: ['a-0'] })
  cluster.clock.runUntilTrue(() => cluster.agree([a, b, c, newMember]), 1_000, 'known')
  cluster.clock.advance(30_000)
  assert.is(newMember.swim.member(d.name)?.state, 'dead')
  assert.is(newMember.swim.member(e.name)?.state, 'left')
})

test('there are no events or packets after close', () => {
  const cluster = new SwimCluster(22)
  const [a, b] = cluster.startAll(3) as [SwimNode, SwimNode]
  a.swim.close()
  const { packetsSentTotal } = a.swim.stats()
  const events = a.events.length
  cluster.kill(b)
  a.swim.updateMeta({ leaving: true })
  a.swim.hintUnreachable('a-2')
  a.swim.confirmGone('a-2', a.swim.member('a-2')?.meta.uid as string)
  cluster.clock.advance(30_000)
  assert.is(a.swim.stats().packetsSentTotal, packetsSentTotal)
  assert.is(a.events.length, events)
})

test('a seed repeats a run exactly', () => {
  const trace = (seed: number): string => {
    const cluster = new SwimCluster(seed, { loss: 0.1, duplication: 0.1 })
    const nodes = cluster.startAll(5)
    nodes[1]?.clock.pause()
    cluster.clock.advance(8_000)
    nodes[1]?.clock.resume()
    cluster.kill(nodes[2] as SwimNode)
    cluster.clock.advance(20_000)
    return JSON.stringify(nodes.map((node) => [node.events, node.swim.stats()]))
  }
  assert.is(trace(23), trace(23))
  assert.is.not(trace(23), trace(24))
})

test('the traffic of an idle member does not depend on the size of the cluster', () => {
  const rate = (count: number): number => {
    const cluster = new SwimCluster(25)
    cluster.startAll(count)
    cluster.clock.advance(10_000)
    const before = cluster.packetsSent()
    cluster.clock.advance(30_000)
    return (cluster.packetsSent() - before) / count / 30
  }
  const [few, many] = [rate(5), rate(20)]
  assert.ok(few < 6, `${few} packets a second`)
  assert.ok(Math.abs(many - few) < 0.5, `${few} packets a second among 5, ${many} among 20`)
})

test('the traffic for one change grows only logarithmically with the cluster', () => {
  const cost = (count: number): number => {
    const cluster = new SwimCluster(26)
    const nodes = cluster.startAll(count)
    cluster.clock.advance(10_000)
    const before = cluster.packetsSent()
    nodes[0]?.swim.updateMeta({ leaving: true })
    cluster.clock.advance(3_000)
    return (cluster.packetsSent() - before) / count
  }
  const [few, many] = [cost(5), cost(20)]
  assert.ok(many < few + 12, `${few} packets among 5, ${many} among 20`)
})

test.run()
