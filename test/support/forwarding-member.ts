/** Three real members, for comparisons with Redis through one that forwards. */
import { Processes } from './processes.ts'
import { RawClient } from './raw-resp.ts'

/** `kind` says whether the databases are `sharded` or `unsharded`. */
export function threeMembers(kind: string, flags: Readonly<Record<string, string>> = {}): Processes {
  if (kind !== 'sharded' && kind !== 'unsharded') throw new Error(`a cluster is sharded or unsharded, not ${kind}`)
  const names = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
  return new Processes(names, { ...flags, 'unsharded-databases': kind === 'sharded' ? 'none' : 'all' })
}

/** The port of a member that is not the primary of `{t}`, the hash tag in the tests of Redis. */
export async function forwardingPort(processes: Processes): Promise<number> {
  for (const { respPort, clusterPort } of processes.members.values()) {
    const client = await RawClient.connect({ host: '127.0.0.1', port: clusterPort })
    const reply = String(await client.ask('GET', '{t}'))
    client.close()
    if (reply.startsWith('-MOVED')) return respPort
  }
  throw new Error('no member forwards')
}
