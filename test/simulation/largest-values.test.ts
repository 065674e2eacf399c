/** A new replica gets values of which two do not fit into its backlog. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Op } from '../../src/cache/operation.ts'
import { ListCommand, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { Entry } from '../../src/model/entry.ts'
import { cluster, type Instance } from '../support/cluster.ts'
import { operationOf } from '../support/operations.ts'

const test = suite('simulation: largest values')

const KEYS = ['{a}1', '{a}2']
const VALUE_BYTES = 35e6
const STEP_MS = 2
const PATIENCE_MS = 5000

function pushToAll({ clock, node }: Instance, bytes: number): void {
  const command = new ByteWriter().u8(ListCommand.PushRight)
  writeString(command, Buffer.alloc(bytes))
  for (const key of KEYS)
    clock.run(() => node.cache.execute(operationOf(Op.WriteCollection, key, command.view()), () => {}))
}

for (const isWritten of [false, true]) {
  test(`a restarted replica gets two of the largest lists${isWritten ? ' while they are written' : ''}`, () => {
    const limits = { maxKeyBytes: 100, maxValueBytes: 2 * VALUE_BYTES }
    const run = cluster({ nodes: 2, seed: 1, node: { maxMemoryBytes: 400e6, limits } })
    run.startAll()
    run.untilReady()
    const [primary, killed] = [...run.instances.values()] as [Instance, Instance]
    run.kill(killed.name)
    run.clock.advance(15_000)
    pushToAll(primary, VALUE_BYTES)
    run.clock.advance(1000)
    const { node } = run.start(killed.name)
    for (let ms = 0; !node.ready().ok; ms += STEP_MS) {
      assert.ok(ms < PATIENCE_MS, 'the replica does not become ready')
      if (isWritten) pushToAll(primary, 1)
      run.clock.advance(STEP_MS)
    }
    run.untilAgreed()
    const stored = new Entry()
    for (const key of KEYS)
      assert.ok(node.internals.store.peek(Buffer.from(key), 0, key.length, stored) && stored.bytes > VALUE_BYTES)
    run.close()
  })
}

test.run()
