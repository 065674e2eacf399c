/**
 * Errors of the client. Every class has a stable `code`. The property `touched` of an error tells
 * whether the call may have changed something.
 *
 * Invalid arguments cause a `TypeError` or `RangeError` before anything is sent.
 */
export type ErrorCode =
  | 'ABORT_ERR'
  | 'ACCESS_DENIED'
  | 'CLOSED'
  | 'CONNECTION_LOST'
  | 'NO_REPLICAS'
  | 'NOT_CONFIRMED'
  | 'NOT_JSON'
  | 'OUTCOME_UNKNOWN'
  | 'PROTOCOL'
  | 'REFUSED'
  | 'TIMEOUT'
  | 'TOO_MANY_REQUESTS'
  | 'UNREACHABLE'
  | 'VALUE_TOO_LARGE'

/**
 * Whether a failed call has changed data. `no`: nothing was changed, and the call may be repeated.
 * `maybe`: the outcome is unknown. `yes`: the call changed all or some of its keys.
 */
export type Touched = 'no' | 'maybe' | 'yes'

export class JackdawError extends Error {
  readonly code: ErrorCode
  readonly touched: Touched

  constructor(name: string, code: ErrorCode, touched: Touched, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause })
    this.name = name
    this.code = code
    this.touched = touched
  }
}

/** The server returned an error. */
export class ServerError extends JackdawError {
  /** The first word of the error: `ERR`, `WRONGTYPE`, `OOM`, `OVERLIMIT`, `TRYAGAIN` and others. */
  readonly replyCode: string

  /** `text` is the whole error reply. Use `serverErrorOf` to create the matching subclass. */
  constructor(
    text: string,
    name: string = 'ServerError',
    code: ErrorCode = 'REFUSED',
    touched: Touched = TOUCHED.get(replyCodeOf(text)) ?? 'no',
  ) {
    super(name, code, touched, text)
    this.replyCode = replyCodeOf(text)
  }

  /** Whether the error is temporary, so that a retry of the call may succeed. */
  get transient(): boolean {
    return this.replyCode === 'TRYAGAIN' || this.replyCode === 'OUTCOMEUNKNOWN'
  }
}

/**
 * The write was refused, because the option `ack` requires a replica to acknowledge it and no
 * replica is reachable. Nothing was written.
 */
export class NoReplicasError extends ServerError {
  constructor(text: string) {
    super(text, 'NoReplicasError', 'NO_REPLICAS', 'no')
  }
}

/**
 * The write was stored, but the replicas or the disk did not acknowledge it in time. It may be lost
 * if its primary crashes.
 */
export class NotConfirmedError extends ServerError {
  constructor(text: string) {
    super(text, 'NotConfirmedError', 'NOT_CONFIRMED', 'yes')
  }
}

/**
 * The server rejects the login (`replyCode` is `WRONGPASS`), requires one (`NOAUTH`, `DENIED`), or
 * the user lacks a permission (`NOPERM`). The client does not repeat the call.
 */
export class AccessDeniedError extends ServerError {
  constructor(text: string) {
    super(text, 'AccessDeniedError', 'ACCESS_DENIED', 'no')
  }
}

const ACCESS_CODES: ReadonlySet<string> = new Set(['WRONGPASS', 'NOAUTH', 'DENIED', 'NOPERM'])

/** Returns the matching subclass for an error reply. */
export function serverErrorOf(text: string): ServerError {
  const replyCode = replyCodeOf(text)
  if (ACCESS_CODES.has(replyCode)) return new AccessDeniedError(text)
  if (replyCode === 'NOREPLICAS') return new NoReplicasError(text)
  return replyCode === 'NOTCONFIRMED' ? new NotConfirmedError(text) : new ServerError(text)
}

function replyCodeOf(text: string): string {
  return /^\S*/.exec(text)?.[0] ?? ''
}

/** The codes after which data may have changed, as in the server's catalogue of errors. */
const TOUCHED: ReadonlyMap<string, Touched> = new Map([
  ['OUTCOMEUNKNOWN', 'maybe'],
  ['INTERNAL', 'maybe'],
  ['PARTIAL', 'yes'],
])

/**
 * A write was sent, but its response was lost, so it may or may not have been executed. The client
 * did not retry the write because it is not idempotent, or its retries have failed too.
 */
export class OutcomeUnknownError extends JackdawError {
  constructor(cause: unknown) {
    const why = cause instanceof Error ? cause.message : String(cause)
    super(
      'OutcomeUnknownError',
      'OUTCOME_UNKNOWN',
      'maybe',
      `the write may or may not have been executed: ${why}`,
      cause,
    )
  }
}

/** The call reached its time limit. */
export class TimeoutError extends JackdawError {
  constructor(timeoutMs: number, waitingFor: 'a connection' | 'the response', touched: Touched, cause?: unknown) {
    super(
      'TimeoutError',
      'TIMEOUT',
      touched,
      `no result within ${timeoutMs} ms, still waiting for ${waitingFor}`,
      cause,
    )
  }
}

/**
 * The call was aborted through the caller's `AbortSignal`, and `cause` is the signal's reason.
 * `name` and `code` are the same as in the `AbortError` of Node.js.
 */
export class AbortError extends JackdawError {
  constructor(reason: unknown, touched: Touched) {
    super('AbortError', 'ABORT_ERR', touched, 'the call was aborted', reason)
  }
}

/** No address was reachable. `cause` is an `AggregateError` with one error for each address. */
export class UnreachableError extends JackdawError {
  constructor(addresses: readonly string[], errors: readonly Error[]) {
    const last = errors.at(-1)?.message ?? 'nothing was tried'
    super(
      'UnreachableError',
      'UNREACHABLE',
      'no',
      `cannot connect to ${addresses.join(', ')}: ${last}`,
      new AggregateError(errors, last),
    )
  }
}

/** The connection was lost before the response, and all retries failed. Nothing was changed. */
export class ConnectionLostError extends JackdawError {
  constructor(address: string, why: string, cause?: unknown) {
    super('ConnectionLostError', 'CONNECTION_LOST', 'no', `the connection to ${address} ${why}`, cause)
  }
}

/**
 * The server sent invalid RESP or a reply over the client's limit, which closes the connection. A
 * reply of an unexpected type also causes this error, but leaves the connection open.
 */
export class ProtocolError extends JackdawError {
  constructor(message: string) {
    super('ProtocolError', 'PROTOCOL', 'maybe', message)
  }
}

/**
 * The call was refused, because the client already has as many calls in progress as the option
 * `maxPending` allows.
 */
export class TooManyRequestsError extends JackdawError {
  constructor(maxPending: number) {
    super(
      'TooManyRequestsError',
      'TOO_MANY_REQUESTS',
      'no',
      `${maxPending} calls are already running, the limit of maxPending`,
    )
  }
}

export class ClientClosedError extends JackdawError {
  constructor(touched: Touched = 'no') {
    super('ClientClosedError', 'CLOSED', touched, 'the client is closed')
  }
}

/** The value exceeds the server's limit, so it was not sent. */
export class ValueTooLargeError extends JackdawError {
  constructor(bytes: number, maxValueBytes: number) {
    super(
      'ValueTooLargeError',
      'VALUE_TOO_LARGE',
      'no',
      `a value or key of ${bytes} bytes; maxValueBytes of the server is ${maxValueBytes}`,
    )
  }
}

/** The value of the key is not JSON. The message does not contain the value. */
export class NotJsonError extends JackdawError {
  constructor(key: string) {
    super('NotJsonError', 'NOT_JSON', 'no', `the value of \`${key}\` is not JSON`)
  }
}
