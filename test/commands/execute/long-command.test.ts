import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PART_KEYS } from '../../../src/commands/execute/long-command.ts'
import { SimulatedResp } from '../../support/simulated-resp.ts'

const test = suite('long commands')

for (const nodes of [1, 3]) {
  test(`commands with more keys than a part reply as short ones do, members: ${nodes}`, async () => {
    // Without parts, these limits would allow 2,000 keys.
    const members = new SimulatedResp({ nodes, seed: 1 }, { maxRequestBytes: 400_000 })
    try {
      const say = await members.connect(members.names[0] as string)
      // Half of the keys are in one slot.
      const keys = Array.from({ length: 2 * PART_KEYS + 10 }, (_, i) => (i % 2 === 0 ? `{a}${i}` : `k${i}`))
      const pairs = keys.flatMap((key, i) => [key, String(i % 10)])
      assert.match(await say('MSET', ...pairs, 'odd'), 'wrong number of arguments')
      assert.match(await say('MSET', ...pairs, 'k'.repeat(2000), 'v'), 'a key has 2000 bytes')
      assert.is(await say('EXISTS', ...keys), ':0')
      assert.is(await say('MSET', ...pairs), '+OK')
      const values = keys.map((_, i) => `$1 ${i % 10}`).join(' ')
      assert.ok((await say('MGET', ...keys, 'missing')) === `*${keys.length + 1} ${values} $-1`)
      assert.is(await say('DEL', ...keys, 'k1'), `:${keys.length}`)
      assert.is(await say('DBSIZE'), ':0')
      for (const key of keys.slice(1, 4)) await say('PFADD', key, key)
      assert.is(await say('PFCOUNT', ...keys.slice(0, 720)), ':3')
    } finally {
      await members.close()
    }
  })
}

test.run()
