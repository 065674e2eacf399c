import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { argumentsOf } from '../../../src/commands/arguments.ts'
import { commandsOf } from '../../support/pipeline-scene.ts'
import { multi, TransactionScene } from '../../support/transaction-scene.ts'

const test = suite('MULTI queue')

test('a reading EXEC examines each command equally often, however long the queue is', () => {
  const scene = new TransactionScene('cache')
  const [via] = scene.members
  const get = commandsOf(via).table.find(argumentsOf([Buffer.from('GET')])) as object
  const fields = Object.getOwnPropertyDescriptors(get)
  let reads = 0
  for (const [name, value] of Object.entries(get)) {
    const read = (): unknown => {
      reads++
      return value
    }
    Object.defineProperty(get, name, { get: read })
  }
  const readsPerCommand = (count: number): number => {
    reads = 0
    const gets = Array.from({ length: count }, (_, i) => `GET key${i % 50}`)
    assert.ok(scene.last(via, ...multi(...gets)).startsWith(`*${count} $-1`))
    return reads / count
  }
  try {
    const [short, long] = [readsPerCommand(100), readsPerCommand(1000)]
    assert.ok(short > 0 && long < 1.2 * short, `${short} and ${long} reads for each command`)
  } finally {
    Object.defineProperties(get, fields)
  }
})

test.run()
