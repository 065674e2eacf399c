/**
 * Random faults from a seed: kills, restarts with wrong clocks, pauses, network cuts, loss, planned
 * stops, and deletions by Kubernetes. Afterwards all members must agree.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { rounds } from '../support/rounds.ts'
import { SwimCluster, type SwimNode } from './swim-cluster.ts'

const test = suite('chaos')

const SEEDS = rounds(6, 60)
const NAMES = ['a-0', 'a-1', 'a-2', 'a-3', 'a-4']
const CHAOS_MS = 40_000
const PEACE_MS = 25_000

class Chaos {
  readonly cluster: SwimCluster
  readonly #random: Random
  /** Processes that have ended: killed, deleted or replaced. */
  readonly #over = new Set<SwimNode>()
  /** All processes of the run, for their events. */
  readonly processes: SwimNode[] = []

  constructor(seed: number) {
    this.#random = new SeededRandom(seed + 7_000)
    this.cluster = new SwimCluster(seed, { loss: randomBelow(this.#random, 20) / 100, duplication: 0.05 })
    for (const name of NAMES) this.#start(name)
  }

  living(): SwimNode[] {
    return [...this.cluster.nodes.values()].filter((node) => !this.#over.has(node))
  }

  act(): void {
    const living = this.living()
    const node = living[randomBelow(this.#random, living.length)]
    const other = living[randomBelow(this.#random, living.length)]
    if (node === undefined || other === undefined) return
    switch (randomBelow(this.#random, 9)) {
      case 0:
        this.#end(node)
        break
      case 1:
        node.clock.pause()
        this.cluster.clock.after(randomBelow(this.#random, 6_000), () => node.clock.resume())
        break
      case 2:
        this.cluster.network.cut(node.host.name, other.host.name)
        break
      case 3:
        this.cluster.split([node], living)
        break
      case 4:
        this.cluster.network.joinAll()
        break
      case 5:
        node.clock.run(() => node.swim.leave(1_000, () => this.#end(node)))
        break
      case 6:
        node.clock.run(() => node.swim.updateMeta({ tableVersion: randomBelow(this.#random, 1_000), zone: 'moved' }))
        break
      case 7:
        // Kubernetes deleted a pod, and one member learns of it.
        node.clock.run(() => node.swim.confirmGone(other.name, other.swim.self().meta.uid))
        break
      case 8:
        node.clock.run(() => node.swim.hintUnreachable(other.name))
        break
    }
  }

  /** Restarts ended members like an orchestrator, sometimes with an earlier clock. */
  tend(): void {
    for (const node of this.living()) if (node.events.some((line) => line.endsWith('replaced'))) this.#end(node)
    for (const name of NAMES) {
      const node = this.cluster.nodes.get(name)
      if (node !== undefined && this.#over.has(node)) this.#start(name)
    }
  }

  #end(node: SwimNode): void {
    this.#over.add(node)
    if (this.cluster.nodes.get(node.name) === node) this.cluster.kill(node)
  }

  #start(name: string): void {
    const generation =
      100_000 + Math.floor(this.cluster.clock.now()) - randomBelow(this.#random, 2) * randomBelow(this.#random, 30_000)
    this.processes.push(this.cluster.start(name, { generation, uid: `${name}-${this.processes.length}`, seeds: NAMES }))
  }
}

/** A member must never learn of an earlier generation of a name after a later one. */
function assertForward(node: SwimNode, seed: number): void {
  const latest = new Map<string, number>()
  for (const line of node.events) {
    const found = / (a-\d)\/(\d+) (\w+) -> \w+$/.exec(line)
    if (found === null) continue
    const [, name, digits] = found as unknown as [string, string, string]
    const generation = Number(digits)
    assert.ok(generation >= (latest.get(name) ?? 0), `seed ${seed}: ${node.name} heard ${line}`)
    latest.set(name, generation)
  }
}

test(`after random faults for ${CHAOS_MS / 1_000} s, all members agree within ${PEACE_MS / 1_000} s, for ${SEEDS} seeds`, () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const chaos = new Chaos(seed)
    const { clock, network } = chaos.cluster
    for (let ms = 0; ms < CHAOS_MS; ms += 500) {
      clock.advance(500)
      chaos.act()
      if (ms % 2_000 === 0) chaos.tend()
    }
    // Ends current pauses and planned stops.
    clock.advance(7_000)
    network.joinAll()
    network.options = { ...network.options, loss: 0, duplication: 0 }
    clock.runUntilTrue(
      () => {
        chaos.tend()
        return chaos.living().length === NAMES.length && chaos.cluster.agree(chaos.living())
      },
      PEACE_MS,
      `seed ${seed}: all agree`,
      500,
    )
    // The agreement must last.
    const settled = chaos.processes.length
    clock.advance(15_000)
    chaos.tend()
    assert.is(chaos.processes.length, settled, `seed ${seed}: no process had to end`)
    assert.ok(chaos.cluster.agree(chaos.living()), `seed ${seed}: it lasts`)
    for (const node of chaos.processes) assertForward(node, seed)
  }
})

test.run()
