/**
 * A cluster in one process: real nodes on virtual time, a seeded network and a simulated
 * Kubernetes. `cluster({ nodes: 5, seed })` starts it, and the same seed repeats the run. Clients
 * are functions of the test that call the cache of a node.
 */

import { AckMode } from '../../src/cache/operation.ts'
import { type Logger, SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { type KeyRing, SignedExchanges, SignedPackets, Swim } from '../../src/membership/index.ts'
import type { CacheError } from '../../src/model/errors.ts'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { Node, type NodeOptions } from '../../src/node/node.ts'
import { FakeClock, HostClock } from './fake-clock.ts'
import { MemoryNetwork, type NetworkOptions } from './memory-network.ts'
import { getOf, setOf } from './operations.ts'
import { Platform } from './platform.ts'

export interface ClusterOptions {
  readonly nodes: number
  readonly seed: number
  /** Number of replicas. Default 1. */
  readonly replicas?: number
  /** Zones by ordinal. Default: none. */
  readonly zones?: readonly string[]
  readonly network?: Partial<NetworkOptions>
  readonly node?: Partial<NodeOptions>
  /** Prints the logs of the nodes with virtual time, to analyse a failing seed. */
  readonly verbose?: boolean
  /** Receives the logs of all nodes, unless they are printed. */
  readonly logger?: Logger
  /** The code of a member, if it runs another version. */
  readonly codeOf?: (name: string) => NodeCode | undefined
  /** The member keys of a process that starts. Default: gossip is not signed. */
  readonly keysOf?: (name: string) => KeyRing
  /** The databases that a starting member says are not sharded. Keys follow `node`. */
  readonly gossipedDatabasesOf?: (name: string) => number
}

/** The parts of a member that depend on its version. */
export interface NodeCode {
  readonly Node: typeof Node
  readonly Swim: typeof Swim
}

const GOSSIP_PORT = 7946
const PEER_PORT = 7947
/**
 * After a transfer of all slots, the listeners stay open until the endpoints are updated, and close
 * after the last responses.
 */
const DRAIN_MS = 3000
const LAST_REQUESTS_MS = 500
export const STOP_TIMEOUT_MS = 35_000
const PROBE_MS = 2000
/** Kubernetes takes this long to mark the pods of a lost node as not ready. */
export const NODE_GRACE_MS = 50_000

export interface StartOptions {
  /** Default: the same for all members. */
  readonly replicas?: number
  /** Default: the same for all members. */
  readonly maxMemoryBytes?: number
  readonly evictableDatabases?: number
  /**
   * How far the wall clock of the machine is ahead. Default: the same as for the last process with
   * this name.
   */
  readonly wallOffsetMs?: number
  /** Restarts a container in its pod: address and UID stay the same. */
  readonly inPlaceOf?: Instance
  /** The UID of the pod, if it was pending before. */
  readonly uid?: string
  /** The host that the member gives as its own. Discovery still has the right one. */
  readonly advertised?: string
}

/** One process of a member. */
export interface Instance {
  readonly name: string
  readonly host: string
  readonly uid: string
  readonly clock: HostClock
  readonly node: Node
  readonly partition: NodeOptions['partition']
  /** Whether its listeners are open. */
  accepting: boolean
  /** Set if the process has ended together with its kernel. */
  hasLostNode?: boolean
}

/** Learns of every process before it runs, and after it has ended. */
interface Watcher {
  started(instance: Instance): void
  /** The node has stopped in order. Its process ends when `done` is called. */
  closing?(instance: Instance, done: () => void): void
  ended(instance: Instance): void
  /** By the name of their pod. */
  readonly volumes?: ReadonlyMap<string, unknown>
}

export class Cluster {
  readonly clock = new FakeClock()
  readonly random: SeededRandom
  readonly network: MemoryNetwork
  readonly platform: Platform
  /** The current process of each name. */
  readonly instances = new Map<string, Instance>()
  readonly #options: ClusterOptions
  readonly #wallOffsetsMs = new Map<string, number>()
  /** Processes with a planned stop, and the callbacks for their end. */
  readonly #stops = new Map<Instance, () => void>()
  /** When the node of a pod was lost, by the name of the pod. */
  readonly #lostMs = new Map<string, number>()
  watcher: Watcher | null = null
  /** Called when a process has exited because it has heard of a newer one with its name. */
  onExit: ((instance: Instance) => void) | null = null
  #hosts = 0

  constructor(options: ClusterOptions) {
    this.#options = options
    this.random = new SeededRandom(options.seed)
    this.network = new MemoryNetwork(this.clock, new SeededRandom(options.seed ^ 0x5eed), options.network)
    this.platform = new Platform(options.nodes, () => [...(this.watcher?.volumes?.keys() ?? [])])
    this.#probe()
  }

  #probe(): void {
    this.platform.probe((name) => {
      const instance = this.instances.get(name)
      if (instance !== undefined) return !instance.clock.paused && instance.node.ready().ok
      return this.clock.now() - (this.#lostMs.get(name) ?? -NODE_GRACE_MS) < NODE_GRACE_MS ? undefined : false
    })
    this.clock.after(PROBE_MS, () => this.#probe())
  }

  startAll(): void {
    for (let ordinal = 0; ordinal < this.#options.nodes; ordinal++) this.start(this.platform.nameOf(ordinal))
  }

  /**
   * Starts a new pod with a new address and UID and an empty store. Later processes with this name
   * run on the same machine, whose wall clock is `wallOffsetMs` ahead.
   */
  start(
    name: string,
    {
      wallOffsetMs = this.#wallOffsetsMs.get(name) ?? 0,
      maxMemoryBytes,
      evictableDatabases,
      replicas,
      inPlaceOf,
      uid: pendingUid,
      advertised,
    }: StartOptions = {},
  ): Instance {
    const number = ++this.#hosts
    const host = inPlaceOf?.host ?? `10.0.${number >> 8}.${number & 255}`
    const uid = inPlaceOf?.uid ?? pendingUid ?? `uid-${number}`
    const code = this.#options.codeOf?.(name) ?? { Node, Swim }
    const clock = new HostClock(this.clock, number * 100_037)
    // Before the node is created, because it reads the clock.
    clock.wallOffsetMs = wallOffsetMs
    this.#wallOffsetsMs.set(name, wallOffsetMs)
    const machine = this.network.host(host, clock)
    const random = new SeededRandom(this.#options.seed * 1000 + number)
    const logger = this.#options.verbose === true ? this.#printing(name) : (this.#options.logger ?? SILENT)
    const partition = this.#options.node?.partition ?? 'serve'
    const node = new code.Node(
      {
        name,
        clusterId: 'simulated',
        gossipAddress: `${advertised ?? host}:${GOSSIP_PORT}`,
        peerAddress: `${advertised ?? host}:${PEER_PORT}`,
        podUid: uid,
        zone: this.#options.zones?.[this.platform.ordinalOf(name)] ?? '',
        replicas: replicas ?? this.#options.replicas ?? 1,
        maxMemoryBytes: 64 * 1024 * 1024,
        evictionPolicy: 'allkeys-lhd',
        evictableDatabases: 0,
        limits: { maxKeyBytes: 1024, maxValueBytes: 1024 * 1024 },
        forwardTimeoutMs: 5000,
        stopTimeoutMs: STOP_TIMEOUT_MS,
        advertiseDomain: null,
        unshardedDatabases: 0,
        maxStaleMs: 0,
        ack: AckMode.Local,
        partition,
        startWaitMs: 30_000,
        maxAbsenceMs: 600_000,
        usesKubernetes: true,
        ...this.#options.node,
        ...(maxMemoryBytes === undefined ? {} : { maxMemoryBytes }),
        ...(evictableDatabases === undefined ? {} : { evictableDatabases }),
      },
      {
        clock,
        random,
        logger,
        membership: (self, events) => {
          const unshardedDatabases = this.#options.gossipedDatabasesOf?.(name) ?? 0
          const parts = { clock, random, logger, clusterId: 'simulated', unshardedDatabases, self, events }
          const [packets, exchanges] = [machine.packets(GOSSIP_PORT), machine.exchanges(GOSSIP_PORT)]
          const keys = this.#options.keysOf?.(name)
          if (keys === undefined) return new code.Swim({ ...parts, packets, exchanges })
          const signed = new SignedExchanges(exchanges, keys, random, clock)
          return new code.Swim({
            ...parts,
            packets: new SignedPackets(packets, keys),
            exchanges: signed,
            keysDiffer: () => signed.keysDiffer,
          })
        },
        streams: machine.streams(PEER_PORT),
        discovery: this.platform.discovery(clock),
        replaced: () => {
          this.kill(name)
          this.onExit?.(instance)
        },
        scaledUpAgain: () => this.#restart(instance),
      },
    )
    const instance: Instance = { name, host, uid, clock, node, partition, accepting: true }
    this.instances.set(name, instance)
    this.platform.create(name, uid, `${host}:${GOSSIP_PORT}`)
    this.#refuseWritesOfLentKeys(instance)
    this.watcher?.started(instance)
    node.start()
    return instance
  }

  /** Every simulation fails if a primary stores a write while a member answers with its loan. */
  #refuseWritesOfLentKeys({ name, node }: Instance): void {
    const { replication } = node.internals
    const write = replication.write.bind(replication)
    replication.write = (entry, slot, ...rest) => {
      for (const other of this.instances.values()) {
        const { borrower, replication: theirs } = other.node.internals
        // `find` would let an old primary notice its pause while it is still paused.
        if (theirs.isPrimary(slot)) continue
        if (borrower.find(slot, entry.key, entry.keyStart, entry.keyEnd, Number.POSITIVE_INFINITY) === null) continue
        if (theirs.route(slot) === name) throw new Error(`${name} writes ${entry.keyBytes()}, lent to ${other.name}`)
      }
      return write(entry, slot, ...rest)
    }
  }

  instance(name: string): Instance {
    const instance = this.instances.get(name)
    if (instance === undefined) throw new Error(`no member ${name} is running`)
    return instance
  }

  /** Changes the wall clock of a member's machine, for the current process and later ones. */
  setWallOffset(name: string, wallOffsetMs: number): void {
    this.#wallOffsetsMs.set(name, wallOffsetMs)
    const instance = this.instances.get(name)
    if (instance !== undefined) instance.clock.wallOffsetMs = wallOffsetMs
  }

  /** SIGKILL. The pod stays, as after a restart of the container, unless it was being deleted. */
  kill(name: string, silent: boolean = false): void {
    const instance = this.instance(name)
    this.instances.delete(name)
    // Only a lost node drops its messages in flight, which closing a stream does.
    if (silent) instance.node.close()
    this.network.kill(instance.host, silent)
    instance.node.close()
    if (silent) this.#lostMs.set(name, this.clock.now())
    instance.hasLostNode = silent
    this.watcher?.ended(instance)
    this.#stopped(instance)
  }

  /** Stops the process normally, and restarts its container. */
  #restart(instance: Instance): void {
    if (this.isStopping(instance)) return
    instance.node.transfer(30_000, () => {
      this.#stopNode(instance, () => {
        this.network.kill(instance.host)
        if (this.instances.get(instance.name) !== instance) return
        this.instances.delete(instance.name)
        this.watcher?.ended(instance)
        this.start(instance.name, { inPlaceOf: instance })
      })
    })
  }

  /**
   * Deletes a pod and sends SIGTERM: the member transfers its slots and ends. Calls `done` when
   * Kubernetes has removed the pod. The member waits for its turn only if it has heard of the
   * deletion before, from `platform.stopping`.
   */
  stop(name: string, done: () => void, timeoutMs: number = 30_000): void {
    const instance = this.instance(name)
    this.#stops.set(instance, done)
    this.platform.stopping(name)
    instance.node.awaitStopGate(() => this.#end(instance, timeoutMs))
  }

  #end(instance: Instance, timeoutMs: number): void {
    const { name } = instance
    instance.node.transfer(timeoutMs, () => {
      // The listeners stay open until the endpoints are updated.
      instance.clock.after(DRAIN_MS, () => {
        instance.accepting = false
        instance.clock.after(LAST_REQUESTS_MS, () => {
          this.#stopNode(instance, () => {
            this.network.kill(instance.host)
            if (this.instances.get(name) === instance) this.instances.delete(name)
            this.watcher?.ended(instance)
            this.#stopped(instance)
          })
        })
      })
    })
  }

  #stopNode(instance: Instance, done: () => void): void {
    instance.node.stop(500, () => {
      if (this.watcher?.closing === undefined) done()
      else this.watcher.closing(instance, done)
    })
  }

  /** Called when the pod of a stopping process has ended, for any reason. */
  #stopped(instance: Instance): void {
    const done = this.#stops.get(instance)
    if (done === undefined) return
    this.#stops.delete(instance)
    this.platform.deleted(instance.name)
    done()
  }

  isStopping(instance: Instance): boolean {
    return this.#stops.has(instance)
  }

  /**
   * `kubectl rollout restart`: replaces the pods from the highest ordinal down. Each one waits
   * until the last one is ready.
   */
  roll(done: () => void): void {
    const next = (ordinal: number): void => {
      if (ordinal < 0) {
        done()
        return
      }
      const name = this.platform.nameOf(ordinal)
      this.stop(name, () => {
        this.start(name)
        const poll = (): void => {
          if (this.instances.get(name)?.node.ready().ok === true) this.clock.after(5000, () => next(ordinal - 1))
          else this.clock.after(100, poll)
        }
        poll()
      })
    }
    next(this.platform.replicas - 1)
  }

  runUntil(done: () => boolean, limitMs: number, what: string, stepMs: number = 10): void {
    try {
      this.clock.runUntilTrue(done, limitMs, what, stepMs)
    } catch (error) {
      throw new Error(`${(error as Error).message}\n${this.describe()} (seed ${this.#options.seed})`)
    }
  }

  untilReady(limitMs: number = 60_000): void {
    this.runUntil(() => [...this.instances.values()].every(({ node }) => node.ready().ok), limitMs, 'all ready')
  }

  /**
   * Returns `null` if every slot has one primary, all members agree on it, and all replicas have
   * the same data. Otherwise it returns the difference.
   */
  disagreement(): string | null {
    const instances = [...this.instances.values()]
    // Calling a suspended member would let it notice the pause too early.
    const paused = instances.find(({ clock }) => clock.paused)
    if (paused !== undefined) return `${paused.name} is paused`
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const primaries = instances.filter(({ node }) => node.internals.replication.executes(slot))
      if (primaries.length !== 1)
        return `slot ${slot} is executed by ${primaries.map(({ name }) => name).join(' and ') || 'no member'}`
      const primary = primaries[0] as Instance
      const digest = primary.node.internals.store.slotDigest(slot)
      for (const { name, node } of instances) {
        const { replication, store } = node.internals
        const route = replication.route(slot)
        if (name !== primary.name && route !== primary.name)
          return `${name} routes slot ${slot} to ${route}, but the primary is ${primary.name}`
        if (name === primary.name || !replication.isInSync(slot)) continue
        const own = store.slotDigest(slot)
        if (own.high !== digest.high || own.low !== digest.low)
          return `slot ${slot} differs between ${primary.name} and ${name}`
      }
      const inSync = instances.filter(({ node }) => node.internals.replication.isInSync(slot)).length
      const wanted = Math.min((this.#options.replicas ?? 1) + 1, instances.length)
      if (inSync < wanted) return `slot ${slot} has ${inSync} copies in sync, not ${wanted}`
    }
    return null
  }

  untilAgreed(limitMs: number = 60_000): void {
    this.runUntil(() => this.disagreement() === null, limitMs, 'all members to agree', 250)
  }

  describe(): string {
    const lines = [...this.instances.values()].map(({ name, node }) => {
      const { replication } = node.internals
      const { primarySlots, inSyncSlots, migratingSlots, unownedSlots, replicaSlotsOutOfSync } = replication.stats()
      const members = node.internals.membership.members().map((member) => `${member.name}:${member.state}`)
      return `${name} ready=${node.ready().ok} primary=${primarySlots} inSync=${inSyncSlots} migrating=${migratingSlots} unowned=${unownedSlots} outOfSync=${replicaSlotsOutOfSync} sees ${members.join(' ')}`
    })
    return `${this.disagreement() ?? 'agreed'}\n${lines.join('\n')}`
  }

  close(): void {
    for (const name of [...this.instances.keys()]) this.kill(name)
  }

  #printing(name: string): Logger {
    const print = (level: string) => (fields: object, message: string) => {
      console.log(`${(this.clock.now() / 1000).toFixed(3)} ${name} ${level} ${message} ${JSON.stringify(fields)}`)
    }
    return { debug: () => {}, info: print('info'), warn: print('warn'), error: print('error') }
  }
}

export function cluster(options: ClusterOptions): Cluster {
  return new Cluster(options)
}

/** Stores a string. `done` receives the error or null. */
export function set(instance: Instance, key: string, value: string, done: (error: CacheError | null) => void): void {
  instance.node.cache.execute(setOf(key, value), (error, _) => done(error))
}

/** Reads a string. `undefined`: the key does not exist. */
export function get(
  instance: Instance,
  key: string,
  done: (error: CacheError | null, value: string | undefined) => void,
): void {
  instance.node.cache.execute(getOf(key), (error, outcome) => done(error, outcome?.entry?.valueBytes().toString()))
}
