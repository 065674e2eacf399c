/**
 * Messages of cache.proto as proto-loader returns them, and their translation from and to the
 * types of the cache. Invalid fields cause a `CacheError`. `entry-encoding.ts` has the responses
 * with entries.
 */
import { AckMode, Condition, MAX_STALE_MS, type Operation, type Outcome } from '../../cache/operation.ts'
import { ValueKind } from '../../model/entry.ts'
import { CacheError } from '../../model/errors.ts'
import { MAX_WRITER_BYTES, type Version } from '../../model/version.ts'
import { isJson } from '../../requests/json-scanner.ts'

/**
 * A protobuf enum as proto-loader decodes it: the name of the value, or its number if the proto
 * file of this server does not list it.
 */
export type KindMessage = 'KIND_UNSPECIFIED' | 'KIND_STRING' | 'KIND_JSON' | number

/**
 * A protobuf enum as proto-loader decodes it: the name of the value, or its number if the proto
 * file of this server does not list it.
 */
export type AckMessage = 'ACK_UNSPECIFIED' | 'ACK_LOCAL' | 'ACK_REPLICA' | 'ACK_ALL' | number

export interface VersionMessage {
  readonly ms: number
  readonly counter: number
  readonly writer: string
}

/**
 * A 64-bit integer in a request. proto-loader decodes it to a decimal string, so that no digit is
 * lost.
 */
type Long = string

/** The version of an entry as a client sends it in a request, where `ms` is a decimal string. */
export interface SentVersion extends Omit<VersionMessage, 'ms'> {
  readonly ms: Long
}

export interface GetRequest {
  readonly key: Buffer
  readonly max_stale_ms?: number
}

export interface SetRequest {
  readonly key: Buffer
  readonly value: Buffer
  readonly kind: KindMessage
  readonly ttl_ms?: Long
  readonly keep_ttl?: boolean
  /** The name of the field of the protobuf `oneof` that the client has set, if any. */
  readonly condition?: 'if_absent' | 'if_present' | 'if_version' | 'if_lease'
  readonly if_absent?: boolean
  readonly if_present?: boolean
  readonly if_version?: SentVersion
  readonly if_lease?: SentVersion
  readonly tags: readonly Buffer[]
  readonly keep_tags: boolean
  readonly ack: AckMessage
}

export interface SetResponse {
  readonly existed: boolean
  readonly version: VersionMessage
}

export interface InvalidateRequest {
  readonly prefix: Buffer
  readonly tags: readonly Buffer[]
  readonly dry_run: boolean
}

export type InvalidateResponse = FlushResponse | { readonly keys: number }

export interface DeleteRequest {
  readonly key: Buffer
  readonly if_version: SentVersion | null
  readonly ack: AckMessage
}

export interface DeleteResponse {
  readonly existed: boolean
}

export interface IncrementRequest {
  readonly key: Buffer
  readonly by?: Long
  readonly ttl_ms?: Long
  readonly ack: AckMessage
}

export interface IncrementResponse {
  readonly value: Long
}

export interface ExpireRequest {
  readonly key: Buffer
  readonly ttl_ms?: Long
  readonly ack: AckMessage
}

export interface GetLeaseRequest {
  readonly key: Buffer
  readonly lease_ms: number
  readonly wait_ms: number
  readonly refresh_ms: number
}

export interface DeleteLeaseRequest {
  readonly key: Buffer
  readonly token: SentVersion | null
}

export interface DeleteLeaseResponse {
  readonly ended: boolean
}

export interface GetManyRequest {
  readonly keys: readonly Buffer[]
  readonly max_stale_ms?: number
}

export interface SetManyRequest {
  readonly pairs: readonly Pick<SetRequest, 'key' | 'value' | 'kind' | 'tags'>[]
  readonly ttl_ms?: Long
  readonly ack: AckMessage
}

export interface DeleteManyRequest {
  readonly keys: readonly Buffer[]
  readonly ack: AckMessage
}

export interface DeleteManyResponse {
  readonly deleted: number
}

export interface SearchRequest {
  readonly prefix: Buffer
  readonly suffix: Buffer
  readonly limit: number
  readonly cursor: Buffer
  readonly values: boolean
  readonly max_stale_ms?: number
}

export interface WatchRequest {
  readonly prefix: Buffer
}

export interface WatchResponse {
  readonly changes: readonly { readonly cause: string; readonly key: Buffer }[]
}

export interface FlushResponse {
  readonly unreached: readonly string[]
}

/** The longest TTL that a request may set: ten years of 365 days, as over HTTP. */
const MAX_TTL_MS = 10 * 365 * 86_400_000
const VERSION_MS_END = 2 ** 48
const VERSION_COUNTER_END = 2 ** 16

export function readKind(kind: KindMessage, value: Buffer): ValueKind {
  if (kind === 'KIND_UNSPECIFIED' || kind === 'KIND_STRING') return ValueKind.String
  if (kind !== 'KIND_JSON') throw new CacheError('BODY_INVALID', 'kind is not one of KIND_STRING and KIND_JSON')
  if (!isJson(value)) throw new CacheError('BODY_INVALID', 'the value is not valid JSON in UTF-8')
  return ValueKind.Json
}

const ACKS = new Map<AckMessage, AckMode>([
  ['ACK_LOCAL', AckMode.Local],
  ['ACK_REPLICA', AckMode.Replica],
  ['ACK_ALL', AckMode.All],
])

/**
 * Returns the acknowledgement mode of a request, or `fallback` if it has none. An unknown mode is
 * rejected, because it may ask for stronger guarantees than this server gives.
 */
export function readAck(ack: AckMessage, fallback: AckMode): AckMode {
  const mode = ack === 'ACK_UNSPECIFIED' ? fallback : ACKS.get(ack)
  if (mode === undefined) throw new CacheError('BODY_INVALID', 'ack is not one of ACK_LOCAL, ACK_REPLICA and ACK_ALL')
  return mode
}

export function readTtlMs(sent: Long): number {
  const ttlMs = Number(sent)
  if (ttlMs < 1 || ttlMs > MAX_TTL_MS) {
    throw new CacheError(
      'TTL_INVALID',
      'ttl_ms must be at least 1 and at most ten years (315360000000); omit it for none',
    )
  }
  return ttlMs
}

export function readMs(field: string, ms: number, least: number, most: number): number {
  if (ms < least || ms > most) throw new CacheError('BODY_INVALID', `${field} must be from ${least} to ${most}`)
  return ms
}

export function readMaxStaleMs(maxStaleMs: number): number {
  return readMs('max_stale_ms', maxStaleMs, 0, MAX_STALE_MS)
}

export function readVersion(field: string, sent: SentVersion | null | undefined): Version {
  const ms = Number(sent?.ms)
  if (
    !sent ||
    ms >= VERSION_MS_END ||
    sent.counter >= VERSION_COUNTER_END ||
    Buffer.byteLength(sent.writer) > MAX_WRITER_BYTES
  ) {
    throw new CacheError('BODY_INVALID', `${field} must come from an earlier response`)
  }
  return { ms, counter: sent.counter, writer: sent.writer }
}

export function requireVersion(
  operation: Operation,
  field: 'if_version' | 'if_lease',
  sent: SentVersion | undefined,
): void {
  const { ms, counter, writer } = readVersion(field, sent)
  operation.setVersion(ms, counter, writer).condition = field === 'if_lease' ? Condition.IfLease : Condition.IfVersion
}

export function readCondition(operation: Operation, request: SetRequest): void {
  if (request.if_absent === true) operation.condition = Condition.IfAbsent
  else if (request.if_present === true) operation.condition = Condition.IfPresent
  else if (request.condition === 'if_version' || request.condition === 'if_lease')
    requireVersion(operation, request.condition, request[request.condition])
}

export function versionMessage({ ms, counter, writer }: Outcome): VersionMessage {
  return { ms, counter, writer }
}
