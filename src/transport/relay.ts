/**
 * Relay: calls through a third member if the direct connection between two members is broken.
 *
 * The call is put into an envelope with the name and generation of the receiver, and sent to a
 * member that is connected to it. That member forwards the call once and returns the response or
 * the failure. It never repeats a call or forwards an envelope, so a call uses at most two
 * connections and is executed at most once. Failures have the same meaning as for direct calls.
 *
 *     call      text to | u48 generation of to | u8 kind | u32 time limit in ms | u32 length | body
 *     response  u8 0 | response of `to`, or u8 index in `FAILURES`
 *
 * Calls are relayed only to members that are not suspected, because the relay's connection to a
 * crashed member may still look open.
 *
 * A relay that could not forward a call is not used again for that receiver for `AVOID_RELAY_MS`.
 */

import { CallKind } from '../generated/peer.ts'
import { ByteReader, ByteWriter, MalformedError } from '../lib/bytes.ts'
import type { Clock } from '../lib/clock.ts'
import type { Random } from '../lib/random.ts'
import type { CallDone, CallFailure, CallHandler, Calls } from './calls.ts'
import type { PeerIdentity } from './links.ts'

const AVOID_RELAY_MS = 500
const MAX_AVOIDED_RELAYS = 4096
/**
 * For a relayed call, the caller's timeout is this much longer than the timeout on the relaying
 * member. So if the call fails there, the caller learns the reason before its own timeout expires.
 */
const MARGIN_MS = 50
/** Limit for the timeout of a call. */
const MAX_TIMEOUT_MS = 60_000

/**
 * The first byte of a relay's response is the result. `SUCCEEDED` is followed by the response of
 * the final receiver. Any other value is an index into `FAILURES`.
 */
const SUCCEEDED = 0
const FAILURES: readonly (CallFailure | null)[] = [
  null,
  'unreachable',
  'lost',
  'busy',
  'refused',
  'too large',
  'response too large',
]

export interface RelayOptions {
  readonly calls: Calls
  readonly clock: Clock
  readonly random: Random
  /** The other members that are alive and not suspected. */
  readonly others: () => Iterable<PeerIdentity>
}

export interface RelayStats {
  /** Number of calls that this member has sent through a relay. */
  readonly relayedTotal: number
  /** Number of calls that this member has relayed for others. */
  readonly servedForOthersTotal: number
}

export class Relay {
  readonly #calls: Calls
  readonly #clock: Clock
  readonly #random: Random
  readonly #others: () => Iterable<PeerIdentity>
  /**
   * For each member that was called through a relay: the name of the member that relayed the last
   * successful call.
   */
  readonly #lastRelays = new Map<string, string>()
  /**
   * For each relay that has failed to reach a receiver: when that relay may be used for that
   * receiver again, in monotonic ms. The key consists of both names.
   */
  readonly #avoidedUntilMs = new Map<string, number>()
  #relayedTotal = 0
  #forwardedTotal = 0

  constructor({ calls, clock, random, others }: RelayOptions) {
    this.#calls = calls
    this.#clock = clock
    this.#random = random
    this.#others = others
    calls.handle(CallKind.RELAY, (_from, body, respond) => {
      if (respond !== null) this.#forward(body, respond)
    })
  }

  handle(kind: number, handler: CallHandler): void {
    this.#calls.handle(kind, handler)
  }

  /**
   * Sends a request to a member, like `Calls.call`. If there is no direct connection, the request
   * is relayed through a third member.
   */
  call(name: string, kind: number, body: Buffer, timeoutMs: number, done: CallDone, now: boolean = false): void {
    if (this.#calls.isOpen(name)) {
      this.#calls.call(name, kind, body, timeoutMs, done, now)
      return
    }
    const others = [...this.#others()]
    const to = others.find((other) => other.name === name)
    const via = to === undefined ? undefined : this.#chooseRelay(name, others)
    // No member can relay the call. It is then made directly, so that it fails in the usual way for
    // a missing connection.
    if (to === undefined || via === undefined) this.#calls.call(name, kind, body, timeoutMs, done)
    else this.#callVia(via, to, kind, body, timeoutMs, done)
  }

  /** Whether a call to the member needs no relay. */
  isOpen(name: string): boolean {
    return this.#calls.isOpen(name)
  }

  /** Whether a call to the member could be sent, directly or through another member. */
  reaches(name: string): boolean {
    if (this.#calls.isOpen(name)) return true
    const others = [...this.#others()]
    return others.some((other) => other.name === name) && this.#relaysTo(name, others).length > 0
  }

  stats(): RelayStats {
    return { relayedTotal: this.#relayedTotal, servedForOthersTotal: this.#forwardedTotal }
  }

  #callVia(via: string, to: PeerIdentity, kind: number, body: Buffer, timeoutMs: number, done: CallDone): void {
    this.#relayedTotal++
    const envelope = new ByteWriter(body.length + 64)
      .text(to.name)
      .u48(to.generation)
      .u8(kind)
      .u32(timeoutMs)
      .block(body)
      .toBuffer()
    this.#calls.call(via, CallKind.RELAY, envelope, timeoutMs + MARGIN_MS, (failure, response) => {
      if (response === null) {
        // `refused` here means that the relay itself has rejected the request, so it has not
        // forwarded it. This is reported as `unreachable`, which tells the caller that the call was
        // certainly not executed.
        done(failure === 'refused' ? 'unreachable' : failure, null)
        return
      }
      const reader = new ByteReader(response)
      const result = reader.u8()
      if (result === SUCCEEDED) {
        this.#lastRelays.set(to.name, via)
        done(null, response.subarray(1))
        return
      }
      const passed = FAILURES[result]
      if (passed === undefined || passed === null) throw new MalformedError(`there is no failure ${result}`)
      if (passed === 'unreachable') this.#avoid(via, to.name)
      done(passed, null)
    })
  }

  /**
   * Chooses the relay for a call to `name`: the one that worked last, or else a random connected
   * member.
   */
  #chooseRelay(name: string, others: readonly PeerIdentity[]): string | undefined {
    const open = this.#relaysTo(name, others)
    const known = this.#lastRelays.get(name)
    if (open.some((other) => other.name === known)) return known
    return open[Math.floor(this.#random.next() * open.length)]?.name
  }

  #relaysTo(name: string, others: readonly PeerIdentity[]): PeerIdentity[] {
    const nowMs = this.#clock.now()
    return others.filter((other) => {
      if (other.name === name || !this.#calls.isOpen(other.name)) return false
      return (this.#avoidedUntilMs.get(`${other.name} ${name}`) ?? Number.NEGATIVE_INFINITY) <= nowMs
    })
  }

  #avoid(via: string, name: string): void {
    if (this.#avoidedUntilMs.size >= MAX_AVOIDED_RELAYS) this.#avoidedUntilMs.clear()
    this.#avoidedUntilMs.set(`${via} ${name}`, this.#clock.now() + AVOID_RELAY_MS)
  }

  /**
   * Runs on the relay: unpacks the call from the envelope, forwards it to its receiver, and
   * responds with the result. Throws a `MalformedError` if the envelope is invalid.
   */
  #forward(envelope: Buffer, respond: (response: Buffer) => void): void {
    const reader = new ByteReader(envelope)
    const name = reader.text()
    const generation = reader.u48()
    const kind = reader.u8()
    const timeoutMs = Math.min(reader.u32(), MAX_TIMEOUT_MS)
    const body = reader.block()
    // The call is forwarded only to the exact process that it names. If the receiver has restarted,
    // its new process lacks the state that the call refers to.
    const isAlive = [...this.#others()].some((other) => other.name === name && other.generation === generation)
    if (kind === CallKind.RELAY || !isAlive || this.#calls.identityOf(name) !== generation) {
      respond(encodeFailure('unreachable'))
      return
    }
    this.#forwardedTotal++
    this.#calls.call(name, kind, body, timeoutMs, (failure, response) => {
      if (response === null) respond(encodeFailure(failure as CallFailure))
      else respond(new ByteWriter(response.length + 1).u8(SUCCEEDED).raw(response).toBuffer())
    })
  }
}

function encodeFailure(failure: CallFailure): Buffer {
  return Buffer.of(FAILURES.indexOf(failure))
}
