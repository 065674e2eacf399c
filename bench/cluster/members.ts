/** The members of a benchmark: real processes in network namespaces. */
import { availableParallelism } from 'node:os'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { Network } from '../../test/support/namespaces.ts'
import { type Flags, NetworkedMembers, RESP_PORT } from '../../test/support/networked-members.ts'
import { RawClient } from '../../test/support/raw-resp.ts'
import { imageCommand } from '../image.ts'

export interface MembersPlan {
  readonly hosts: number
  readonly flags?: Flags
}

/** The benchmark itself is pinned to one core, which the members must not inherit. */
const ALL_CORES = `0-${availableParallelism() - 1}`

/** Starts the members, calls `measure` when all slots are in sync, and ends the members. */
export async function withMembers<T>(
  plan: MembersPlan,
  measure: (members: NetworkedMembers, network: Network) => Promise<T>,
): Promise<T> {
  const { hosts, flags = {} } = plan
  const program = await imageCommand()
  const network = new Network(hosts)
  const members = new NetworkedMembers(network, {
    seeds: hosts,
    program,
    flags: { 'max-memory-bytes': '2GiB', ...flags },
    wrap: () => ['taskset', '--cpu-list', ALL_CORES],
  })
  try {
    await members.startAll()
    return await measure(members, network)
  } catch (error) {
    throw new Error(`${(error as Error).message}; last output of the members:\n${members.lastWords(20)}`, {
      cause: error,
    })
  } finally {
    await members.close()
    network.close()
  }
}

export function lineTo(members: NetworkedMembers, host: number): Promise<RawClient> {
  return RawClient.connect({ host: members.network.address(host), port: RESP_PORT })
}

/** Returns the primary of each slot as the member `through` sees it, or -1. */
async function owners(members: NetworkedMembers, through: number): Promise<Int16Array> {
  const result = new Int16Array(SLOT_COUNT).fill(-1)
  const { members: reported } = await members.report(through, true)
  for (const { name, ranges = [] } of reported) {
    const host = Number(name.slice(name.lastIndexOf('-') + 1))
    for (const [from, to] of ranges) result.fill(host, from, to + 1)
  }
  return result
}

/** Returns `count` keys of slots that `host` owns. */
export async function keysOf(
  members: NetworkedMembers,
  host: number,
  through: number,
  count: number,
  prefix: string,
): Promise<string[]> {
  const served = await owners(members, through)
  if (!served.includes(host)) throw new Error(`${members.name(host)} serves no slot`)
  const keys: string[] = []
  for (let i = 0; keys.length < count; i++) {
    const key = `${prefix}${i}`
    if (served[slotOf(Buffer.from(key))] === host) keys.push(key)
  }
  return keys
}

/** Returns the number of slots that a member owns, as the member `through` sees it. */
export async function slotsOf(members: NetworkedMembers, host: number, through: number): Promise<number> {
  const { members: reported } = await members.report(through)
  return reported.find(({ name }) => name === members.name(host))?.slots ?? 0
}
