/**
 * TCP delivers what a closed socket had not sent, as soon as a broken link works again. The network
 * of the simulation does not, so this needs real processes. Requires root.
 */
import { execFileSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { keysOf, lineTo, withMembers } from '../../bench/cluster/members.ts'
import { whyNoNetwork } from '../support/namespaces.ts'
import { skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(whyNoNetwork(), suite('late messages'))

/** A packet to the closed socket may happen to reset it first. */
const ROUNDS = 3

test('a forwarded write that was repeated around a broken link does not arrive a second time', () =>
  withMembers({ hosts: 3, flags: { 'forward-timeout-ms': 20_000 } }, async (members, network) => {
    const [key = ''] = await keysOf(members, 0, 0, 1, 'late-')
    const line = await lineTo(members, 2)
    const hasClosedSockets = (): boolean => {
      const [command = '', ...words] = [...network.on(2), 'ss', '--tcp', '--no-header', 'state', 'fin-wait-1']
      return execFileSync(command, words).length > 0
    }
    try {
      for (let round = 0; round < ROUNDS; round++) {
        network.deafen(0, [2])
        for (const value of ['old', 'new']) assert.is(String(await line.ask('SET', key, value)), '+OK\r\n')
        network.undeafen(0)
        await until(() => !hasClosedSockets(), 'closed sockets to send their last bytes')
        await members.settled()
        const found = String(await line.ask('GET', key))
        assert.is(found, '$3\r\nnew\r\n', `found ${JSON.stringify(found)}`)
      }
    } finally {
      line.close()
    }
  }))

test.run()
