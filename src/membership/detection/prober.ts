/**
 * Prober: checks whether one member is alive, directly and through others (SWIM, section 3.1, with
 * the nacks of Lifeguard).
 *
 * A probe starts with a ping. Without an ack in time, it continues with pings through other
 * members, and with a ping over TCP in case only UDP is blocked. The probe fails if its interval
 * ends without any ack. A relay that gets no response sends a nack. If nacks are missing too, the
 * problem is probably on this side, and the awareness score rises.
 *
 * When a stream to a member breaks, an urgent probe starts, in which the relays also connect over
 * TCP. The probed member is declared dead without a suspicion period if three conditions hold: both
 * this member and a relay find its port closed, no stream to it is open, and no ack arrives within
 * `CLOSED_PORT_WAIT_MS`.
 */
import type { Timer } from '../../lib/clock.ts'
import type { Address } from '../../transport/transport.ts'
import type { Context } from '../context.ts'
import type { Exchanger } from '../gossip/exchanger.ts'
import type { Gossiper } from '../gossip/gossiper.ts'
import {
  CLOSED_PORT_WAIT_MS,
  INDIRECT_PROBES,
  MAX_PROBE_TIMEOUT_MS,
  MAX_RELAYED_PINGS,
  MIN_PROBE_TIMEOUT_MS,
  NACK_SHARE,
  PROBE_INTERVAL_MS,
  ROUND_TRIPS_KEPT,
} from '../options.ts'
import type { PeerClocks } from '../peer-clocks.ts'
import { isSameMember, type MemberIdentity, type MemberRecord } from '../record.ts'
import type { Ack, GossipMessage, Nack, PingRequest } from '../wire/codec.ts'
import type { MemberStates } from './member-states.ts'

export interface ProberParts {
  readonly gossiper: Gossiper
  readonly exchanger: Exchanger
  readonly states: MemberStates
  readonly clocks: PeerClocks
}

interface Probe {
  readonly target: MemberRecord
  readonly sentMs: number
  readonly isUrgent: boolean
  relays: number
  nacks: number
  /** Who has found the port of the probed member closed: the local member, a relay, or both. */
  readonly closedFor: Set<'self' | 'relay'>
  readonly timers: Timer[]
}

interface Relayed {
  readonly requester: Address
  readonly request: PingRequest
  readonly timers: Timer[]
}

const MAX_SEQUENCE = 2 ** 32
const MAX_NACK_AFTER_MS = 0xffff

export class Prober {
  readonly #context: Context
  readonly #parts: ProberParts
  readonly #probes = new Map<number, Probe>()
  readonly #relayed = new Map<number, Relayed>()
  readonly #roundTripsMs: number[] = []
  #roundTripAt = 0
  #sequence: number
  probesTotal = 0
  failuresTotal = 0

  constructor(context: Context, parts: ProberParts, firstSequence: number) {
    this.#context = context
    this.#parts = parts
    this.#sequence = firstSequence
  }

  /**
   * The timeout for a direct ack: three times the slowest of the last 64 round trips, within fixed
   * limits.
   */
  get timeoutMs(): number {
    return Math.min(MAX_PROBE_TIMEOUT_MS, Math.max(MIN_PROBE_TIMEOUT_MS, 3 * Math.max(0, ...this.#roundTripsMs)))
  }

  /**
   * Starts a probe of `target`, unless a probe of it is already running that is at least as urgent.
   * An `urgent` probe tries the direct and the indirect paths at once, because there is evidence
   * that `target` is gone.
   */
  probe(target: MemberRecord, urgent: boolean): void {
    for (const running of this.#probes.values())
      if (running.target.name === target.name && (running.isUrgent || !urgent)) return
    const { awareness, clock, later } = this.#context
    const sequence = this.#nextSequence()
    const probe: Probe = {
      target,
      sentMs: clock.now(),
      isUrgent: urgent,
      relays: 0,
      nacks: 0,
      closedFor: new Set(),
      timers: [],
    }
    this.#probes.set(sequence, probe)
    this.probesTotal++
    const intervalMs = awareness.scale(PROBE_INTERVAL_MS)
    const timeoutMs = urgent ? 0 : this.timeoutMs
    probe.timers.push(later(intervalMs, () => this.#fail(sequence)))
    this.#ping(target.address, sequence, target)
    if (urgent) this.#probeIndirectly(sequence, intervalMs)
    else probe.timers.push(later(timeoutMs, () => this.#probeIndirectly(sequence, intervalMs - timeoutMs)))
  }

  /**
   * Handles an ack. If it answers one of this member's own probes, that probe succeeds. If it
   * answers a ping sent on behalf of another member, it is forwarded to that member.
   */
  acked(ack: Ack): void {
    const { sequence, from } = ack
    const probe = this.#probes.get(sequence)
    if (probe !== undefined) {
      if (!isSameMember(from, probe.target)) return
      if (probe.relays === 0) this.#noteRoundTrip(this.#context.clock.now() - probe.sentMs)
      this.#succeed(sequence)
      this.#noteClock(ack, probe.sentMs)
      return
    }
    const relayed = this.#relayed.get(sequence)
    if (relayed === undefined || !isSameMember(from, relayed.request.target)) return
    this.#endRelayed(sequence)
    this.#parts.gossiper.send({ address: relayed.requester }, { type: 'ack', sequence: relayed.request.sequence, from })
  }

  nacked({ sequence, isPortClosed }: Nack): void {
    const probe = this.#probes.get(sequence)
    if (probe !== undefined && probe.nacks < probe.relays) probe.nacks++
    if (isPortClosed) this.#portClosed(sequence, 'relay')
  }

  /** Sends a ping on behalf of another member. */
  relay(requester: Address, request: PingRequest): void {
    if (this.#relayed.size >= MAX_RELAYED_PINGS) return
    const { later } = this.#context
    const sequence = this.#nextSequence()
    const relayed: Relayed = { requester, request, timers: [] }
    this.#relayed.set(sequence, relayed)
    const sendNack = (isPortClosed: boolean): void =>
      this.#parts.gossiper.send({ address: requester }, { type: 'nack', sequence: request.sequence, isPortClosed })
    const nackTimer = later(request.nackAfterMs, () => sendNack(false))
    relayed.timers.push(nackTimer)
    relayed.timers.push(later(2 * PROBE_INTERVAL_MS, () => this.#endRelayed(sequence)))
    this.#ping(request.address, sequence, request.target)
    if (!request.triesPort) return
    this.#parts.exchanger.ping(request.target, request.address, request.nackAfterMs, (result) => {
      if (result !== 'closed') this.acked({ ...result, sequence })
      else if (this.#relayed.has(sequence)) {
        nackTimer.cancel()
        sendNack(!this.#context.events.hasStream(request.target.name))
      }
    })
  }

  /**
   * Cancels all running probes, without suspecting their targets. Called after this process was
   * paused, and before this member leaves the cluster.
   */
  reset(): void {
    for (const sequence of [...this.#probes.keys()]) this.#end(sequence)
    for (const sequence of [...this.#relayed.keys()]) this.#endRelayed(sequence)
  }

  #ping(address: Address, sequence: number, target: MemberIdentity): void {
    const { list, own } = this.#context
    const to = { address, name: target.name }
    const ping: GossipMessage = { type: 'ping', sequence, target, source: own.record }
    const known = list.get(target.name)
    // If the target is suspected, the suspicion is sent ahead of the ping, so that the target can
    // refute it along with its ack (the buddy system of Lifeguard).
    if (known?.state === 'suspect') this.#parts.gossiper.send(to, { type: 'member', record: known }, ping)
    else this.#parts.gossiper.send(to, ping)
  }

  #probeIndirectly(sequence: number, remainingMs: number): void {
    const probe = this.#probes.get(sequence)
    if (probe === undefined) return
    const { clock, list } = this.#context
    const { exchanger, gossiper } = this.#parts
    const { target } = probe
    const relays = list.sampleLive(INDIRECT_PROBES, target.name)
    const nackAfterMs = Math.min(Math.floor(remainingMs * NACK_SHARE), MAX_NACK_AFTER_MS)
    probe.relays = relays.length
    const request = { sequence, target, address: target.address, nackAfterMs, triesPort: probe.isUrgent }
    for (const relay of relays) gossiper.send(relay, { type: 'ping-request', ...request })
    const sentMs = clock.now()
    exchanger.ping(target, target.address, remainingMs, (result) => {
      if (result === 'closed') this.#portClosed(sequence, 'self')
      else {
        this.#noteClock(result, sentMs)
        this.#succeed(sequence)
      }
    })
  }

  #portClosed(sequence: number, finder: 'self' | 'relay'): void {
    const probe = this.#probes.get(sequence)
    if (probe === undefined || probe.closedFor.has(finder) || probe.closedFor.add(finder).size < 2) return
    const { clock, events, later } = this.#context
    const conclude = (): void => {
      if (events.hasStream(probe.target.name)) return
      this.#end(sequence)
      this.failuresTotal++
      this.#parts.states.portClosed(probe.target)
    }
    probe.timers.push(later(Math.max(0, probe.sentMs + CLOSED_PORT_WAIT_MS - clock.now()), conclude))
  }

  #noteClock({ from, clock }: Ack, sentMs: number): void {
    const known = this.#context.list.get(from.name)
    if (clock === undefined || known === undefined || !isSameMember(known, from)) return
    this.#parts.clocks.onAck(from, clock, sentMs, this.#context.clock.now())
  }

  #succeed(sequence: number): void {
    if (this.#end(sequence) !== undefined) this.#context.awareness.apply(-1)
  }

  #fail(sequence: number): void {
    const probe = this.#end(sequence)
    if (probe === undefined) return
    this.failuresTotal++
    this.#context.awareness.apply(probe.relays === 0 ? 1 : probe.relays - probe.nacks)
    this.#parts.states.suspect(probe.target)
  }

  #end(sequence: number): Probe | undefined {
    const probe = this.#probes.get(sequence)
    this.#probes.delete(sequence)
    for (const timer of probe?.timers ?? []) timer.cancel()
    return probe
  }

  #endRelayed(sequence: number): void {
    for (const timer of this.#relayed.get(sequence)?.timers ?? []) timer.cancel()
    this.#relayed.delete(sequence)
  }

  #noteRoundTrip(ms: number): void {
    this.#roundTripsMs[this.#roundTripAt] = ms
    this.#roundTripAt = (this.#roundTripAt + 1) % ROUND_TRIPS_KEPT
  }

  #nextSequence(): number {
    this.#sequence = (this.#sequence + 1) % MAX_SEQUENCE
    return this.#sequence
  }
}
