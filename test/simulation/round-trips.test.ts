/** How often the callers who share a connection wait for other members. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PipelineScene } from '../support/pipeline-scene.ts'
import { CALLERS, COUNT, pipelineOf, USES } from '../support/pipeline-uses.ts'

const test = suite('simulation: round trips')

const ROUND_TRIP_MS = 50
/** The uses that write to several slots. Their callers share a few locks of 3 round trips each. */
const LOCKING = /^(MSET|SADD queues)/
const MOST_WITH_LOCKS = 12
const UNSHARDED_USES = [
  ['MULTI', 'SET a# 1', 'PUBLISH changes a#', 'EXEC'],
  ["EVAL return(redis.call('PUBLISH','c','m')) 0"],
]

for (const [profile, at, most] of [
  ['cache', 1, 3],
  ['read-heavy', 1, 3],
  ['store', 0, 2],
  ['store', 1, 5],
] as const) {
  test(`${profile}, ${at === 0 ? 'at the primary' : 'forwarded'}: ${CALLERS} callers need at most ${most} round trips`, () => {
    const scene = new PipelineScene(profile)
    const connection = scene.connect(scene.membersFor('n')[at])
    connection.commandsPerTurn = 20
    scene.setRoundTrip(ROUND_TRIP_MS)
    for (const use of [...Object.values(USES), ...(profile === 'store' ? UNSHARDED_USES : [])]) {
      const commands = pipelineOf(use)
      const startedMs = scene.run.clock.now()
      assert.equal(
        scene.ask(connection, commands).filter((reply) => reply.startsWith('-')),
        [],
      )
      const trips = Math.floor((scene.run.clock.now() - startedMs) / ROUND_TRIP_MS)
      const locks = profile !== 'store' && use.some((command) => LOCKING.test(command))
      // With so few slots, a write of the pipeline changes a slot of MGET, which is then repeated.
      const repeats = profile === 'cache' && use.length > 1 && use.some((command) => command.startsWith('MGET'))
      assert.ok(
        trips <= (locks ? MOST_WITH_LOCKS : most + (repeats ? 3 : 0)),
        `${trips} round trips for ${use.join(', ')}`,
      )
    }
    scene.run.close()
  })
}

test("a write that waits for a replica delays no other client's read", () => {
  const scene = new PipelineScene('store')
  const [, forwarder] = scene.membersFor('n')
  const writer = scene.connect(forwarder)
  scene.setRoundTrip(ROUND_TRIP_MS)
  writer.send([`${COUNT} n`, 'SET a 1'])
  scene.ask(scene.connect(forwarder), ['GET b', 'MGET b c'])
  assert.equal(writer.replies, [])
  scene.run.close()
})

test.run()
