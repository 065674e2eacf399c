/** The memory limit of loaded scripts. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ScriptCache } from '../../../src/commands/scripts/script-cache.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { localCache } from '../../support/local-cache.ts'

const test = suite('script cache')

test('loaded scripts fill most of the given memory, and can then still be loaded again', () => {
  const scripts = new ScriptCache(localCache().cache, new FakeClock(), 24_000_000)
  const body = (i: number): Buffer => Buffer.from(`return ${i}`.padEnd(1_000_000))
  for (let i = 0; scripts.hasSpace(body(i)); i++) scripts.receive(Buffer.concat([Buffer.from('L'), body(i)]))
  assert.is(scripts.count, 20)
  assert.ok(scripts.hasSpace(body(0)))
})

test.run()
