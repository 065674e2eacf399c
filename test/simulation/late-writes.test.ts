/** A forwarded write that has waited for a stalled primary must not replace a newer one. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Command } from '../support/simulated-connection.ts'
import { multi, TransactionScene } from '../support/transaction-scene.ts'

const test = suite('simulation: late writes')

type Write = (key: string, other: string) => Command[]

const WRITES: Record<string, Write> = {
  SET: (key) => [`SET ${key} old`],
  'SET with ack=replica': (key) => ['CLIENT ACK replica', `SET ${key} old`],
  'a transaction': (key) => multi(`SET ${key} old`, `EXPIRE ${key} 100`),
  'a script': (key) => [['EVAL', "redis.call('SET', KEYS[1], 'old')", '1', key]],
  MSET: (key, other) => [`MSET ${key} old ${other} old`],
}

/** Sends a write through another member while the primary stalls. Returns the value in the end. */
function afterStall(commandsOf: Write, { isOvertaken = false, leaves = false }) {
  const scene = new TransactionScene('cache')
  const { clock, network } = scene.run
  const [via, , primary] = scene.members
  const [key, other] = [scene.keyAt(primary), scene.keyAt(via)]
  const [first, second] = [scene.connect(via), scene.connect(primary)]
  const commands = commandsOf(key, other)
  scene.last(via, `MSET ${key} before ${other} before`)
  clock.advance(10)
  // A member reads its sockets in any order after a stall. A slow link puts the old write last.
  const { options } = network
  scene.setRoundTrip(1200)
  first.send(commands)
  clock.advance(5)
  network.options = options
  clock.advance(300)
  if (leaves) {
    first.session.hasGivenUp = () => true
    first.close()
  }
  if (isOvertaken) second.send([`SET ${key} new`])
  clock.advance(3000)
  const value = scene.last(via, `GET ${key}`)
  scene.run.close()
  return value
}

for (const [name, commandsOf] of Object.entries(WRITES)) {
  test(`${name} is dropped if its client has left and the slot was written since`, () => {
    assert.is(afterStall(commandsOf, { isOvertaken: true, leaves: true }), '$3 new')
  })

  test(`${name} runs if its client waits, or if nothing has overtaken it`, () => {
    assert.is(afterStall(commandsOf, { isOvertaken: true, leaves: false }), '$3 old')
    assert.is(afterStall(commandsOf, { isOvertaken: false, leaves: true }), '$3 old')
  })
}

test('a late deletion in a cache still runs', () => {
  assert.is(
    afterStall((key) => [`DEL ${key}`], { isOvertaken: true, leaves: true }),
    '$-1',
  )
})

test.run()
