/** A simulated cluster of a profile, for Redis clients without sockets. */
import { AckMode } from '../../src/cache/operation.ts'
import type { CommandContext } from '../../src/commands/command-context.ts'
import type { ClientMemory } from '../../src/connections/client-memory.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { slotOf } from '../../src/model/slot.ts'
import { clientMemory } from './client-memory.ts'
import { type Cluster, cluster, type Instance } from './cluster.ts'
import { respClient } from './resp-server.ts'
import { type Command, SimulatedConnection } from './simulated-connection.ts'

const PROFILES = {
  cache: { replicas: 1, node: { unshardedDatabases: 0 } },
  'read-heavy': { replicas: 2, node: { unshardedDatabases: 0, maxStaleMs: 1000 } },
  store: { replicas: 2, node: { unshardedDatabases: 1, ack: AckMode.Replica, partition: 'refuse' } },
} as const
export type Profile = keyof typeof PROFILES

const contexts = new WeakMap<Instance, CommandContext>()

/** Lets a member execute Redis commands, also those that others forward to it. */
export function commandsOf(instance: Instance): CommandContext {
  const { node, clock } = instance
  return contexts.getOrInsertComputed(
    instance,
    () => respClient({ cache: node.cache, clock, random: new SeededRandom(1) }).commands,
  )
}

export function memoryOf({ node, clock }: Instance, totalBytes: number = 2 ** 26): ClientMemory {
  return clientMemory({ totalBytes, hasCaughtUp: (sinceMs) => node.cache.hasCaughtUp(sinceMs) }, clock)
}

export class PipelineScene {
  readonly run: Cluster

  constructor(profile: Profile, seed: number = 1, node = {}) {
    this.run = cluster({ nodes: 3, seed, ...PROFILES[profile], node: { ...PROFILES[profile].node, ...node } })
    this.run.watcher = { started: commandsOf, ended: () => {} }
    this.run.startAll()
    this.run.untilReady()
    this.run.untilAgreed()
    this.run.clock.advance(10_000)
  }

  /** Returns the primary of a key, and then the other members. */
  membersFor(key: string): [Instance, Instance, Instance] {
    const rank = ({ node }: Instance): number => Number(!node.isPrimary(slotOf(Buffer.from(key))))
    return [...this.run.instances.values()].sort((a, b) => rank(a) - rank(b)) as [Instance, Instance, Instance]
  }

  /** `totalBytes` is the memory for clients. */
  connect(instance: Instance, totalBytes: number = 2 ** 26): SimulatedConnection {
    return new SimulatedConnection(commandsOf(instance), memoryOf(instance, totalBytes))
  }

  /** Sends the commands at once, and returns their replies. */
  ask(connection: SimulatedConnection, commands: readonly Command[]): string[] {
    connection.send(commands)
    this.run.runUntil(() => connection.replies.length >= commands.length, 60_000, 'the replies', 1)
    return connection.replies.splice(0)
  }

  setRoundTrip(ms: number): void {
    const { network } = this.run
    network.options = { ...network.options, minDelayMs: ms / 2, maxDelayMs: ms / 2 }
  }
}
