/** The responses with entries, as a client decodes them. */
import type { KindMessage, VersionMessage } from '../../../src/protocols/grpc/messages.ts'

export interface GetResponse {
  readonly value: Buffer
  readonly kind: KindMessage
  readonly version: VersionMessage
  readonly expires_at_ms: number
}

export interface EntryMessage extends GetResponse {
  readonly key: Buffer
}

export interface GetLeaseResponse {
  readonly entry: EntryMessage | null
  readonly token: VersionMessage | null
}

export interface SearchResponse {
  readonly entries: readonly EntryMessage[]
  readonly cursor: Buffer
}
