/** Streams in a cluster: generated IDs, and readers that wait. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: streams')

let scene: SimulatedResp
test.before.each(() => {
  scene = new SimulatedResp({ nodes: 3, seed: 1 })
})
test.after.each(() => scene.close())

test('entries keep the IDs that their primary has generated, whichever member crashes', async () => {
  const say = await scene.connect('jackdaw-0')
  const keys = ['a', 'b', 'c', 'd', 'e', 'f']
  for (let i = 0; i < 60; i++) await say(`XADD ${keys[i % keys.length]} MAXLEN 8 * field ${'x'.repeat(200)}`)
  const read = `XREAD STREAMS ${keys.join(' ')} 0 0 0 0 0 0`
  const before = await say(read)
  assert.is(before.match(/ \d{13}-\d /g)?.length, 48)
  await scene.advance(1000)
  scene.run.kill('jackdaw-1')
  await scene.advance(5000)
  assert.is(await say(read), before)
})

test('each reader that waits gets the entries after its own ID, and `$` is the last one at its start', async () => {
  const say = await scene.connect('jackdaw-0')
  await say('XADD s 1 a old')
  const waiting: Promise<string>[] = []
  for (const id of ['2', '$', '1']) {
    waiting.push((await scene.connect('jackdaw-1'))(`XREAD BLOCK 0 STREAMS other s $ ${id}`))
    await scene.advance(500)
  }
  const entry = (id: number): string => `*1 *2 $1 s *1 *2 $3 ${id}-0 *2 $1 a $3 new`
  await say('XADD s 2 a new')
  assert.equal(await Promise.all(waiting.slice(1)), [entry(2), entry(2)])
  await say('XADD s 3 a new')
  assert.is(await waiting[0], entry(3))
})

test.run()
