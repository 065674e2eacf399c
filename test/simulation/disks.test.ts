/**
 * Members restart with their disks, after power cuts: alone, together, late, and with old or empty
 * volumes. No deleted or replaced value returns. A synced write is lost only in a cache,
 * if its slot was served without it. `SEEDS=100` runs more seeds than usual.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FakeDisk } from '../persistence/fake-disk.ts'
import type { ClusterOptions, Instance } from '../support/cluster.ts'
import { cluster, get } from '../support/cluster.ts'
import { Disks } from '../support/disks.ts'
import { deleteOf, setOf } from '../support/operations.ts'

const test = suite('simulation: disks')

const SEEDS = Number(process.env['SEEDS'] ?? 2)
const KEYS = 300
/** Longer than tombstones live, and than a member waits for others at its start. */
const LONG_MS = 45_000
const SYNCED_MS = 1500
const FULL = { maxMemoryBytes: 640 * 1024 }
const MAX_ABSENCE_MS = 30_000
const STORE = { partition: 'refuse' } as const

interface Options extends Partial<ClusterOptions> {
  /** Some slots are served while their copies are absent, and keep that history. */
  readonly startsEmpty?: boolean
}

class Scene {
  readonly run
  readonly disks
  /** In an order that depends on the seed. */
  readonly names: [string, string, string]
  readonly #expected = new Map<string, string | undefined>()
  #rounds = 0

  constructor(seed: number, options: Partial<ClusterOptions>) {
    this.run = cluster({ nodes: 3, seed, ...options, node: { maxAbsenceMs: MAX_ABSENCE_MS, ...options.node } })
    this.disks = new Disks(seed)
    this.run.watcher = this.disks
    const nameOf = (i: number): string => this.run.platform.nameOf((seed + i) % 3)
    this.names = [nameOf(0), nameOf(1), nameOf(2)]
    this.start(...this.names)
    this.change()
    this.age()
  }

  /** Replaces about half of the keys and deletes a quarter. Waits until that is synced. */
  change(): void {
    this.#rounds++
    for (let i = 0; i < KEYS; i++) {
      const draw = this.run.random.next()
      if (draw < 0.75) this.#write(`key:${i}`, draw < 0.5 ? `round ${this.#rounds}` : undefined)
    }
    this.run.clock.advance(SYNCED_MS)
  }

  /** Invalidates a prefix that no key has. */
  invalidateOthers(): void {
    let isDone = false
    this.#member().node.cache.invalidate(Buffer.from('other:'), (error, _) => {
      assert.is(error, null)
      isDone = true
    })
    this.run.runUntil(() => isDone, 10_000, 'the invalidation')
    this.run.clock.advance(SYNCED_MS)
  }

  /** Writes so much that a `FULL` member evicts most keys. */
  evict(): void {
    for (let i = 0; i < 1000; i++) this.#write(`filler:${i}`, 'x'.repeat(2000))
  }

  /** Afterwards, neither memory nor the disks of running members have tombstones. */
  age(): void {
    this.run.clock.advance(LONG_MS)
    for (const log of this.disks.logs.values()) log.rewrite()
    this.run.clock.advance(SYNCED_MS)
  }

  /** The members meet after each has chosen its own time. Without a majority, they keep it. */
  startApart(offsetsMs: readonly number[]): void {
    const { network } = this.run
    const hosts = this.names.map((name, i) => {
      this.run.setWallOffset(name, offsetsMs[i] as number)
      return this.run.start(name).host
    })
    for (const from of hosts) for (const to of hosts) if (from !== to) network.cut(from, to)
    this.run.clock.advance(LONG_MS)
    network.joinAll()
    this.settle()
    this.run.clock.advance(LONG_MS)
  }

  kill(...names: string[]): void {
    for (const name of names) this.run.kill(name)
  }

  start(...names: string[]): void {
    for (const name of names) this.run.start(name)
    this.settle()
  }

  /** Starts members of a store that must wait for others. */
  startEarly(...names: string[]): void {
    for (const name of names) this.run.start(name)
    this.run.clock.advance(LONG_MS)
  }

  settle(): void {
    this.run.runUntil(() => this.run.disagreement() === null, 90_000, 'the members to agree', 250)
    // Slots return to their preferred owners.
    this.run.clock.advance(10_000)
  }

  /** Keys that do not have their last value. */
  wrongKeys(mayMiss: boolean): string[] {
    const wrong: string[] = []
    let open = this.#expected.size
    for (const [key, expected] of this.#expected) {
      get(this.#member(), key, (error, value) => {
        if (error !== null || (value !== expected && !(mayMiss && value === undefined)))
          wrong.push(`${key}: ${error ?? value}, not ${expected}`)
        open--
      })
    }
    this.run.runUntil(() => open === 0, 10_000, 'the keys to be read')
    return wrong
  }

  #write(key: string, value: string | undefined): void {
    let isDone = false
    this.#member().node.cache.execute(value === undefined ? deleteOf(key) : setOf(key, value), (error, _) => {
      assert.is(error, null)
      isDone = true
    })
    this.run.runUntil(() => isDone, 10_000, `${key} to be written`, 1)
    this.#expected.set(key, value)
  }

  #member(): Instance {
    return this.run.instances.values().next().value as Instance
  }
}

function scenario(
  name: string,
  { startsEmpty = false, ...options }: Options,
  play: (scene: Scene, a: string, b: string, c: string) => void,
): void {
  test(name, () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const scene = new Scene(seed, options)
      play(scene, ...scene.names)
      const wrong = scene.wrongKeys(startsEmpty || options.node === FULL)
      assert.is(wrong.length, 0, `seed ${seed}: ${wrong.length} keys, such as ${wrong[0]}`)
      scene.run.close()
    }
  })
}

scenario('all members lose power again and again, and keep what was synced', {}, (scene, a, b, c) => {
  for (let round = 0; round < 3; round++) {
    scene.change()
    scene.kill(a, b, c)
    scene.start(a, b, c)
  }
})

scenario('two of three members lose power, and bring no replaced value back', { startsEmpty: true }, (scene, a, b) => {
  scene.kill(a, b)
  scene.settle()
  scene.change()
  scene.start(a, b)
})

scenario(
  'two of three members lose power, and bring back the slots for which the third has waited',
  { node: STORE },
  (scene, a, b) => {
    scene.kill(a, b)
    scene.age()
    scene.start(a, b)
  },
)

scenario('without replicas, a member brings back its slots', { replicas: 0, node: STORE }, (scene, a) => {
  scene.kill(a)
  scene.age()
  scene.start(a)
})

scenario(
  'a late member brings back its slots after a restart with clocks that are an hour ahead',
  { replicas: 0, node: STORE },
  (scene, a, b, c) => {
    scene.kill(a)
    scene.age()
    scene.kill(b, c)
    for (const name of [a, b, c]) scene.run.setWallOffset(name, 3_600_000)
    scene.startEarly(b, c)
    scene.start(a)
  },
)

scenario('members that start late undo no write of the first', { startsEmpty: true }, (scene, a, b, c) => {
  scene.kill(a, b, c)
  scene.start(a)
  scene.change()
  scene.start(b)
  scene.start(c)
})

scenario(
  'the volume of the last member that ran wins against two older ones',
  { startsEmpty: true },
  (scene, a, b, c) => {
    scene.kill(a, b)
    scene.settle()
    scene.change()
    scene.kill(c)
    scene.start(a, b, c)
  },
)

scenario(
  'a key that is deleted while its only copy is on a disk stays deleted',
  { replicas: 0, startsEmpty: true },
  (scene, a, b, c) => {
    scene.kill(a, b, c)
    scene.start(a, b)
    scene.change()
    scene.start(c)
  },
)

scenario(
  'an old invalidation of other keys does not discard the entries of a late member',
  { replicas: 0, node: STORE },
  (scene, a, b, c) => {
    scene.invalidateOthers()
    scene.kill(a, b, c)
    scene.run.clock.advance(LONG_MS)
    scene.startEarly(a, b)
    scene.start(c)
  },
)

scenario('members that restart without the third use the features that they used before', {}, (scene, a, b, c) => {
  scene.kill(a, b, c)
  scene.start(a, b)
  scene.invalidateOthers()
})

scenario(
  'a member with an empty volume that starts first removes no key of a store',
  { node: STORE },
  (scene, a, b, c) => {
    scene.kill(a, b, c)
    scene.disks.volumes.delete(a)
    scene.startEarly(a)
    scene.startEarly(b, c)
    assert.ok(scene.run.instance(a).node.needsTakeover)
    scene.run.instance(a).node.cache.topology.forceFailover()
    scene.settle()
  },
)

for (const isLate of [false, true]) {
  scenario(
    `an old volume brings no deleted key back when it starts ${isLate ? 'after' : 'with'} all others`,
    {},
    (scene, a, b, c) => {
      scene.kill(a)
      scene.settle()
      scene.change()
      scene.age()
      scene.kill(b, c)
      if (isLate) scene.start(b, c)
      scene.start(...(isLate ? [a] : [a, b, c]))
    },
  )
}

scenario(
  'the volume of a member that was an hour ahead does not win against newer ones',
  { startsEmpty: true },
  (scene, a, b, c) => {
    scene.kill(a, b, c)
    scene.startApart([3_600_000, 60_000, 0])
    scene.kill(a)
    scene.run.setWallOffset(a, 0)
    scene.settle()
    scene.change()
    scene.age()
    scene.kill(b, c)
    scene.start(a, b, c)
  },
)

scenario('after a step back of all clocks, the latest volumes still win', { node: FULL }, (scene, a, b, c) => {
  for (const name of scene.names) scene.run.setWallOffset(name, -3_600_000)
  scene.age()
  scene.change()
  scene.kill(a)
  scene.settle()
  scene.change()
  scene.evict()
  scene.age()
  scene.kill(b, c)
  scene.start(a, b, c)
})

scenario('a member that has missed two restarts of the others brings no deleted key back', {}, (scene, a, b, c) => {
  scene.kill(a, b, c)
  scene.start(a, b)
  scene.change()
  scene.age()
  scene.kill(a, b)
  scene.start(a, b, c)
})

scenario(
  'a volume that is reset to an earlier state brings nothing back, also after the next power cut',
  {},
  (scene, a, b, c) => {
    scene.kill(a)
    const earlier = scene.disks.volumes.get(a) as FakeDisk
    scene.start(a)
    scene.change()
    scene.age()
    scene.kill(a)
    scene.disks.volumes.set(a, earlier)
    scene.start(a)
    scene.run.clock.advance(LONG_MS)
    scene.kill(a, b, c)
    scene.start(a, b, c)
  },
)

scenario('a value that was replaced and then evicted does not return from a disk', { node: FULL }, (scene, a, b) => {
  scene.kill(a)
  scene.settle()
  scene.change()
  scene.evict()
  scene.run.start(a)
  // The owner of half of the slots fails while the copies are compared.
  scene.run.clock.advance(scene.run.random.next() * 1000)
  scene.kill(b)
  scene.settle()
})

scenario(
  'an earlier volume brings back no value whose replacement was evicted just before a power cut',
  { node: FULL },
  (scene, a, b, c) => {
    scene.change()
    const earlier = new FakeDisk(scene.run.clock, scene.disks.volumes.get(a)?.files)
    scene.change()
    scene.evict()
    scene.run.clock.advance(SYNCED_MS)
    scene.kill(a, b, c)
    scene.disks.volumes.set(a, earlier)
    scene.start(a, b, c)
  },
)

scenario('the writes of a majority survive its power cut, although a minority still serves', {}, (scene, a, b, c) => {
  const { network, instances } = scene.run
  const alone = [...instances.values()].at(-1) as Instance
  for (const { host } of instances.values()) {
    network.cut(alone.host, host)
    network.cut(host, alone.host)
  }
  scene.run.clock.advance(15_000)
  scene.change()
  const others = [a, b, c].filter((name) => name !== alone.name)
  scene.kill(...others)
  scene.start(...others)
})

test.run()
