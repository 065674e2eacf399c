/** The rounds of the work limit, on members whose primaries are slow or silent. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { commandsOf, memoryOf, PipelineScene } from '../support/pipeline-scene.ts'
import { SimulatedConnection } from '../support/simulated-connection.ts'

const test = suite('simulation: overload')

/** 50 clients of one member each write 300 keys, of all primaries. */
function flooded(seed: number, fault: (scene: PipelineScene, primary: string) => void) {
  const scene = new PipelineScene('cache', seed)
  const [primary, member] = scene.membersFor('far')
  const memory = memoryOf(member)
  const connect = (): SimulatedConnection => new SimulatedConnection(commandsOf(member), memory)
  fault(scene, primary.name)
  const writers = Array.from({ length: 50 }, connect)
  for (const writer of writers) writer.send([`MSET${Array.from({ length: 300 }, (_, i) => ` k${i} v`).join('')}`])
  const near = [...'abcdefghijklmnopqrstuvwxyz'].find((key) => scene.membersFor(key)[0] === member)
  const readMs = (keys: number): number => {
    const sinceMs = scene.run.clock.now()
    scene.ask(connect(), [`MGET${` ${near}`.repeat(keys)}`])
    return scene.run.clock.now() - sinceMs
  }
  return { run: scene.run, work: memory.work, writers, readMs }
}

for (const seed of [1, 2]) {
  test(`seed ${seed}: a member forwards no more than a slow primary answers, and small reads pass`, () => {
    const { run, work, writers, readMs } = flooded(seed, (scene) => scene.setRoundTrip(40))
    run.clock.advance(30)
    assert.ok(work.heldKeys < 10_000, `${work.heldKeys} keys in progress`)
    assert.ok(readMs(3) <= 1)
    run.runUntil(() => writers.every(({ replies }) => replies[0] === '+OK'), 10_000, 'the writes')
    run.close()
  })

  test(`seed ${seed}: writes that wait for a silent primary pile up slowly, and delay no smaller read`, () => {
    const { run, work, readMs } = flooded(seed, (scene, primary) => scene.run.instance(primary).clock.pause())
    run.clock.advance(200)
    assert.equal([work.heldKeys, readMs(250) <= 1], [3300, true])
    run.close()
  })
}

test.run()
