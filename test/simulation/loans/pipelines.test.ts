/** Pipelines that mix local, borrowed and forwarded keys, through a real RESP connection. */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_HELD_MS } from '../../../src/cache/options.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { pick } from '../../support/pick.ts'
import { encodeCommand } from '../../support/raw-resp.ts'
import { keysOf, partOf, tagWhere } from '../../support/scene.ts'
import { SimulatedFrontEnds } from '../../support/simulated-front-ends.ts'
import type { Command, Reply } from '../several-keys/server-model.ts'
import { Connection } from '../several-keys/service.ts'
import { LoanScene, statsOf } from './scene.ts'

const test = suite('simulation: pipelines with loans')

function connect({ borrower, clock }: LoanScene): Connection {
  return new Connection(
    borrower.name,
    new SimulatedFrontEnds(borrower, clock, new SeededRandom(1), SILENT).connect('resp'),
  )
}

test('random pipelines get the replies of one server, and each read counts once', () => {
  const [scene, random] = [new LoanScene(), new SeededRandom(1)]
  const [connection, keys, values] = [connect(scene), keysOf('k', 40), new Map<string, string>()]
  let reads = 0
  for (let round = 0; round < 400; round++) {
    const expected: Reply[] = []
    const commands = Array.from({ length: 40 }, (): Command => {
      const [key, value] = [pick(random, keys), `${round}`.repeat(pick(random, [1, 100, 3000]))]
      const writes = random.next() < (round < 5 ? 0.5 : 0.01)
      expected.push(writes ? 'OK' : (values.get(key) ?? null))
      if (writes) values.set(key, value)
      else reads++
      return writes ? ['SET', key, value] : ['GET', key]
    })
    let replies: readonly Reply[] | null = null
    connection.pipeline(commands, (all) => (replies = all))
    scene.runUntil(() => replies !== null, 1000, 'the replies', 1)
    assert.equal(replies, expected, `round ${round}`)
    scene.clock.advance(20)
  }
  const { getsTotal, borrowedReadsTotal } = statsOf(scene.borrower)
  assert.is(getsTotal, reads)
  assert.ok(borrowedReadsTotal > reads / 10, `${borrowedReadsTotal} of ${reads}`)
})

test('the first replies leave with that of a forwarded read, or soon without it', () => {
  const scene = new LoanScene()
  const { socket } = connect(scene)
  const near = tagWhere((tag) => partOf(scene.borrower, tag) === 'primary')
  const pieces: string[] = []
  socket.onData = (bytes) => pieces.push(String(bytes))
  const send = (): void => {
    socket.write(Buffer.concat([near, scene.tag, near].map((key) => encodeCommand(['GET', key]))))
    scene.clock.advance(MAX_HELD_MS + 1)
  }
  send()
  scene.primary.clock.pause()
  send()
  assert.equal(pieces, ['$-1\r\n'.repeat(3), '$-1\r\n'])
})

test.run()
