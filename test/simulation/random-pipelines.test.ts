/** A cluster must answer the pipelines of one client exactly as a single member does. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import type { Instance } from '../support/cluster.ts'
import { localCache } from '../support/local-cache.ts'
import { PipelineScene } from '../support/pipeline-scene.ts'
import { respClient } from '../support/resp-server.ts'
import { rounds } from '../support/rounds.ts'
import { SimulatedConnection } from '../support/simulated-connection.ts'

const test = suite('simulation: random pipelines')

const SWAP = "EVAL return(redis.call('GETSET',KEYS[1],ARGV[1])) 1"

/** Commands whose replies depend on the order, on six strings and six lists in three slots. */
function randomUse(random: Random): string[] {
  const tag = (): string => `{${randomBelow(random, 3)}}`
  const key = (slot = tag()): string => `${slot}s${randomBelow(random, 2)}`
  const list = (slot = tag()): string => `${slot}l${randomBelow(random, 2)}`
  // The long values fill batches, do not fit into one, and need memory for their replies.
  const value = `${randomBelow(random, 1e6)}`.padEnd([15_000, 40_000, 70_000][randomBelow(random, 30)] ?? 0, '.')
  const slot = tag()
  const uses = [
    [`GET ${key()}`],
    [`SET ${key()} ${value} GET`],
    [`INCR ${key()}`],
    [`MGET ${key()} ${key()} ${key()}`],
    [`MSET ${key()} ${value} ${key()} ${value}1`],
    [`DEL ${key()} ${list()}`],
    [`${SWAP} ${key()} ${value}`],
    [`LPUSH ${list()} ${value}`],
    [`LMOVE ${list(slot)} ${list(slot)} LEFT RIGHT`],
    [`COPY ${key(slot)} ${key(slot)} REPLACE`],
    ['MULTI', `GETSET ${key()} ${value}`, `MGET ${key()} ${key()}`, 'PING', 'EXEC'],
    ['MULTI', `${SWAP} ${key(slot)} ${value}`, `RPOP ${list(slot)}`, 'EXEC'],
    [`PUBLISH channel ${value}`, `ECHO ${value}`, 'SET a b nonsense'],
  ]
  const barriers = [
    [`RENAME ${key()} ${key()}`],
    [`MSETNX ${key()} ${value} ${key()} 1`],
    [`LMOVE ${list()} ${list()} LEFT RIGHT`],
    [`EVAL return(redis.call('MGET',KEYS[1],KEYS[2])) 2 ${key()} ${key()}`],
    [`EVALSHA ${'0'.repeat(40)} 1 ${key()}`],
  ]
  const choice = random.next() < 0.03 ? barriers : uses
  return choice[randomBelow(random, choice.length)] as string[]
}

for (const profile of ['cache', 'read-heavy', 'store'] as const) {
  test(`${profile}: random pipelines get the replies of one member, while slots move and memory is short`, () => {
    for (let seed = 1; seed <= rounds(1, 5); seed++) {
      const scene = new PipelineScene(profile, seed)
      const { run } = scene
      const random = new SeededRandom(seed)
      const { clock } = run
      const model = new SimulatedConnection(respClient({ cache: localCache({ clock }).cache, clock }).commands)
      const [stopping, other] = scene.membersFor('{0}')
      let isStopped = false
      // A replica may lack a write through another member, so the client stays at its member.
      const via = profile === 'read-heavy' ? [other] : scene.membersFor('{0}')
      for (let round = 0; !isStopped; round++) {
        if (round === 10) run.stop(stopping.name, () => (isStopped = true))
        const members = via.filter((one) => round < 15 || one !== stopping)
        const connection = scene.connect(
          members[round % members.length] as Instance,
          round % 5 === 0 ? 100_000 : 2 ** 26,
        )
        connection.commandsPerTurn = 1 + randomBelow(random, 50)
        const commands = Array.from({ length: 60 }, () => randomUse(random)).flat()
        const expected = scene.ask(model, commands)
        for (const [i, reply] of scene.ask(connection, commands).entries())
          assert.ok(
            reply === expected[i],
            `seed ${seed}, round ${round}: ${commands[i]?.slice(0, 80)} got ${reply.slice(0, 80)}`,
          )
        assert.equal([connection.account.reservedBytes, connection.account.rooms], [0, 0])
      }
      run.close()
    }
  })
}

test.run()
