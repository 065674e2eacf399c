/**
 * Text session: one connection. It executes the commands of a client in order. If the client does
 * not read its responses, execution stops (backpressure), and later input waits in `SocketFlow`,
 * because a client may write a whole pipeline before it reads. Input and output count as client
 * memory.
 *
 * The responses to all commands in one chunk of input are sent in one write. When the server closes
 * a connection, it first closes only its own side and ignores further input for a moment. Closing
 * both sides at once would reset the connection, and the client could lose the last response.
 */

import type { Socket } from 'node:net'
import { type AccessControl, DEFAULT_USER } from '../../access/index.ts'
import type { Cache, Scan, ScanPage } from '../../cache/cache.ts'
import { Op, Operation, type Outcome, type Requester } from '../../cache/operation.ts'
import { ABANDONED } from '../../cache/requester.ts'
import { ClientLogin, type Grant } from '../../connections/client-login.ts'
import type { ClientAccount, ClientMemory } from '../../connections/client-memory.ts'
import { requestDeadlineMs } from '../../connections/request-timeout.ts'
import type { Room } from '../../connections/room-queue.ts'
import { type SocketReader, sentBytes } from '../../connections/shared-read-buffer.ts'
import { type FlowConnection, SocketFlow } from '../../connections/socket-flow.ts'
import { ByteWriter, NO_BYTES } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import { ValueKind } from '../../model/entry.ts'
import { type CacheError, type Done, type ErrorCode, publicCode } from '../../model/errors.ts'
import { clientKey } from '../../model/stored-key.ts'
import { Timing } from '../../model/timing.ts'
import type { RequestLog } from '../../observability/request-log.ts'
import { ErrorBoundary } from '../../requests/error-boundary.ts'
import type { UserCache } from '../../requests/user-cache.ts'
import { TextCommand } from './command-parser.ts'
import { appendEscaped, appendJson } from './escape.ts'
import { LineReader } from './line-reader.ts'
import type { TextCounters } from './text-stats.ts'

export interface SessionContext {
  readonly access: AccessControl
  readonly cache: Cache
  readonly clock: Clock
  readonly logger: Logger
  readonly counters: TextCounters
  readonly requests: RequestLog
  readonly maxLineBytes: number
  readonly clientMemory: ClientMemory
  readonly reader: SocketReader
}

/**
 * Buffered responses are written to the socket when they reach this size. An output buffer that has
 * grown beyond it is not reused.
 */
const WRITE_BYTES = 64 * 1024
/**
 * Backpressure: a client's commands are not executed while this many bytes of its responses are
 * unsent. If half of a connection's memory limit is less than this, that lower value is used.
 */
const BACKPRESSURE_BYTES = 256 * 1024
/**
 * Maximum length of a line before the login, so that an unauthenticated client can occupy only
 * little memory.
 */
const MAX_UNAUTHENTICATED_LINE_BYTES = 16 * 1024
/**
 * How long the server waits, after closing its side of a connection, for the client to close the
 * other side.
 */
const LINGER_MS = 2_000

const OK = Buffer.from('OK\n')
const PONG = Buffer.from('PONG\n')
const GOODBYE = Buffer.from('Goodbye!\n')
const NO_KEYS = Buffer.from('No keys found\n')
const NOT_FOUND = 'Key not found'
const HOST = 'host:'
const VERSION_LENGTH = ' HTTP/1.1'.length
const LINE_FEED = 0x0a

/**
 * - `ending`: executes no more commands, and ends after the one in progress.
 * - `ended`: the server has closed its side, and waits for the client's.
 * - `closed`: the socket is destroyed.
 */
type State = 'open' | 'ending' | 'ended' | 'closed'

export class TextSession implements FlowConnection, Requester {
  readonly #socket: Socket
  readonly #context: SessionContext
  readonly #reader: LineReader
  readonly #flow: SocketFlow
  readonly #command = new TextCommand()
  readonly #operation = new Operation()
  readonly #timing: Timing
  readonly #login: ClientLogin
  readonly #boundary = new ErrorBoundary((error) => {
    this.#context.logger.error({ err: error }, 'request failed')
    this.#state = 'closed'
    this.destroy()
  })
  /**
   * A wrapper of the cache that enforces the current user's permissions, stored with the login
   * result (`grant`) that it was created for. A new login replaces both.
   */
  #userCache: { readonly grant: Grant; readonly cache: UserCache } | null = null
  readonly #backpressureBytes: number
  #out = new ByteWriter()
  #state: State = 'open'
  #commandInProgress = false
  #working = false
  /** True once the client has closed its side of the connection. */
  #inputEnded = false
  /** True while no command is executed, because the client has too many unread responses. */
  #hasBackpressure = false
  #scan: Scan | null = null
  #listed = 0
  /** True while `KEYS` waits for the client to read, and has not requested its next page. */
  #isListingPaused = false
  readonly #account: ClientAccount
  /** Reserves client memory for the current response if that response is large. */
  readonly #room: Room
  requests = 0
  /** The time (`Clock.now`) from which the duration of the current command is measured. */
  #sinceMs: number
  /**
   * The time (`Clock.now`) of the last activity, for timeouts: a line began, a command was
   * completed, or output was sent.
   */
  #activeMs: number
  readonly #outcomeDone: Done<Outcome> = (error, outcome) => {
    if (error !== null) this.#fail(error)
    else this.#writeOutcome(outcome)
    this.#responded()
  }
  readonly #written = (error?: Error | null): void => this.#onWritten(error)

  constructor(accepted: Socket, context: SessionContext) {
    this.#flow = new SocketFlow(accepted, this, context)
    const { socket } = this.#flow
    this.#socket = socket
    this.#context = context
    this.#reader = new LineReader(context.maxLineBytes)
    this.#timing = new Timing(context.clock)
    this.#login = new ClientLogin(context, 'text', socket, this.#boundary)
    this.#account = this.#flow.account
    this.#room = this.#account.newRoom()
    this.#backpressureBytes = Math.min(BACKPRESSURE_BYTES, context.clientMemory.limits.connectionBytes / 2)
    this.#sinceMs = this.#activeMs = context.clock.now()
    socket.on('end', () => this.#onEnd())
    socket.on('close', () => this.#onClose())
  }

  /** Whether the client has closed its side. */
  get gone(): boolean {
    return this.#inputEnded
  }

  hasGivenUp(): boolean {
    return this.#flow.abandonment.hasGivenUp()
  }

  get #cache(): UserCache {
    const { grant } = this.#login
    if (this.#userCache?.grant !== grant)
      this.#userCache = { grant, cache: grant.cache.forRequest(null, this.#boundary, this.#room, this.#flow.ticket) }
    return this.#userCache.cache
  }

  /**
   * Closes the connection if a command is in progress and its user has lost a permission. Called
   * after the users have changed.
   */
  renewUser(): void {
    if (!this.#commandInProgress || (this.#userCache?.grant.loss() ?? null) === null) return
    this.#state = 'closed'
    this.destroy()
  }

  get inputBytes(): number {
    return this.#reader.unreadBytes + this.#flow.waiting.bytes
  }

  /** Size of the responses that the client has not read. */
  get outputBytes(): number {
    return this.#out.length + this.#socket.writableLength
  }

  /** Executes no more commands, finishes the current one, and closes the connection. */
  end(): void {
    if (this.#state !== 'open') return
    this.#state = 'ending'
    if (!this.#working && !this.#commandInProgress) this.#finish()
  }

  /**
   * Aborts the connection. During `KEYS`, the connection is reset, because the client could mistake
   * a normal close for the end of the list.
   */
  destroy(): void {
    if (this.#scan === null) this.#socket.destroy()
    else this.#socket.resetAndDestroy()
  }

  /**
   * Closes the connection if it has had no activity for `timeoutMs`. If `quietOnly` is true, the
   * connection stays open as long as it has an incomplete line of input or unread output.
   */
  endIfIdle(nowMs: number, timeoutMs: number, quietOnly: boolean): void {
    if (this.#flow.isDownloading()) this.#activeMs = nowMs
    if (this.#flow.elapsedMs(this.#activeMs, nowMs) < timeoutMs) return
    const stuck = this.#hasBackpressure || this.#socket.writableLength > 0
    // Do not treat a connection as idle while it has a command in progress or is half-closed. Other
    // timeouts cover these two cases.
    if (!stuck && (this.#commandInProgress || this.ended)) return
    if (quietOnly) {
      if (!stuck && !this.#reader.partial) this.end()
      return
    }
    if (!stuck && this.#reader.partial) {
      this.#failLateLine()
      return
    }
    this.#context.counters.timeoutsTotal++
    if (stuck) this.destroy()
    else this.end()
  }

  /** Closes the connection if the rest of a line does not arrive in time. */
  endIfLate(nowMs: number): void {
    const reader = this.#reader
    if (this.#state !== 'open' || !reader.partial || this.#stopped) return
    if (this.#flow.elapsedMs(this.#activeMs, nowMs) >= requestDeadlineMs(reader.partialBytes)) this.#failLateLine()
  }

  #failLateLine(): void {
    this.#context.counters.timeoutsTotal++
    this.#command.name = 'other'
    this.#error('Timed out waiting for the end of the line', 'REQUEST_TIMEOUT')
    this.end()
  }

  receive(shared: Buffer, length: number): void {
    this.#context.counters.readBytesTotal += length
    if (this.#state !== 'open') return
    if (this.#stopped) {
      this.#activeMs = this.#context.clock.now()
      this.#flow.waiting.push(shared, 0, length)
      this.#flow.updateReading()
      this.#reportMemory()
      return
    }
    const began = !this.#reader.partial
    this.#reader.push(Buffer.from(shared.subarray(0, length)))
    this.resume()
    if (began && this.#reader.partial) this.#activeMs = this.#context.clock.now()
  }

  resume(): void {
    if (this.#stopped) return
    this.#work(true)
    if (
      this.#reader.partialBytes > MAX_UNAUTHENTICATED_LINE_BYTES &&
      this.#login.isRequired &&
      this.#state === 'open'
    ) {
      this.#error('The line is too long for a client that has not logged in')
      this.end()
    }
    this.#reportMemory()
  }

  get ended(): boolean {
    return this.#state === 'ended' || this.#state === 'closed'
  }

  /** Whether execution has stopped, so that new input must be queued. */
  get #stopped(): boolean {
    return this.#commandInProgress || this.#hasBackpressure || this.#flow.yielded
  }

  get description(): string {
    return `text ${this.#socket.remoteAddress}:${this.#socket.remotePort}`
  }

  evict(reason: string): void {
    this.#reader.drop()
    this.#flow.waiting.clear()
    // If a response is pending, the connection is reset, because after a normal close the client
    // could mistake a truncated response for a complete one.
    if (this.#state !== 'open' || this.#commandInProgress || this.outputBytes > 0) {
      this.#socket.resetAndDestroy()
      return
    }
    this.#error(reason.charAt(0).toUpperCase() + reason.slice(1), 'TOO_MUCH_INPUT')
    this.end()
  }

  measureOutput(): number {
    this.#reportMemory()
    return sentBytes(this.#socket)
  }

  #reportMemory(): void {
    if (this.#socket.destroyed) return
    const { writableLength } = this.#socket
    this.#account.update(this.#reader.heldBytes + this.#flow.waiting.heldBytes, writableLength, 0, writableLength)
  }

  /**
   * Handles the client's half-close. The commands that have already arrived are still executed and
   * answered.
   */
  #onEnd(): void {
    this.#inputEnded = true
    if (!this.#stopped) this.end()
  }

  /**
   * Executes commands until the input is used up, a command must wait, or the time slice is over.
   * If `continues` is true, the current time slice goes on instead of a new one.
   */
  #work(continues: boolean = false): void {
    if (this.#working) return
    this.#working = true
    this.#sinceMs = this.#context.clock.now()
    if (!continues) this.#flow.slice.begin(this.#sinceMs)
    let more = false
    while (!more && this.#state === 'open' && !this.#stopped) {
      if (this.#reader.hasInput && this.#flow.abandonment.isInputAbandoned) {
        this.#fail(ABANDONED)
        this.#state = 'ending'
        break
      }
      if (this.#reader.hasInput && !this.#flow.admitNext()) break
      const result = this.#reader.next()
      if (result === 'more') {
        const waiting = this.#flow.waiting.shift()
        if (waiting === null) more = true
        else this.#reader.push(waiting)
        continue
      }
      try {
        if (result === 'line') this.#execute()
        else this.#refuseLine()
      } catch (error) {
        this.#boundary.fail(error)
      }
      if (this.#out.length >= WRITE_BYTES) this.#flush()
      if (this.#flow.slice.overNow(this.#sinceMs)) this.#flow.yield()
    }
    this.#working = false
    if (more) this.#flow.ticket.resetWhenIdle()
    if (more && this.#inputEnded && this.#state === 'open') this.#state = 'ending'
    if (this.#state === 'ending' && !this.#commandInProgress) {
      this.#finish()
      return
    }
    this.#flush()
    this.#flow.updateReading()
  }

  /** A paused socket does not notice a disconnect, so it pauses only if more input is coming. */
  get isBehind(): boolean {
    return this.isExecuting && (this.#flow.waiting.bytes > 0 || this.#flow.isLastReadFull)
  }

  get isExecuting(): boolean {
    return (
      (this.#commandInProgress || this.#flow.yielded) &&
      !this.#hasBackpressure &&
      !this.#waitsForClient &&
      this.#state === 'open'
    )
  }

  /**
   * True if the current command is waiting for memory for its response while the same client has
   * unread responses. Reading from the socket must not pause in this state, or there could be a
   * deadlock: the memory may only be freed when the client reads, and the client may only read
   * after it has finished writing.
   */
  get #waitsForClient(): boolean {
    return this.#room.isWaiting && this.#socket.writableLength > 0
  }

  #execute(): void {
    const { bytes, start, end } = this.#reader
    const command = this.#command
    command.parse(bytes, start, end)
    if (command.problem !== null) {
      // An HTTP request ends the connection, because a web page could put commands into its body
      // (cross-protocol scripting).
      const http = isHttpLine(bytes, start, end)
      if (http) this.#state = 'ending'
      this.#error(http ? 'This is not an HTTP server' : command.problem)
      this.#responded()
      return
    }
    const refusal = this.#login.refusalOf(command.permission)
    if (refusal !== null) {
      this.#fail(refusal)
      this.#responded()
      return
    }
    switch (command.name) {
      case 'get':
        this.#executeOnKey(Op.Get, bytes)
        break
      case 'set':
        this.#executeOnKey(Op.Set, bytes)
        break
      case 'delete':
        this.#executeOnKey(Op.Delete, bytes)
        break
      case 'keys':
        this.#list()
        break
      case 'flush':
        this.#flushCache()
        break
      case 'ping':
        this.#respond(PONG)
        break
      case 'auth':
        this.#logIn(bytes)
        break
      case 'exit':
        this.#state = 'ending'
        this.#respond(GOODBYE)
        break
    }
  }

  #executeOnKey(code: Op, bytes: Buffer): void {
    const { keyStart, keyEnd, valueStart, valueEnd } = this.#command
    const operation = this.#operation.reset(code).setKey(bytes, keyStart, keyEnd)
    if (code === Op.Set) operation.setValue(bytes, valueStart, valueEnd)
    if (code !== Op.Get) operation.ack = this.#cache.ack
    operation.maxStaleMs = code === Op.Get && !this.#command.asksPrimary ? this.#cache.maxStaleMs : 0
    operation.requester = this
    operation.timing = this.#timing.start(this.#sinceMs)
    this.#commandInProgress = true
    this.#cache.execute(operation, this.#outcomeDone)
  }

  #logIn(bytes: Buffer): void {
    const { user, password } = this.#command.credentials(bytes)
    this.#commandInProgress = true
    this.#login.login(user || DEFAULT_USER, password, (error) => {
      if (error === null) this.#out.raw(OK)
      else this.#fail(error)
      this.#responded()
    })
  }

  #writeOutcome(outcome: Outcome): void {
    if (this.#command.name === 'get') this.#writeValue(outcome)
    else if (this.#command.name === 'delete' && !outcome.existed) this.#error(NOT_FOUND, 'KEY_NOT_FOUND')
    else this.#out.raw(OK)
  }

  #writeValue({ entry }: Outcome): void {
    if (entry === null) {
      this.#error(NOT_FOUND, 'KEY_NOT_FOUND')
      return
    }
    const append = entry.kind === ValueKind.Json ? appendJson : appendEscaped
    append(this.#out, entry.value, entry.valueStart, entry.valueEnd)
    this.#out.u8(LINE_FEED)
  }

  #flushCache(): void {
    this.#commandInProgress = true
    this.#cache.flush((error, result) => {
      if (error !== null) this.#fail(error)
      else if (!result.mayBeUndone) this.#out.raw(OK)
      else
        this.#error(
          `Flushed, but these members did not respond, so their keys may come back: ${result.unreached.join(', ')}`,
          'NOT_CONFIRMED',
        )
      this.#responded()
    })
  }

  #refuseLine(): void {
    this.#command.name = 'other'
    this.#error(`The line is longer than ${this.#context.maxLineBytes} bytes`)
    this.#responded()
  }

  #list(): void {
    this.#commandInProgress = true
    this.#listed = 0
    this.#scan = this.#cache.scan({ prefix: NO_BYTES, suffix: NO_BYTES, after: null, values: false })
    this.#nextPage()
  }

  #nextPage(): void {
    this.#isListingPaused = false
    this.#scan?.next((error, page) => {
      if (this.#scan === null) return
      if (error !== null) this.#failListing(error)
      else this.#writePage(page)
    })
  }

  /**
   * Writes one page of keys for `KEYS`. The next page is requested in a later turn of the event
   * loop, so that other connections are served.
   */
  #writePage(page: ScanPage): void {
    for (const { key, keyStart, keyEnd } of page.entries) {
      this.#listed++
      appendEscaped(this.#out, key, keyStart, keyEnd)
      this.#out.u8(LINE_FEED)
      if (this.#out.length >= WRITE_BYTES) this.#flush()
    }
    if (page.done) {
      this.#scan = null
      if (this.#listed === 0) this.#out.raw(NO_KEYS)
      this.#responded()
      return
    }
    this.#flush()
    this.#isListingPaused = this.#hasBackpressure
    if (this.#isListingPaused) this.#flow.updateReading()
    else this.#context.clock.soon(this.#boundary.around(() => this.#nextPage()))
  }

  #failListing(error: CacheError): void {
    this.#scan = null
    this.#fail(error)
    if (this.#listed > 0) {
      this.#context.counters.brokenListingsTotal++
      this.#state = 'ending'
    }
    this.#responded()
  }

  #respond(bytes: Buffer): void {
    this.#out.raw(bytes)
    this.#responded()
  }

  #fail({ message, code }: CacheError): void {
    this.#error(message.charAt(0).toUpperCase() + message.slice(1), code)
  }

  #error(sentence: string, code: ErrorCode = 'REQUEST_INVALID'): void {
    const { counters, requests } = this.#context
    counters.errorsTotal++
    if (code !== 'KEY_NOT_FOUND') {
      const { name } = this.#command
      requests.refusals.add({
        protocol: 'text',
        command: name === 'other' ? '' : name,
        isUnknown: name === 'other',
        code: publicCode(code),
        reason: sentence,
        isRoutine: false,
        clientAddress: this.#login.address,
      })
    }
    this.#out.raw(Buffer.from(`ERROR: ${sentence}\n`))
  }

  /**
   * Finishes the current command after its response was buffered: records its metrics, releases its
   * memory, and continues with the next command.
   */
  #responded(): void {
    const { clock, counters, requests } = this.#context
    const now = clock.now()
    this.requests++
    counters.count(this.#command.name, (now - this.#sinceMs) / 1000)
    const waitMs = this.#flow.ticket.takeWaitMs()
    if (now - this.#sinceMs + waitMs >= requests.thresholdMs) this.#report(now, waitMs)
    this.#operation.timing = null
    this.#sinceMs = this.#activeMs = now
    this.#commandInProgress = false
    this.#flow.ticket.finish()
    if (this.#room.isTaken) {
      this.#flush()
      this.#room.release()
    }
    this.#work()
  }

  #report(nowMs: number, waitMs: number): void {
    const operation = this.#operation
    const isKeyCommand = operation.timing !== null
    this.#context.requests.add({
      protocol: 'text',
      command: this.#command.name,
      key: isKeyCommand ? clientKey(operation.keyBytes()) : null,
      clientAddress: this.#login.address,
      timing: (operation.timing ?? this.#timing.start(this.#sinceMs)).update(nowMs).waited('work-limit', waitMs),
    })
  }

  #flush(): void {
    const out = this.#out
    if (out.length === 0 || this.#socket.destroyed) return
    this.#context.counters.writtenBytesTotal += out.length
    this.#socket.write(out.toBuffer(), this.#written)
    if (out.length > WRITE_BYTES) this.#out = new ByteWriter()
    else out.reset()
    if (this.#socket.writableLength >= this.#backpressureBytes) this.#hasBackpressure = true
    this.#reportMemory()
  }

  /**
   * Called when a socket write has ended. Resumes execution once the client has read enough of its
   * responses. If the socket is closed, its remaining writes end with an error, and execution is
   * not resumed.
   */
  #onWritten(error?: Error | null): void {
    if (error != null || this.#socket.destroyed) return
    this.#activeMs = this.#context.clock.now()
    this.#reportMemory()
    if (!this.#hasBackpressure || this.#socket.writableLength >= this.#backpressureBytes) return
    this.#hasBackpressure = false
    if (this.#scan !== null) {
      this.#flow.updateReading()
      if (this.#isListingPaused) this.#nextPage()
    } else if (!this.#stopped) {
      this.#work()
    }
  }

  #finish(): void {
    if (this.ended) return
    this.#flush()
    this.#state = 'ended'
    halfClose(this.#socket, this.#context.clock)
    this.#flow.updateReading()
  }

  #onClose(): void {
    this.#inputEnded = true
    this.#state = 'closed'
    this.#reader.drop()
    this.#flow.waiting.clear()
    this.#flow.close()
    this.#scan?.close()
    this.#scan = null
  }
}

/** Whether the line is the request line or the `Host` header of an HTTP request. */
function isHttpLine(bytes: Buffer, start: number, end: number): boolean {
  const ending = bytes.toString('latin1', Math.max(start, end - VERSION_LENGTH), end)
  const beginning = bytes.toString('latin1', start, Math.min(end, start + HOST.length))
  return / HTTP\/1\.\d$/.test(ending) || beginning.toLowerCase() === HOST
}

/**
 * Closes the server's side of the socket and discards further input. Destroys the socket if the
 * client does not close its side in time.
 */
function halfClose(socket: Socket, clock: Clock): void {
  socket.end(() => {
    const timer = clock.after(LINGER_MS, () => socket.destroy())
    socket.on('close', () => timer.cancel())
  })
}
