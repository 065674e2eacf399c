import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SlotChains } from '../../../src/commands/execute/slot-chains.ts'

const test = suite('commands/execute/slot-chains')

interface Item {
  readonly slot: number
  next: Item | undefined
}

test('removing an item keeps the others of its bucket', () => {
  const slots = [1, 1025, 2049]
  for (const removed of slots) {
    const chains = new SlotChains<Item>()
    for (const slot of slots) chains.add({ slot, next: undefined })
    chains.delete(chains.get(removed) as Item)
    for (const slot of slots) assert.is(chains.get(slot)?.slot, slot === removed ? undefined : slot)
    assert.is(chains.size, 2)
  }
})

test.run()
