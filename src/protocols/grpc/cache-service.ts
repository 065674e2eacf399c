/**
 * Cache service: the calls of cache.proto. Each one translates a request for the cache and
 * the result for the client.
 */
import type { ServerWritableStream } from '@grpc/grpc-js'
import type { Limits } from '../../cache/cache.ts'
import { Condition, ExpiryMode, Flag, MAX_REFRESH_MS, Op, Operation } from '../../cache/operation.ts'
import { CacheError, type Done, mapDone } from '../../model/errors.ts'
import { tagList } from '../../model/tags.ts'
import type { KeyWatches } from '../requests/key-watches.ts'
import { type LeaseReads, MAX_LEASE_MS, releaseOf } from '../requests/lease-reads.ts'
import { deleteInParallel, executeInParallel } from '../requests/parallel-operations.ts'
import { keyNotFound, type UserCache } from '../requests/user-cache.ts'
import {
  type DeleteLeaseRequest,
  type DeleteLeaseResponse,
  type DeleteManyRequest,
  type DeleteManyResponse,
  type DeleteRequest,
  type DeleteResponse,
  type EntryMessage,
  type ExpireRequest,
  entryMessage,
  type FlushResponse,
  type GetLeaseRequest,
  type GetLeaseResponse,
  type GetManyRequest,
  type GetManyResponse,
  type GetRequest,
  type GetResponse,
  type IncrementRequest,
  type IncrementResponse,
  type InvalidateRequest,
  type InvalidateResponse,
  readAck,
  readCondition,
  readKind,
  readMaxStaleMs,
  readMs,
  readTtlMs,
  readVersion,
  requireVersion,
  type SetManyRequest,
  type SetRequest,
  type SetResponse,
  versionMessage,
  type WatchRequest,
  type WatchResponse,
} from './messages.ts'
import { type Caller, type Methods, unary } from './method.ts'
import { type SearchCall, SearchStream, type SearchStreamOptions } from './search-stream.ts'
import { statusOf } from './status.ts'

type WatchCall = ServerWritableStream<WatchRequest, WatchResponse>

/** Maximum number of keys in a request, as over HTTP. */
const MAX_ITEMS = 10_000

export class CacheService {
  readonly #limits: Limits
  readonly #watches: KeyWatches
  readonly #leases: LeaseReads
  readonly #maxMessageBytes: number
  readonly #searchOptions: SearchStreamOptions

  /** `maxMessageBytes` limits the response to `GetMany`. */
  constructor(
    limits: Limits,
    watches: KeyWatches,
    leases: LeaseReads,
    maxMessageBytes: number,
    search: SearchStreamOptions,
  ) {
    this.#limits = limits
    this.#watches = watches
    this.#leases = leases
    this.#maxMessageBytes = maxMessageBytes
    this.#searchOptions = search
  }

  methods(): Methods {
    return {
      Get: unary<GetRequest, GetResponse>('get', (request, done, caller) => this.#get(request, done, caller)),
      Set: unary<SetRequest, SetResponse>('set', (request, done, caller) => this.#set(request, done, caller)),
      Delete: unary<DeleteRequest, DeleteResponse>('del', (request, done, caller) =>
        this.#delete(request, done, caller),
      ),
      Increment: unary<IncrementRequest, IncrementResponse>('incrby', (request, done, caller) =>
        this.#increment(request, done, caller),
      ),
      Expire: unary<ExpireRequest, object>('pexpire', (request, done, caller) => this.#expire(request, done, caller)),
      GetLease: unary<GetLeaseRequest, GetLeaseResponse>('getlease', (request, done, caller) =>
        this.#getLease(request, done, caller),
      ),
      DeleteLease: unary<DeleteLeaseRequest, DeleteLeaseResponse>('dellease', (request, done, caller) =>
        this.#deleteLease(request, done, caller),
      ),
      GetMany: unary<GetManyRequest, GetManyResponse>('get', (request, done, caller) =>
        this.#getMany(request, done, caller),
      ),
      SetMany: unary<SetManyRequest, object>('set', (request, done, caller) => this.#setMany(request, done, caller)),
      DeleteMany: unary<DeleteManyRequest, DeleteManyResponse>('del', (request, done, caller) =>
        this.#deleteMany(request, done, caller),
      ),
      Watch: { permission: 'search', run: (call: WatchCall, cache) => this.#watch(call, cache) },
      Search: { permission: 'search', run: (call: SearchCall, cache) => this.#search(call, cache) },
      Flush: unary<object, FlushResponse>('flushall', (_request, done, { cache }) => cache.flush(done)),
      Invalidate: unary<InvalidateRequest, InvalidateResponse>('invalidate', (request, done, caller) =>
        this.#invalidate(request, done, caller),
      ),
    }
  }

  #get({ key, max_stale_ms }: GetRequest, done: Done<GetResponse>, { cache }: Caller): void {
    const operation = new Operation().reset(Op.Get).setKey(key)
    operation.maxStaleMs = readMaxStaleMs(max_stale_ms)
    cache.execute(operation, (error, outcome) => {
      if (error !== null) {
        done(error, null)
      } else if (outcome.entry === null) {
        done(keyNotFound(), null)
      } else {
        const { key: _, ...found } = entryMessage(outcome.entry)
        done(null, found)
      }
    })
  }

  #set(request: SetRequest, done: Done<SetResponse>, caller: Caller): void {
    const { key, value } = request
    const operation = new Operation().reset(Op.Set).setKey(key).setValue(value).setTags(tagList(request.tags))
    operation.ack = readAck(request.ack)
    operation.requester = caller
    readCondition(operation, request)
    if (request.ttl_ms !== undefined) operation.setExpiry(ExpiryMode.In, readTtlMs(request.ttl_ms))
    else if (request.keep_ttl === true) operation.setExpiry(ExpiryMode.Keep)
    if (request.keep_tags && request.tags.length > 0)
      throw new CacheError('BODY_INVALID', 'send either tags or keep_tags')
    if (request.keep_tags) operation.flags |= Flag.KeepTags
    // The cache rejects a value over the limit, so the value need not be parsed before.
    if (value.length <= this.#limits.maxValueBytes) operation.kind = readKind(request.kind, value)
    caller.cache.execute(operation, (error, outcome) => {
      if (error !== null) done(error, null)
      else if (!outcome.written && operation.condition !== Condition.Always) done(notMet(), null)
      else done(null, { existed: outcome.existed, version: versionMessage(outcome) })
    })
  }

  #delete({ key, if_version, ack }: DeleteRequest, done: Done<DeleteResponse>, caller: Caller): void {
    const operation = new Operation().reset(Op.Delete).setKey(key)
    operation.ack = readAck(ack)
    operation.requester = caller
    if (if_version !== null) requireVersion(operation, 'if_version', if_version)
    caller.cache.execute(operation, (error, outcome) => {
      if (error !== null) done(error, null)
      else if (!outcome.written && operation.condition !== Condition.Always) done(notMet(), null)
      else done(null, { existed: outcome.existed })
    })
  }

  #increment({ key, by = '1', ttl_ms, ack }: IncrementRequest, done: Done<IncrementResponse>, caller: Caller): void {
    const operation = new Operation().reset(Op.Increment).setKey(key).setValue(Buffer.from(by))
    if (ttl_ms !== undefined) operation.setExpiry(ExpiryMode.In, readTtlMs(ttl_ms)).flags = Flag.KeepOldExpiry
    operation.ack = readAck(ack)
    operation.requester = caller
    caller.cache.execute(operation, (error, outcome) => {
      if (error !== null) done(error, null)
      else done(null, { value: String(outcome.entry?.valueBytes()) })
    })
  }

  #expire({ key, ttl_ms, ack }: ExpireRequest, done: Done<object>, caller: Caller): void {
    const operation = new Operation().reset(Op.Expire).setKey(key)
    if (ttl_ms !== undefined) operation.setExpiry(ExpiryMode.In, readTtlMs(ttl_ms))
    operation.ack = readAck(ack)
    operation.requester = caller
    caller.cache.execute(operation, (error, outcome) => {
      if (error !== null) done(error, null)
      else if (outcome.existed) done(null, {})
      else done(keyNotFound(), null)
    })
  }

  #getLease(
    { key, lease_ms, wait_ms, refresh_ms }: GetLeaseRequest,
    done: Done<GetLeaseResponse>,
    caller: Caller,
  ): void {
    const leaseMs = readMs('lease_ms', lease_ms, 1, MAX_LEASE_MS)
    const waitMs = readMs('wait_ms', wait_ms, 0, MAX_LEASE_MS)
    const refreshMs = readMs('refresh_ms', refresh_ms, 0, MAX_REFRESH_MS)
    caller.cache.checkLease(key)
    this.#leases.read(
      { database: 0, key, leaseMs, waitMs, refreshMs, requester: caller },
      ({ error, entry, token }) => {
        if (error !== null) done(error, null)
        else done(null, { entry: entry && { ...entryMessage(entry), key }, token })
      },
    )
  }

  #deleteLease({ key, token }: DeleteLeaseRequest, done: Done<DeleteLeaseResponse>, { cache }: Caller): void {
    cache.execute(
      releaseOf(key, readVersion('token', token)),
      mapDone(done, ({ written }) => ({ ended: written })),
    )
  }

  #getMany({ keys, max_stale_ms }: GetManyRequest, done: Done<GetManyResponse>, { cache }: Caller): void {
    const maxStaleMs = readMaxStaleMs(max_stale_ms)
    const operations = checkCount(keys).map((key) => {
      const operation = new Operation().reset(Op.Get).setKey(key)
      operation.maxStaleMs = maxStaleMs
      return operation
    })
    const found: (EntryMessage | undefined)[] = new Array(keys.length).fill(undefined)
    let bytes = 0
    executeInParallel(
      cache,
      this.#searchOptions.clock,
      operations,
      (index, { entry }) => {
        if (entry === null) return
        bytes += entry.bytes
        if (bytes <= this.#maxMessageBytes) found[index] = { ...entryMessage(entry), key: keys[index] as Buffer }
      },
      (error) => {
        if (error !== null) done(error, null)
        else if (bytes <= this.#maxMessageBytes) done(null, { entries: found.filter((entry) => entry !== undefined) })
        else done(new CacheError('MESSAGE_TOO_LARGE', `the entries are over ${this.#maxMessageBytes} bytes`), null)
      },
    )
  }

  #setMany({ pairs, ttl_ms, ack: sentAck }: SetManyRequest, done: Done<object>, caller: Caller): void {
    const ttlMs = ttl_ms === undefined ? null : readTtlMs(ttl_ms)
    const ack = readAck(sentAck)
    const requests = checkCount(pairs).map(({ key, value, kind, tags }) => ({
      key,
      value,
      kind: readKind(kind, value),
      ttlMs,
      tags: tagList(tags),
      ack,
      requester: caller,
    }))
    caller.cache.setMany(requests, (error, result) => {
      const failure = error === null ? result.error : error
      if (failure === null) done(null, {})
      else done(failure, null)
    })
  }

  #deleteMany({ keys, ack }: DeleteManyRequest, done: Done<DeleteManyResponse>, caller: Caller): void {
    deleteInParallel(
      caller.cache,
      this.#searchOptions.clock,
      checkCount(keys),
      readAck(ack),
      caller,
      (error, deleted) => {
        if (error === null) done(null, { deleted })
        else done(error, null)
      },
    )
  }

  #watch(call: WatchCall, { user }: UserCache): void {
    if (call.cancelled) return
    const stop = this.#watches.start(call.request.prefix, user, {
      write: (changes, sent) =>
        call.write(
          {
            changes: changes.map(({ cause, key }) => ({
              cause: `CAUSE_${cause.toUpperCase()}`,
              key: Buffer.from(key, 'latin1'),
            })),
          },
          sent,
        ),
      end: (reason) => call.emit('error', statusOf(reason)),
    })
    call.on('cancelled', stop)
  }

  #invalidate({ prefix, tags, dry_run }: InvalidateRequest, done: Done<InvalidateResponse>, { cache }: Caller): void {
    if (prefix.length > 0 === tags.length > 0) throw new CacheError('QUERY_INVALID', 'send either prefix or tags')
    const group = tags.length > 0 ? { tags } : prefix
    if (dry_run)
      cache.count(
        group,
        mapDone(done, (keys) => ({ keys })),
      )
    else cache.invalidate(group, done)
  }

  #search(call: SearchCall, cache: UserCache): void {
    const { prefix, suffix, cursor, values } = call.request
    if (cursor.length > this.#limits.maxKeyBytes)
      throw new CacheError('QUERY_INVALID', 'cursor must come from an earlier page')
    const scan = cache.scan({ prefix, suffix, after: cursor.length === 0 ? null : cursor, values })
    new SearchStream(call, scan, this.#searchOptions).start()
  }
}

function notMet(): CacheError {
  return new CacheError('PRECONDITION_FAILED', 'a condition of the request is not met')
}

function checkCount<T>(items: readonly T[]): readonly T[] {
  if (items.length > MAX_ITEMS) throw new CacheError('BODY_TOO_LARGE', `the request has more than ${MAX_ITEMS} keys`)
  return items
}
