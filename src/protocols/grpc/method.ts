/**
 * Methods: defines each method of a gRPC service as a handler with the permission that it needs,
 * and adapts the handlers to grpc-js.
 */
import type {
  Metadata,
  ServerUnaryCall,
  ServerWritableStream,
  ServiceDefinition,
  sendUnaryData,
  UntypedHandleCall,
  UntypedServiceImplementation,
} from '@grpc/grpc-js'
import type { Requester } from '../../cache/operation.ts'
import type { Permission } from '../../connections/client-login.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import { CacheError, type Done } from '../../model/errors.ts'
import { Timing } from '../../model/timing.ts'
import type { RequestLog } from '../../observability/request-log.ts'
import { ErrorBoundary, rethrowIfFatal } from '../../requests/error-boundary.ts'
import type { UserCache } from '../../requests/user-cache.ts'
import { statusOf } from './status.ts'

/**
 * The client of one call, as a handler sees it. `gone` is true if the call was cancelled or its
 * deadline has passed.
 */
export interface Caller extends Requester {
  /** The cache, restricted to the permissions of the logged-in user. */
  readonly cache: UserCache
}

/**
 * A request in a box, from which its handler takes it. grpc-js keeps the box until a full garbage
 * collection (`call-memory.ts`), and the keys and values of a request are views of its message.
 */
type Box = [request?: unknown]

type Call = ServerUnaryCall<Box, unknown> & ServerWritableStream<Box, unknown>

export interface Method {
  readonly permission: Permission
  /**
   * Set if the request is a list. Returns the number of keys in the encoded request, or throws
   * `CacheError`. The request is decoded only once the work limit has admitted it.
   */
  readonly keysIn?: (message: Buffer) => number
  /**
   * Serves one call, and may throw, or reject with, `CacheError`. `callback` sends the response,
   * and is absent if the response is a stream. A response that is a `Buffer` is already encoded.
   */
  readonly run: (
    request: never,
    call: Call,
    cache: UserCache,
    callback?: sendUnaryData<unknown>,
  ) => void | Promise<void>
}

/** The methods of a service, by their names in the proto file. */
export type Methods = Readonly<Record<string, Method>>

/** Defines a method with one request message and one response message. */
export function unary<Request>(
  permission: Permission,
  handle: (request: Request, caller: Caller) => Promise<object>,
): Method {
  return {
    permission,
    run: async (request, call, cache, callback) => {
      const response = await handle(request, callerOf(call, cache))
      callback?.(null, response)
    },
  }
}

/**
 * Like `unary`, but the handler uses a callback. This saves a promise on the hot path, the reads
 * and writes of values.
 */
export function hotUnary<Request, Response>(
  permission: Permission,
  handle: (request: Request, done: Done<Response>, caller: Caller) => void,
): Method {
  return {
    permission,
    run: (request, call, cache, callback) => {
      const done: Done<Response> = (error, response) => {
        if (error !== null) callback?.(statusOf(error))
        else callback?.(null, response)
      }
      handle(request, done, callerOf(call, cache))
    },
  }
}

function callerOf(call: Call, cache: UserCache): Caller {
  return {
    cache,
    get gone() {
      return call.cancelled
    },
    hasGivenUp: () => call.cancelled,
  }
}

export interface MethodContext {
  readonly clock: Clock
  readonly logger: Logger
  readonly requests: RequestLog
}

/**
 * Returns the definition and the handlers of a service for grpc-js. `cacheOf` returns the cache for
 * the user of a call.
 */
export function serviceOf(
  definition: ServiceDefinition,
  methods: Methods,
  logins: { cacheOf(metadata: Metadata, timing: Timing, boundary: ErrorBoundary): UserCache },
  { clock, logger, requests }: MethodContext,
): [ServiceDefinition, UntypedServiceImplementation] {
  const handlerOf = ({ run, keysIn }: Method, decode: (message: Buffer) => unknown): UntypedHandleCall => {
    const handler = (call: Call, respond?: sendUnaryData<unknown>): void => {
      const timing = new Timing(clock).start()
      const cache = logins.cacheOf(call.metadata, timing, new ErrorBoundary(fail))
      // Only unary calls go to the slow log and to traces. The duration of a streamed response
      // depends on how fast its client reads.
      const callback: typeof respond =
        respond &&
        ((error, response) => {
          respond(error, response)
          const isTraced = requests.isTracing && call.metadata.get('traceparent').length > 0
          if (timing.update().durationMs < requests.thresholdMs && !isTraced) return
          requests.add({
            protocol: 'grpc',
            command: call.getPath().slice(1),
            key: cache.firstKey,
            clientAddress: call.getPeer(),
            timing,
            status: error === null ? 0 : error.code,
            headers: call.metadata.getMap(),
          })
        })
      function fail(error: unknown): void {
        rethrowIfFatal(error)
        if (!(error instanceof CacheError)) logger.error({ err: error, path: call.getPath() }, 'internal error')
        if (callback === undefined) call.emit('error', statusOf(error))
        else callback(statusOf(error))
      }
      const begin = (): void => {
        const sent = call.request.pop()
        const request = keysIn === undefined ? sent : readRequest(decode, sent as Buffer)
        const running = run(request as never, call, cache, callback)
        if (running instanceof Promise) running.catch(fail)
      }
      try {
        cache.whenAdmitted(keysIn?.(call.request[0] as Buffer) ?? 1, begin)
      } catch (error) {
        fail(error)
      }
    }
    return handler as UntypedHandleCall
  }
  const served = { ...definition }
  const handlers: UntypedServiceImplementation = {}
  for (const [name, method] of Object.entries(methods)) {
    const declared = definition[name] as ServiceDefinition[string]
    handlers[name] = handlerOf(method, declared.requestDeserialize)
    const boxed = (message: Buffer): Box => [
      method.keysIn === undefined ? declared.requestDeserialize(message) : message,
    ]
    const encoded = (response: object): Buffer =>
      Buffer.isBuffer(response) ? response : declared.responseSerialize(response)
    served[name] = { ...declared, requestDeserialize: boxed, responseSerialize: encoded }
  }
  return [served, handlers]
}

/** Calls `read` on an encoded request, and reports a failure as the client's error. */
export function readRequest<T>(read: (message: Buffer) => T, message: Buffer): T {
  try {
    return read(message)
  } catch {
    throw new CacheError('BODY_INVALID', 'the request is not a valid Protobuf message')
  }
}
