/**
 * Three real processes on separate hosts with firewalls that allow gossip and block streams.
 * Requires root, otherwise the tests are skipped.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Network, whyNoNetwork } from '../support/namespaces.ts'
import { NetworkedMembers } from '../support/networked-members.ts'
import { skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(whyNoNetwork(), suite('firewalls'))

const PEER_PORT = 7947
const HOSTS = [0, 1, 2]

test('members with blocked streams do not start as three caches, and report the blocked ports', async () => {
  const network = new Network(HOSTS.length)
  const members = new NetworkedMembers(network, { seeds: HOSTS.length })
  const readiness = async (host: number): Promise<string> => {
    const response = await fetch(`http://${network.address(host)}:8080/ready`, { signal: AbortSignal.timeout(5000) })
    return `${response.status} ${await response.text()}`
  }
  try {
    for (const host of HOSTS) network.block(host, PEER_PORT)
    for (const host of HOSTS) members.start(host)
    for (const host of HOSTS) {
      const others = HOSTS.filter((other) => other !== host).map((other) => `${network.address(other)}:${PEER_PORT}`)
      const names = async (): Promise<boolean> => {
        const said = await readiness(host)
        return said.startsWith('503') && others.every((address) => said.includes(address))
      }
      await until(names, `${host} to name the ports`)
      const isLogged = (address: string): boolean =>
        members.said('peer port does not answer').some((line) => line.includes(address))
      await until(() => others.every(isLogged), 'the log to name the ports')
      assert.is(await members.metric(host, 'jackdaw_members_unreached'), 2)
    }
    for (const host of HOSTS) assert.is(await members.metric(host, 'jackdaw_slots{role="primary"}'), 0)
    for (const host of HOSTS) network.undeafen(host)
    await members.settled()
    for (const host of HOSTS) assert.match(await readiness(host), /^200/)
  } finally {
    await members.close()
    network.close()
  }
})

test.run()
