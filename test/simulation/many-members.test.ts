/** A cluster in which most members have no copy of a given slot. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LargeCluster, MAX_IDLE_MESSAGES } from '../support/large-cluster.ts'

const test = suite('simulation: many members')

const MEMBERS = 24

test('24 members start together, are quiet, and lose nothing in a failover and a rolling update', () => {
  const large = new LargeCluster(MEMBERS, 1)
  large.start()
  const messages = large.idle()
  assert.ok(messages <= MAX_IDLE_MESSAGES, `${messages} messages a second`)
  large.failOver()
  large.roll(4)
  large.run.close()
})

test('a new owner does not make every member acknowledge to every other one', () => {
  const large = new LargeCluster(MEMBERS, 2)
  let messages = 0
  large.run.network.tap = () => messages++
  large.start()
  const perPair = messages / MEMBERS / (MEMBERS - 1)
  assert.ok(perPair < 40, `${perPair} messages for each pair of members`)
  large.run.close()
})

test.run()
