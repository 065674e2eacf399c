/**
 * Route: finds the address of this machine that leads to the other members.
 *
 * Connecting a UDP socket sends nothing, but makes the kernel choose the source address for the
 * destination. For an address of this machine, that is the address itself.
 */
import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseAddress } from '../lib/address.ts'
import type { Options } from './option-table.ts'

/**
 * Time limit for all DNS lookups together, so that names that cannot be resolved do not block the
 * start.
 */
const LOOKUPS_MS = 3000
/** The destination port is arbitrary, because the route depends only on the address. */
const PORT = 9

/**
 * Returns the local addresses from which this machine reaches a host. The list is empty if there is
 * no route.
 */
type Sources = (host: string) => Promise<readonly string[]>

/**
 * Returns the local address, out of `addresses`, from which this machine has a route to the other
 * members, or `null` if there is none. The route to `dnsName` is tested if that is set, and
 * otherwise the routes to the seeds. The seed with this member's own name is tried first, because
 * the other members connect to that seed's address.
 */
export async function routedAddress(
  { name, seeds, dnsName }: Pick<Options, 'name' | 'seeds' | 'dnsName'>,
  addresses: readonly string[],
  sourcesFor: Sources = systemSources,
): Promise<string | null> {
  const ordered = [...seeds.filter((seed) => seed.name === name), ...seeds.filter((seed) => seed.name !== name)]
  const hosts = dnsName === null ? ordered.flatMap(({ address }) => parseAddress(address)?.host ?? []) : [dnsName]
  const timeout = sleep(LOOKUPS_MS, null, { ref: false })
  for (const host of hosts) {
    const sources = await Promise.race([sourcesFor(host), timeout])
    if (sources === null) break
    const source = sources.find((address) => addresses.includes(address))
    if (source !== undefined) return source
  }
  return null
}

async function systemSources(host: string): Promise<string[]> {
  const found = await lookup(host, { all: true, order: 'ipv4first' }).catch(() => [])
  const sources = await Promise.all(found.map(({ address }) => sourceFor(address)))
  return sources.filter((source) => source !== null)
}

async function sourceFor(address: string): Promise<string | null> {
  const socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4')
  try {
    socket.connect(PORT, address)
    await once(socket, 'connect')
    return socket.address().address
  } catch {
    return null
  } finally {
    socket.close()
  }
}
