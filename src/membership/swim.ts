/**
 * SWIM (Das, Gupta, Motivala, DSN 2002) with suspicion, refutation and Lifeguard (arXiv
 * 1707.00788).
 *
 * In every probe interval, one member is pinged (prober.ts). A member that does not respond is
 * suspected, and declared dead if it does not refute this in time (member-states.ts, suspicion.ts).
 * Updates travel with pings and acks, and in gossip rounds to a few random members
 * (dissemination.ts). A push/pull exchanges all records. It introduces new members, repairs what
 * gossip has lost, and reconnects the sides of a partition (seeds.ts). The load of a member does
 * not grow with the cluster.
 *
 * Additions to the papers: a process is identified by `(name, generation)`, never by its address.
 * Pings and acks name the process. A newer process ends the earlier one without any detection.
 * Kubernetes can confirm that a pod is gone, and a closed port shows that a process has ended. A
 * process that finds a newer one of its own name takes a higher generation while it has not joined,
 * and exits afterwards. Messages name their receiver, so only a seed can bring in a member of
 * another name: an unrelated process that gets the address of a dead member does not join by
 * accident.
 *
 * All code runs in the handler of a timer, a packet or an exchange. Each handler first checks
 * whether the process was paused.
 */

import { type Clock, QUIET_MS, type Timer, untilNext } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { type Random, randomBelow, sample } from '../lib/random.ts'
import { isLive, type MemberState } from '../model/member-state.ts'
import { MIGRATION_ADVICE } from '../model/peer-protocol.ts'
import type { Address, ExchangeTransport, PacketTransport } from '../transport/transport.ts'
import type { MemberTime, PeerClock } from './cluster-time.ts'
import type { Context } from './context.ts'
import { Awareness } from './detection/awareness.ts'
import { MemberStates } from './detection/member-states.ts'
import { Prober } from './detection/prober.ts'
import { Refutation } from './detection/refutation.ts'
import { Exchanger } from './gossip/exchanger.ts'
import { Gossiper } from './gossip/gossiper.ts'
import { MemberList } from './gossip/member-list.ts'
import { type Seed, Seeds } from './gossip/seeds.ts'
import type { Member, MemberMeta, MembershipEvents } from './membership.ts'
import {
  ANNOUNCE_INTERVAL_MS,
  DISAGREEMENT_MS,
  GOSSIP_INTERVAL_MS,
  HINT_INTERVAL_MS,
  JOIN_PROBES,
  LEAVE_FANOUT,
  LEAVE_INTERVAL_MS,
  LEAVE_ROUNDS,
  MAX_ANNOUNCEMENTS,
  PAUSE_MS,
  PROBE_INTERVAL_MS,
  PUSH_PULL_INTERVAL_MS,
} from './options.ts'
import { type OwnIdentity, OwnRecord } from './own-record.ts'
import { PeerClocks } from './peer-clocks.ts'
import { type Destination, isSameMember, MAX_ORDINAL, type MemberRecord } from './record.ts'
import { Codec, type GossipMessage, type Ping, type PushPull } from './wire/codec.ts'
import { MAX_NAME_BYTES } from './wire/record-codec.ts'

export type MembershipStats = ReturnType<Swim['stats']>

/**
 * The reasons why two members of a cluster cannot join each other, as texts for the log and the
 * readiness probe.
 */
export const DISAGREEMENTS = {
  keys: 'another member has different member keys, or none',
  sharding:
    'another member has a different value for unshardedDatabases, which the store profile sets. It cannot change in a rolling update: go back to the old value, or back up, stop all members, delete their data directories, and restore',
  protocol: `another member runs an incompatible release of Jackdaw: ${MIGRATION_ADVICE}`,
  path: 'another member probes this one, but its list of members does not arrive: check the network MTU',
} as const

export interface SwimParts {
  readonly clock: Clock
  readonly random: Random
  readonly packets: PacketTransport
  readonly exchanges: ExchangeTransport
  readonly self: OwnIdentity
  /** The id of this cluster. Messages from members of other clusters are ignored. */
  readonly clusterId: string
  /**
   * A bit mask of the databases that are not sharded. Messages from members with a different mask
   * are ignored. Default: 0.
   */
  readonly unshardedDatabases?: number
  readonly events: MembershipEvents
  /** Number of messages that were rejected because of their signature. */
  readonly unsignedTotal?: () => number
  /**
   * Whether a peer has recently sent a response that was not signed with any of this member's keys.
   */
  readonly keysDiffer?: () => boolean
  readonly logger: Logger
}

export class Swim {
  readonly #context: Context
  readonly #parts: SwimParts
  readonly #peerClocks: PeerClocks
  readonly #exchanger: Exchanger
  readonly #gossiper: Gossiper
  readonly #states: MemberStates
  readonly #refutation: Refutation
  readonly #prober: Prober
  readonly #seeds: Seeds
  readonly #timers = new Set<Timer>()
  readonly #hintedMs = new Map<string, number>()
  #phase: 'new' | 'running' | 'leaving' | 'closed' = 'new'
  /** Whether a push/pull with any member has succeeded. Stays true. */
  joined = false
  #announcements = 0
  #gossipTimer: Timer | null = null
  #gossipDueMs = 0
  /** True while the gossip timer has no work, and waits for `QUIET_MS`. */
  #isQuiet = false
  #lastEventMs = 0
  #publishDue = false
  /** The callbacks of `leave`, which are called when the leave messages were sent. */
  readonly #left: (() => void)[] = []
  #packetsReceivedTotal = 0
  #packetsRefusedTotal = 0
  /**
   * When a message was last rejected because its sender has a different `unshardedDatabases`
   * setting (`sharding`), or an incompatible protocol version (`protocol`). In monotonic ms.
   */
  readonly #differedMs = { sharding: Number.NEGATIVE_INFINITY, protocol: Number.NEGATIVE_INFINITY }
  /** When another member last probed this process, in monotonic ms. */
  #probedMs = Number.NEGATIVE_INFINITY

  /** Throws a `RangeError` if the name, the generation or the meta does not fit into a record. */
  constructor(parts: SwimParts) {
    const { clock, random, self } = parts
    if (self.name === '' || Buffer.byteLength(self.name) > MAX_NAME_BYTES) {
      throw new RangeError(`the name of a member has 1 to ${MAX_NAME_BYTES} bytes`)
    }
    if (!Number.isSafeInteger(self.generation) || self.generation < 0 || self.generation >= MAX_ORDINAL) {
      throw new RangeError(`a generation is a whole number from 0 to below ${MAX_ORDINAL}`)
    }
    const context: Context = {
      ...parts,
      codec: new Codec(parts.clusterId, parts.unshardedDatabases),
      own: new OwnRecord(self, randomBelow(random, 2 ** 32)),
      list: new MemberList(random),
      awareness: new Awareness(),
      handleEvent: (fn) => this.#handleEvent(fn),
      later: (ms, fn) => this.#later(ms, fn),
      wakeGossip: () => this.#wakeGossip(),
    }
    this.#context = context
    this.#parts = parts
    const clocks = new PeerClocks(clock)
    const merge = (state: PushPull): void => this.#merge(state)
    const exchanger = new Exchanger(context, clocks, merge, (reason, from) => this.#refuse(reason, from))
    const gossiper = new Gossiper(context)
    const states = new MemberStates(context, gossiper)
    this.#peerClocks = clocks
    this.#exchanger = exchanger
    this.#gossiper = gossiper
    this.#states = states
    this.#refutation = new Refutation(context, gossiper)
    this.#prober = new Prober(context, { gossiper, exchanger, states, clocks }, randomBelow(random, 2 ** 32))
    this.#seeds = new Seeds(random)
  }

  /**
   * The reason why this member and another member of its cluster have failed to join each other
   * within the last 15 s, or `null` if there was no such failure.
   */
  get disagreement(): keyof typeof DISAGREEMENTS | null {
    if (this.#differs('protocol')) return 'protocol'
    if (this.#differs('sharding')) return 'sharding'
    if (this.#parts.keysDiffer?.() === true) return 'keys'
    // If this member is being probed but has not joined, the network probably loses large packets.
    // The peer has evidently received this member's small join request, but the peer's large
    // response with the member list has not arrived.
    return !this.joined && this.#context.clock.now() - this.#probedMs < DISAGREEMENT_MS ? 'path' : null
  }

  /** Starts probes and gossip, and joins through the seeds. */
  start(): void {
    if (this.#phase !== 'new') return
    this.#phase = 'running'
    const { awareness, clock, list, own, packets } = this.#context
    const { random } = this.#parts
    this.#lastEventMs = clock.now()
    packets.onPacket((packet, from) => this.#handleEvent(() => this.#receivePacket(packet, from)))
    this.#exchanger.listen()
    this.#gossiper.spread(own.record)
    this.#publish()
    this.#planGossip(0)
    this.#every(
      random.next() * PROBE_INTERVAL_MS,
      () => awareness.scale(PROBE_INTERVAL_MS),
      () => this.#probeNext(),
    )
    // The periodic push/pull starts after a random delay, so that members that started together do
    // not all exchange their member lists at the same moment.
    this.#every(
      PUSH_PULL_INTERVAL_MS * random.next(),
      () => PUSH_PULL_INTERVAL_MS * (0.75 + random.next() / 2),
      () => this.#pushPullWith(list.sampleLive(1)[0]),
    )
    const announceMs = (): number => ANNOUNCE_INTERVAL_MS * (1 + random.next())
    this.#every(announceMs(), announceMs, () => this.#announceToTheDead())
  }

  /** Stops membership without telling the other members. A graceful stop uses `leave` instead. */
  close(): void {
    this.#phase = 'closed'
    this.#prober.reset()
    for (const timer of this.#timers) timer.cancel()
    this.#timers.clear()
  }

  /**
   * Returns this member's own record as it is gossiped to the others. The routing table version in
   * it can lag behind, because new versions are published with a rate limit.
   */
  self(): Member {
    return this.#context.own.record
  }

  /** All other known members in no order, including dead ones and those that left. */
  members(): readonly Member[] {
    return this.#context.list.all()
  }

  member(name: string): Member | undefined {
    return this.#context.list.get(name)
  }

  /**
   * Replaces the seeds, which are the addresses at which this member looks for other members. Each
   * seed is contacted until a live member is known at its address. Dropping a seed does not remove
   * its member from the cluster. At most 256 seeds are kept.
   */
  setSeeds(seeds: readonly Destination[]): void {
    this.#seeds.replace(seeds, this.#context.clock.now())
    this.#wakeGossip()
  }

  /**
   * Changes the metadata that this member publishes, and gossips it with a higher incarnation. If
   * the encoded metadata would exceed 512 bytes, throws a `RangeError` and changes nothing.
   */
  updateMeta(change: Partial<MemberMeta>): void {
    this.#context.own.setMeta(change)
    this.#publish()
  }

  /** Sets the cluster time of this member, which its acks report from now on. */
  setClock(time: MemberTime): void {
    this.#peerClocks.time = time
  }

  /**
   * The clocks that live members have last reported. Offsets are relative to the monotonic time of
   * `Clock.now`.
   */
  peerClocks(): readonly PeerClock[] {
    return this.#peerClocks.of(this.#context.list.live())
  }

  /**
   * Declares a member dead because its pod with this UID was deleted. The member cannot refute
   * this.
   */
  confirmGone(name: string, uid: string): void {
    const { list, logger, own } = this.#context
    if (uid === '' || this.#phase === 'closed') return
    const self = own.record
    if (name === self.name) {
      if (uid === self.meta.uid) this.#later(0, () => this.#refutation.onReplaced())
      return
    }
    const known = list.get(name)
    // A member that is already dead is not skipped here, because its record must still show that
    // the pod was deleted. That change alone causes no `memberChanged` event.
    if (known === undefined || known.meta.uid !== uid || known.confirmedGone) return
    logger.info({ member: name, generation: known.generation }, 'Kubernetes deleted the pod of a member')
    this.#states.applyUpdate({ ...known, state: 'dead', confirmedGone: true, suspectedBy: '' })
    this.#gossiper.promptly()
  }

  /**
   * Probes the named member at once, outside the round-robin order. Called when a connection to
   * that member has failed.
   */
  hintUnreachable(name: string): void {
    const { clock, list } = this.#context
    const known = list.get(name)
    const nowMs = clock.now()
    if (this.#phase !== 'running' || known === undefined || !isLive(known)) return
    if (nowMs - (this.#hintedMs.get(name) ?? Number.NEGATIVE_INFINITY) < HINT_INTERVAL_MS) return
    this.#hintedMs.set(name, nowMs)
    this.#prober.probe(known, true)
  }

  /**
   * Tests whether a message of this size gets through to a member. Sends `bytes` of padding (at
   * most 65,535) over TCP to the member's gossip port, and the member sends them back.
   */
  echo(member: Member, bytes: number, done: (hasReturned: boolean) => void): void {
    this.#exchanger.echo(member, bytes, done)
  }

  /**
   * Announces to the other members that this member is leaving, which takes at most `timeoutMs`.
   * Then stops membership and calls `done`. If `leave` is already in progress, `done` is called
   * when it finishes. If `close` is called first, `done` is never called.
   */
  leave(timeoutMs: number, done: () => void): void {
    const { clock, own } = this.#context
    if (this.#phase === 'new' || this.#phase === 'closed') {
      this.#phase = 'closed'
      clock.soon(done)
      return
    }
    this.#left.push(done)
    if (this.#phase === 'leaving') return
    this.#phase = 'leaving'
    this.#prober.reset()
    own.leave()
    this.#gossiper.spread(own.record)
    const intervalMs = Math.min(LEAVE_INTERVAL_MS, Math.max(0, timeoutMs) / LEAVE_ROUNDS)
    this.#later(0, () => this.#announceLeave(LEAVE_ROUNDS, intervalMs))
  }

  stats() {
    const states: Record<MemberState, number> = { alive: 0, suspect: 0, dead: 0, left: 0 }
    for (const member of this.#context.list.all()) states[member.state]++
    return {
      ...states,
      probesTotal: this.#prober.probesTotal,
      probeFailuresTotal: this.#prober.failuresTotal,
      suspicionsTotal: this.#states.suspicionsTotal,
      refutationsTotal: this.#refutation.refutationsTotal,
      packetsSentTotal: this.#gossiper.packetsSentTotal,
      packetsReceivedTotal: this.#packetsReceivedTotal,
      packetsRefusedTotal: this.#packetsRefusedTotal,
      /**
       * The number of received gossip messages without a valid signature. 0 if this member has no
       * keys.
       */
      packetsUnsignedTotal: this.#parts.unsignedTotal?.() ?? 0,
      /** Lifeguard's measure of this member's own health, from 0 (healthy) to 3. */
      localHealth: this.#context.awareness.score,
    }
  }

  #announceLeave(rounds: number, intervalMs: number): void {
    const { list, own } = this.#context
    if (rounds === 0 || list.live().length === 0) {
      this.close()
      for (const done of this.#left) done()
      return
    }
    for (const member of list.sampleLive(LEAVE_FANOUT)) this.#sendRecord(member, own.record)
    this.#later(intervalMs, () => this.#announceLeave(rounds - 1, intervalMs))
  }

  // Events and timers.

  /**
   * Runs the handler of a timer, a packet or an exchange. If the process has just resumed from a
   * pause, running probes are cancelled and suspicions are extended first. Otherwise they would
   * time out because of the pause, and healthy peers would be declared dead.
   */
  #handleEvent(fn: () => void): void {
    if (this.#phase !== 'running' && this.#phase !== 'leaving') return
    const { awareness, clock, logger } = this.#context
    const nowMs = clock.now()
    // The gossip timer is due every `GOSSIP_INTERVAL_MS`, so any longer gap between two events
    // means that the event loop was delayed. The longer waits of a quiet timer do not count.
    const gapMs = nowMs - Math.max(this.#lastEventMs, this.#gossipDueMs - GOSSIP_INTERVAL_MS)
    this.#lastEventMs = nowMs
    awareness.observeLag(gapMs - GOSSIP_INTERVAL_MS)
    if (gapMs > PAUSE_MS) {
      logger.warn({ gapMs: Math.round(gapMs) }, 'process was paused')
      this.#prober.reset()
      this.#states.extendDeadlines()
    }
    fn()
  }

  #later(ms: number, fn: () => void): Timer {
    const timer = this.#context.clock.after(ms, () => {
      this.#timers.delete(timer)
      this.#handleEvent(fn)
    })
    this.#timers.add(timer)
    return {
      cancel: () => {
        this.#timers.delete(timer)
        timer.cancel()
      },
    }
  }

  #every(firstMs: number, intervalMs: () => number, fn: () => void): void {
    this.#later(firstMs, () => {
      fn()
      if (this.#phase !== 'closed') this.#every(intervalMs(), intervalMs, fn)
    })
  }

  #gossipTick(): void {
    // Each member that is declared dead is told so directly, so that it can refute this if it is
    // alive.
    for (const dead of this.#states.declareDead()) this.#sendRecord(dead, dead)
    this.#gossiper.round()
    this.#announceToSeeds()
    if (this.#phase === 'closed') return
    const hasWork = this.#gossiper.hasUpdates || this.#states.hasSuspects
    this.#isQuiet = !hasWork && this.#seeds.areLive((seed) => this.#liveAt(seed))
    this.#planGossip(untilNext(this.#context.clock, this.#isQuiet ? QUIET_MS : GOSSIP_INTERVAL_MS))
  }

  #planGossip(delayMs: number): void {
    this.#gossipDueMs = this.#context.clock.now() + delayMs
    this.#gossipTimer = this.#later(delayMs, () => {
      this.#isQuiet = false
      this.#gossipTick()
    })
  }

  #wakeGossip(): void {
    if (!this.#isQuiet || this.#phase === 'closed') return
    this.#isQuiet = false
    this.#gossipTimer?.cancel()
    this.#planGossip(untilNext(this.#context.clock, GOSSIP_INTERVAL_MS))
  }

  #publish(): void {
    if (this.#phase === 'closed' || this.#phase === 'leaving') return
    const { clock, own } = this.#context
    const waitMs = own.publishInMs(clock.now())
    if (waitMs === 0) {
      own.publish(clock.now())
      this.#gossiper.spread(own.record)
      this.#gossiper.promptly()
    } else if (waitMs !== undefined && !this.#publishDue && this.#phase === 'running') {
      this.#publishDue = true
      this.#later(waitMs, () => {
        this.#publishDue = false
        this.#publish()
      })
    }
  }

  // Packets.

  #receivePacket(packet: Buffer, from: Address): void {
    this.#packetsReceivedTotal++
    const decoded = this.#context.codec.decodePacket(packet, this.self().name)
    if (!decoded.ok) {
      this.#refuse(decoded.reason, from)
      return
    }
    for (const message of decoded.value) {
      // An event handler may have closed this member.
      if (this.#phase === 'closed') return
      switch (message.type) {
        case 'ping':
          this.#respondToPing(message, from)
          break
        case 'ping-request':
          this.#prober.relay(from, message)
          break
        case 'ack':
          this.#prober.acked(message)
          break
        case 'nack':
          this.#prober.nacked(message)
          break
        case 'member':
          if (message.record.name === this.self().name) this.#refutation.onUpdate(message.record, this.joined)
          else if (this.joined) this.#states.applyUpdate(message.record)
          break
      }
    }
  }

  #sendRecord(to: Destination, record: MemberRecord): void {
    this.#gossiper.send(to, { type: 'member', record })
  }

  #refuse(reason: string, from: Address): void {
    this.#packetsRefusedTotal++
    const { clock, logger } = this.#context
    logger.debug({ reason, from }, 'gossip message rejected')
    if (reason !== 'sharding' && reason !== 'protocol') return
    if (!this.#differs(reason)) logger.error({ from }, DISAGREEMENTS[reason])
    this.#differedMs[reason] = clock.now()
  }

  #differs(reason: 'sharding' | 'protocol'): boolean {
    return this.#context.clock.now() - this.#differedMs[reason] < DISAGREEMENT_MS
  }

  // Probes.

  #probeNext(): void {
    if (this.#phase !== 'running') return
    const target = this.#context.list.nextToProbe()
    if (target !== undefined) this.#prober.probe(target, false)
  }

  #respondToPing({ sequence, target, source }: Ping, from: Address): void {
    const { clock, list, own } = this.#context
    const to = { address: from, name: source.name }
    if (!isSameMember(target, own.record)) {
      // The ping was meant for another process, so it gets no ack. If it was meant for an earlier
      // process with this member's name, the sender gets the record of the current process.
      if (target.name === own.record.name) this.#sendRecord(to, own.record)
      return
    }
    this.#probedMs = clock.now()
    const ack: GossipMessage = { type: 'ack', sequence, from: own.record, ...this.#peerClocks.own() }
    // If this member's list shows the sender of the ping as suspect or dead, that record is sent
    // along with the ack, so that the sender can refute it. If the list shows a newer process with
    // the sender's name, the record tells the sender to exit.
    const known = list.get(source.name)
    const tells = known !== undefined && (known.state !== 'alive' || known.generation > source.generation)
    if (tells) this.#gossiper.send(to, { type: 'member', record: known }, ack)
    else this.#gossiper.send(to, ack)
  }

  // Push/pull.

  /**
   * Merges the member records that a peer has sent in a push/pull. Records about the local member
   * are handled first, because they may force it to raise its generation. Learning of other members
   * opens connections to them, and the handshakes of those connections must carry the final
   * generation.
   */
  #merge({ source, records }: PushPull): void {
    const { list, logger } = this.#context
    const { name } = this.self()
    for (const record of records) if (record.name === name) this.#refutation.onUpdate(record, this.joined)
    for (const record of records) {
      if (this.#phase === 'closed') return
      if (record.name !== name) this.#states.applyPushPull(record, source.name)
    }
    if (this.joined || source.name === name) return
    this.joined = true
    logger.info({ through: source.name, members: this.#states.size }, 'joined the cluster')
    if (this.#peerClocks.time?.settled !== false) return
    for (const peer of list.sampleLive(JOIN_PROBES)) this.#prober.probe(peer, false)
  }

  #announceToSeeds(): void {
    const { clock, list } = this.#context
    const liveAt = (seed: Seed): string | undefined => this.#liveAt(seed)
    for (const seed of this.#seeds.takeDue(clock.now(), MAX_ANNOUNCEMENTS - this.#announcements, liveAt)) {
      this.#announcements++
      this.#exchanger.pushPull(seed, (name, isPortClosed) => {
        const isKnown = list.all().some(({ address }) => address === seed.address)
        if (name === undefined && !isPortClosed && !isKnown) this.#exchanger.checkVersion(seed.address)
        this.#announcements--
        this.#seeds.tried(seed, name, this.joined, clock.now())
      })
    }
  }

  /**
   * Returns the name of the live member that has the seed's address or has responded at that
   * address, or `undefined`. That may be the local member.
   */
  #liveAt({ address, responder }: Seed): string | undefined {
    const members = [this.self(), ...this.#context.list.live()]
    return members.find((member) => member.address === address || member.name === responder)?.name
  }

  /**
   * Tries a push/pull with one random dead member, which may only have been unreachable. Members
   * that left or whose pod was deleted are not contacted.
   */
  #announceToTheDead(): void {
    const dead = this.#context.list.all().filter((member) => member.state === 'dead' && !member.confirmedGone)
    this.#pushPullWith(sample(this.#parts.random, dead, 1)[0])
  }

  #pushPullWith(peer: MemberRecord | undefined): void {
    if (peer !== undefined && this.#phase === 'running') this.#exchanger.pushPull(peer, () => {})
  }
}
