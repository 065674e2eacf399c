/**
 * CommandTrace: passes commands to MONITOR clients, to the request log and to the latency monitor.
 *
 * A single operation on a local string key takes only microseconds, so it is normally not timed
 * individually. Every command is timed and reported only while a client uses MONITOR or a threshold
 * for slow commands is below 1 ms (see `every`), because that costs throughput.
 *
 * The duration includes the time in which other members execute the command. A command that blocks
 * on purpose, such as WAIT, is never logged as slow.
 */
import type { Clock } from '../../lib/clock.ts'
import type { Timing } from '../../model/timing.ts'
import { RequestLog } from '../../observability/request-log.ts'
import { MAX_LOGGED_BYTES } from '../../observability/slow-log.ts'
import type { Arguments } from '../arguments.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import { LatencyMonitor } from './latency-monitor.ts'

interface TracedClient {
  readonly via: 'resp' | 'http'
  readonly address: string
  readonly database: number
  readonly name: string
  readonly control: { send(write: (reply: ReplyWriter) => void): void }
}

interface TracedCommand {
  readonly name: string
  readonly row: { readonly flags: readonly string[] }
}

/**
 * If the slow log threshold is below this duration, even a single operation on a local key can
 * exceed it, so every command must be timed.
 */
const SINGLE_OPERATION_MS = 1
const MAX_MONITORED_BYTES = 4096
/** The slow log keeps at most this many arguments of a command, as in Redis. */
const MAX_LOGGED_ARGUMENTS = 32

export class CommandTrace {
  readonly requests: RequestLog
  readonly latency = new LatencyMonitor()
  /** The latency monitor records commands that take at least this many ms. 0 turns it off. */
  latencyThresholdMs = 0
  readonly #clock: Clock
  readonly #monitors = new Set<TracedClient>()

  constructor(clock: Clock, requests: RequestLog = new RequestLog(clock)) {
    this.#clock = clock
    this.requests = requests
  }

  /** True if every command must be reported and timed, not only slow ones. */
  get every(): boolean {
    return this.#monitors.size > 0 || this.requests.thresholdMs < SINGLE_OPERATION_MS
  }

  /**
   * The minimum duration, in ms, for which the caller must report a command by calling `finished`.
   * It is the slow log's threshold or the latency monitor's, whichever is lower.
   */
  get thresholdMs(): number {
    return Math.min(this.requests.thresholdMs, this.latencyThresholdMs || Number.POSITIVE_INFINITY)
  }

  isMonitor(client: TracedClient): boolean {
    return this.#monitors.has(client)
  }

  addMonitor(client: TracedClient): void {
    this.#monitors.add(client)
  }

  removeMonitor(client: TracedClient): void {
    this.#monitors.delete(client)
  }

  /**
   * Sends a command to all MONITOR clients, unless it is an administrative command. Call this
   * before the command is executed. For a command of a script, `address` is `lua`.
   */
  started(client: TracedClient, command: TracedCommand, args: Arguments, address: string = client.address): void {
    if (this.#monitors.size === 0 || command.row.flags.includes('admin')) return
    const us = Math.round(this.#clock.wallMs() * 1000)
    const time = `${Math.floor(us / 1e6)}.${String(us % 1e6).padStart(6, '0')}`
    const words = visibleArguments(command, args, args.count, MAX_MONITORED_BYTES).map(quoted)
    const line = `${time} [${client.database} ${address}] ${words.join(' ')}`
    for (const monitor of this.#monitors) monitor.control.send((reply) => reply.simple(line))
  }

  /**
   * Records a slow command in the slow log and the latency monitor. Call this when a command has
   * taken at least `thresholdMs`. `args` may be empty.
   */
  finished(client: TracedClient, command: TracedCommand, args: Arguments, key: Buffer | null, timing: Timing): void {
    if (command.row.flags.includes('blocking')) return
    const { durationMs } = timing
    const time = Math.floor(this.#clock.wallMs() / 1000)
    if (this.latencyThresholdMs > 0 && durationMs >= this.latencyThresholdMs) {
      this.latency.add(command.row.flags.includes('fast') ? 'fast-command' : 'command', time, Math.round(durationMs))
    }
    this.requests.add({
      protocol: client.via,
      command: command.name,
      key,
      args: args.count === 0 ? undefined : loggedArguments(command, args),
      clientAddress: client.address,
      clientName: client.name,
      timing,
    })
  }
}

function loggedArguments(command: TracedCommand, args: Arguments): string[] {
  const shown = args.count <= MAX_LOGGED_ARGUMENTS ? args.count : MAX_LOGGED_ARGUMENTS - 1
  const words = visibleArguments(command, args, shown, MAX_LOGGED_BYTES)
  if (shown < args.count) words.push(`... (${args.count - shown} more arguments)`)
  return words
}

/**
 * Returns the first `count` arguments as latin1, with credentials redacted. Arguments longer than
 * `maxBytes` are cut.
 */
function visibleArguments(command: TracedCommand, args: Arguments, count: number, maxBytes: number): string[] {
  const words: string[] = []
  for (let i = 0; i < count; i++) {
    const bytes = args.length(i)
    if (isCredential(command, args, i)) words.push('(redacted)')
    else if (bytes <= maxBytes) words.push(args.text(i, 'latin1'))
    else
      words.push(
        `${args.buffer.toString('latin1', args.start(i), args.start(i) + maxBytes)}... (${bytes - maxBytes} more bytes)`,
      )
  }
  return words
}

function isCredential(command: TracedCommand, args: Arguments, i: number): boolean {
  if (command.name === 'auth') return i > 0
  if (command.name === 'acl|setuser') return i > 2
  if (command.name === 'config|set') return i > 2 && (args.is(i - 1, 'REQUIREPASS') || args.is(i - 1, 'MASTERAUTH'))
  return command.name === 'hello' && i > 2 && (args.is(i - 1, 'AUTH') || args.is(i - 2, 'AUTH'))
}

const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\\\',
  '"': '\\"',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\x07': '\\a',
  '\b': '\\b',
}

/** Quotes a latin1 string as Redis does (`sdscatrepr`). */
function quoted(text: string): string {
  const escaped = text.replace(
    /[^ !#-[\]-~]/g,
    (char) => ESCAPES[char] ?? `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`,
  )
  return `"${escaped}"`
}
