import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { argumentsOf } from '../../src/commands/arguments.ts'
import { changesNothing, HyperLogLog, hashElements } from '../../src/model/hyperloglog.ts'

const test = suite('HyperLogLog')

function hashed(...numbers: readonly number[]): Buffer {
  return hashElements(argumentsOf(numbers.map((number) => Buffer.from(`e${number}`))), 0)
}

test('an addition is known to change nothing exactly if it raises no register of a valid value', () => {
  for (const count of [1, 1000, 20_000]) {
    const registers = new HyperLogLog()
    registers.add(hashed(...Array(count).keys()))
    const value = Buffer.from(registers.encode())
    for (let i = Math.max(0, count - 200); i < count + 200; i++) {
      registers.clear().merge(value)
      assert.is(changesNothing(value, hashed(0, i)), registers.add(hashed(0, i)).length === 0)
    }
    assert.not.ok(changesNothing(Buffer.concat([value, Buffer.of(0)]), hashed(0)))
  }
})

test.run()
