/**
 * Subscription reports: collects the subscriptions of the whole cluster for the PUBSUB command.
 * Each member knows only the subscriptions of its own clients, so every PUBSUB call asks the other
 * members, except on the port for cluster clients.
 *
 * The members return all channel and pattern names, because they do not know which user is asking.
 * The PUBSUB command then hides the names that its user must not see. Lists of names are built and
 * read in time slices.
 */
import type { Cluster, MemberCall } from '../../cache/cache.ts'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import { matchesGlob } from '../../lib/glob.ts'
import { decode, encodeWithBulk, mapped, required } from '../../lib/protobuf.ts'
import { forEachInSlices } from '../../lib/time-slice.ts'
import { CacheError, type Done, mapDone } from '../../model/errors.ts'
import type { ChannelKind, PubSub } from './pubsub.ts'

/**
 * The limit for the total bytes of channel or pattern names that one member returns for a PUBSUB
 * command.
 */
const MAX_REPORT_BYTES = 16 * 1024 * 1024

export interface NameQuery {
  readonly kind: ChannelKind | 'pattern'
  /** A glob pattern that the names must match. `null` for all names. */
  readonly matching: Buffer | null
}

interface CountQuery {
  readonly kind: ChannelKind
  readonly channels: readonly Buffer[]
}

const { CHANNEL, SHARD, PATTERN } = proto.SubscriptionKind
const KIND_NUMBERS = { channel: CHANNEL, shard: SHARD, pattern: PATTERN }
const KINDS: Record<number, NameQuery['kind']> = { [CHANNEL]: 'channel', [SHARD]: 'shard', [PATTERN]: 'pattern' }

/** The call that asks a member for the number of its subscribers of each channel. */
const SUBSCRIBERS: MemberCall<CountQuery, readonly number[]> = {
  kind: CallKind.SUBSCRIBERS,
  request: mapped(
    proto.SubscribersRequest,
    ({ kind, channels }) => ({ isSharded: kind === 'shard', channels }),
    ({ isSharded, channels }): CountQuery => ({ kind: isSharded ? 'shard' : 'channel', channels }),
  ),
  response: mapped(
    proto.SubscribersResponse,
    (counts) => ({ counts }),
    ({ counts }) => counts,
  ),
}
/**
 * The call that asks a member for its subscribed channels or patterns, each prefixed with its
 * length. The response is `null` if they exceed `MAX_REPORT_BYTES`.
 */
const NAMES: MemberCall<NameQuery, Buffer | null> = {
  kind: CallKind.SUBSCRIBED_NAMES,
  request: mapped(
    proto.SubscribedNamesRequest,
    ({ kind, matching }) => ({ kind: KIND_NUMBERS[kind], matching: matching ?? undefined }),
    ({ kind, matching = null }) => ({ kind: required(KINDS[kind], 'the kind of subscriptions'), matching }),
  ),
  response: {
    encode: (names) =>
      encodeWithBulk(proto.SubscribedNamesResponse, {}, names === null ? [] : [(writer) => writer.raw(names)]),
    decode: (bytes) => decode(proto.SubscribedNamesResponse, bytes).names ?? null,
  },
}

type Members = Pick<Cluster, 'ask' | 'answer'>

export class SubscriptionReports {
  readonly #cluster: Members
  readonly #pubsub: PubSub

  constructor(cluster: Members, pubsub: PubSub, clock: Clock) {
    this.#cluster = cluster
    this.#pubsub = pubsub
    cluster.answer(SUBSCRIBERS, (query, respond) => respond(this.#subscribersHere(query)))
    cluster.answer(NAMES, (query, respond) => {
      const names = new ByteWriter()
      const add = (name: string): boolean => {
        if (matches(query, name)) names.block(Buffer.from(name, 'latin1'))
        return names.length <= MAX_REPORT_BYTES
      }
      forEachInSlices(clock, this.#pubsub.names(query.kind), add, () =>
        respond(names.length <= MAX_REPORT_BYTES ? names.view() : null),
      )
    })
  }

  /** Counts the subscribers of each channel, at this member and at `members`. */
  subscribers(query: CountQuery, members: readonly string[], done: Done<readonly number[]>): void {
    const sum = (reports: readonly (readonly number[])[]): number[] =>
      this.#subscribersHere(query).map((here, i) => reports.reduce((all, counts) => all + (counts[i] ?? 0), here))
    this.#cluster.ask(members, SUBSCRIBERS, query, mapDone(done, sum))
  }

  /**
   * Lists the subscribed channels or patterns of this member and of `members`, as latin1 strings
   * without duplicates. The iterator yields `null` in place of each duplicate or non-matching name,
   * so that the caller can yield to the event loop even during a long stretch of such names.
   */
  names(query: NameQuery, members: readonly string[], done: Done<Iterable<string | null>>): void {
    this.#cluster.ask(members, NAMES, query, (error, reports) => {
      if (error !== null) done(error, null)
      else if (reports.every((report) => report !== null)) done(null, this.#merged(query, reports))
      else done(new CacheError('MESSAGE_TOO_LARGE', `a member has more than ${MAX_REPORT_BYTES} bytes of names`), null)
    })
  }

  *#merged(query: NameQuery, reports: readonly Buffer[]): Iterable<string | null> {
    const seen = new Set<string>()
    const once = (name: string): string | null => (seen.size < seen.add(name).size ? name : null)
    for (const name of this.#pubsub.names(query.kind)) yield matches(query, name) ? once(name) : null
    for (const report of reports)
      for (const reader = new ByteReader(report); reader.remaining > 0; ) yield once(reader.block().toString('latin1'))
  }

  #subscribersHere({ kind, channels }: CountQuery): number[] {
    return channels.map((channel) => this.#pubsub.subscribers(channel.toString('latin1'), kind))
  }
}

function matches({ matching }: NameQuery, name: string): boolean {
  return matching === null || matchesGlob(matching, Buffer.from(name, 'latin1'))
}
