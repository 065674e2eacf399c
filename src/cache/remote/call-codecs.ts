/** The parts that the calls of `call-table.ts` and `lock-calls.ts` share. */

import * as proto from '../../generated/peer.ts'
import { ByteReader } from '../../lib/bytes.ts'
import { type Codec, decode, encode } from '../../lib/protobuf.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry } from '../../model/entry-codec.ts'
import { CacheError } from '../../model/errors.ts'
import type { Call } from './member-calls.ts'
import { errorCode } from './operation-messages.ts'

export function call<Q, R>(kind: proto.CallKind, request: Codec<Q>, response: Codec<R>): Call<Q, R> {
  return { kind, request, response }
}

/** The response to a call that the receiver may refuse or fail. */
export type Reply<T> = T | 'refused' | CacheError

/** Adds failures to the codec of a message that begins like `Reply` of `peer.proto`. */
export function reply<T>(codec: Codec<T>): Codec<Reply<T>> {
  return {
    encode: (value) => {
      if (value === 'refused') return encode(proto.Reply, { failure: { code: '', message: '' } })
      return value instanceof CacheError ? encode(proto.Reply, { failure: value }) : codec.encode(value)
    },
    decode: (bytes) => {
      const { failure } = decode(proto.Reply, bytes)
      if (failure === undefined) return codec.decode(bytes)
      return failure.code === '' ? 'refused' : new CacheError(errorCode(failure.code), failure.message)
    },
  }
}

/** Decodes consecutive entries, which then refer to `bytes`. */
export function decodeEntries(bytes: Buffer): Entry[] {
  const entries: Entry[] = []
  for (const reader = new ByteReader(bytes); reader.remaining > 0; ) entries.push(decodeEntry(reader, new Entry()))
  return entries
}
