/** The memory limit of loaded scripts, and the search for a script by its source. */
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

test('a source finds its own script among others of its length', () => {
  const scripts = new ScriptCache(localCache().cache, new FakeClock())
  const sources = ['return 1', 'return 2']
  for (const source of sources) scripts.keep(Buffer.from(source))
  for (const source of [...sources, ...sources]) assert.is(scripts.find(Buffer.from(source))?.body.toString(), source)
  assert.is(scripts.find(Buffer.from('return 3')), undefined)
})

for (const removal of ['a flush', 'its eviction']) {
  test(`a source no longer finds its script after ${removal}`, () => {
    const scripts = new ScriptCache(localCache().cache, new FakeClock())
    const body = Buffer.from('return 1')
    scripts.keep(body)
    assert.ok(scripts.find(body))
    if (removal === 'a flush') scripts.receive(Buffer.from('F'))
    else for (let i = 0; i < 20; i++) scripts.keep(Buffer.from(`return ${i}`.padEnd(1_000_000)))
    assert.is(scripts.find(body), undefined)
  })
}

test.run()
