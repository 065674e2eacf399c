/** Streams in a cluster: generated IDs, readers that wait, and consumer groups. */
import '../support/few-slots.ts'
import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { slotOf } from '../../src/model/slot.ts'
import { type Say, SimulatedResp } from '../support/simulated-resp.ts'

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

function primaryOf(key: string): string {
  const slot = slotOf(Buffer.from(key))
  return scene.names.find((name) => scene.run.instance(name).node.isPrimary(slot)) as string
}

async function besidePrimary(key: string): Promise<Say> {
  return scene.connect(scene.names.find((name) => name !== primaryOf(key)) as string)
}

test('a replica has the groups of its primary, with the same times and numbers of deliveries', async () => {
  const say = await besidePrimary('s')
  assert.match(await say('XPENDING s g'), '-NOGROUP')
  await say('XGROUP CREATE s g 0 MKSTREAM')
  for (let i = 1; i <= 20; i++) await say(`XADD s ${i} field ${'x'.repeat(100)}`)
  for (const command of [
    'XREADGROUP GROUP g a COUNT 12 STREAMS s >',
    'XACK s g 1 2',
    'XREADGROUP GROUP g a COUNT 2 STREAMS s 0',
    'XCLAIM s g b 500 5 6',
    'XGROUP CREATECONSUMER s g d',
    'XAUTOCLAIM s g c 1000 - COUNT 3',
  ]) {
    assert.not.match(await say(command), /^-/)
    await scene.advance(300)
  }
  const before = await say('XINFO STREAM s FULL')
  assert.match(before, 'pel-count :10')
  scene.run.kill(primaryOf('s'))
  await scene.advance(5000)
  assert.is(await say('XINFO STREAM s FULL'), before)
})

test('a read of large streams in several slots delivers each entry once', async () => {
  const say = await scene.connect('jackdaw-0')
  const keys = ['a', 'b', 'c', 'd']
  for (const key of keys) {
    for (let i = 1; i <= 3; i++) await say(`XADD ${key} ${i} field ${'x'.repeat(3000)}`)
    await say(`XGROUP CREATE ${key} g 0`)
  }
  for (const id of ['1-0', '2-0']) {
    const reply = await say(`XREADGROUP GROUP g c COUNT 1 STREAMS ${keys.join(' ')} > > > >`)
    assert.equal(reply.match(/\d-0/g), [id, id, id, id])
  }
  for (const key of keys) assert.match(await say(`XPENDING ${key} g - + 9`), /^\*2 .* :1 .* :1$/)
})

test('a read that names a stream twice, beside one of another slot, gets its entries in order', async () => {
  const say = await scene.connect('jackdaw-0')
  for (const key of ['a', 'b', 'c']) {
    for (const id of [1, 2]) await say(`XADD twice-${key} ${id} field value`)
    await say(`XGROUP CREATE twice-${key} g 0`)
  }
  const reply = await say(`XREADGROUP GROUP g c COUNT 1 STREAMS ${'twice-a twice-b twice-c '.repeat(2)}> > > > > >`)
  assert.is(reply.match(/\d(?=-0)/g)?.join(''), '111222')
})

test('an entry wakes one waiting consumer of each group, and waiting writes nothing', async () => {
  const say = await scene.connect('jackdaw-0')
  for (const group of ['g', 'h']) await say(`XGROUP CREATE s ${group} 0 MKSTREAM`)
  const waiting: Promise<string>[] = []
  for (const consumer of ['g first', 'g second', 'h other']) {
    waiting.push((await besidePrimary('s'))(`XREADGROUP GROUP ${consumer} BLOCK 0 STREAMS s >`))
    await scene.advance(500)
  }
  await scene.advance(1000)
  const before = await say('XINFO STREAM s FULL')
  assert.match(before, /first.*second.*other/)
  await scene.advance(1000)
  assert.is(await say('XINFO STREAM s FULL'), before)
  await say('XADD s 1 a b')
  for (const i of [0, 2]) assert.match(String(await waiting[i]), '1-0')
  await say('DEL s')
  assert.match(String(await waiting[1]), /^-NOGROUP/)
})

/** Sends commands through any member, and connects again after an error. */
function reconnecting(first: number): Say {
  let say: Say | null = null
  let next = first
  return async (command) => {
    try {
      if (say === null) {
        say = await scene.connect(scene.names[next++ % scene.names.length] as string)
        await say('CLIENT ACK REPLICA')
      }
      return await say(command)
    } catch {
      say = null
      await setImmediate()
      return '-closed'
    }
  }
}

for (const fault of ['a rolling restart', 'a crash'] as const) {
  test(`three consumers process every confirmed entry through ${fault}`, async () => {
    const producer = reconnecting(0)
    const consumers = [0, 1, 2].map(reconnecting)
    const confirmed: string[] = []
    const processed = new Set<string>()
    let sent = 0
    const consume = async (): Promise<void> => {
      for (const [i, say] of consumers.entries()) {
        const read = await say(`XREADGROUP GROUP g c${i} COUNT 1 STREAMS s >`)
        const claimed = await say(`XAUTOCLAIM s g c${i} 2000 -`)
        for (const [, id, job] of `${read} ${claimed}`.matchAll(/(\d{13}-\d+) \*2 \$3 job \$\d+ (\d+)/g)) {
          // Some entries are left pending, as by a consumer that dies.
          if (read.includes(id as string) && Number(job) % 7 === 0) continue
          processed.add(job as string)
          await say(`XACK s g ${id}`)
        }
      }
    }
    const step = async (): Promise<void> => {
      const job = String(sent++)
      if (!(await producer(`XADD s * job ${job}`)).startsWith('-')) confirmed.push(job)
      await consume()
    }
    await producer('XGROUP CREATE s g 0 MKSTREAM')
    for (let i = 0; i < 30; i++) await step()
    if (fault === 'a crash') scene.run.kill(primaryOf('s'))
    else await scene.roll(step)
    for (let i = 0; i < 30; i++) await step()
    for (let i = 0; i < 3; i++) await scene.advance(2500).then(consume)
    assert.ok(confirmed.length > 50)
    assert.equal(
      confirmed.filter((job) => !processed.has(job)),
      [],
    )
    assert.match(await producer('XINFO GROUPS s'), /pending :0 .* lag :0/)
  })
}

test.run()
