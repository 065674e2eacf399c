/**
 * Checks that in-sync copies are equal. When a primary finishes a message of a replication stream,
 * the watch records the entries of its slots. When the replica has applied that message, its
 * in-sync copies must have exactly these entries. Only expired and invalidated entries may differ,
 * because each member has its own clock and receives rules outside the stream.
 *
 * The watch only reads. It lists the entries of a slot again when the digest has changed.
 */
import type { Entry } from '../../../src/model/entry.ts'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { compareStamps, formatVersion, type Stamp } from '../../../src/model/version.ts'
import { sameTerm, type Term } from '../../../src/placement/index.ts'
import { FrameWriter, MESSAGE_HEADER_BYTES } from '../../../src/replication/stream/frames.ts'
import { ReplicationReceiver } from '../../../src/replication/stream/receiver.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import type { SlotDigest } from '../../../src/store/store.ts'
import type { Instance } from '../../support/cluster.ts'
import type { Verdict } from './verdict.ts'

/** A difference shows again with each message. The watch stops after so many different ones. */
const MAX_REPORTS = 3

/** A slot of a primary at one moment. */
interface Content {
  readonly slot: number
  readonly term: Term | null
  readonly digest: SlotDigest | null
  /** Without their values. */
  readonly entries: readonly Entry[]
}

/** What a primary had when it finished a message. */
interface Sent {
  readonly primary: Instance
  readonly stamp: Stamp
  readonly contents: readonly Content[]
}

/** The member whose code runs now. Senders and receivers do not know their member. */
let running: { readonly watch: StreamWatch; readonly instance: Instance } | null = null

const { finish } = FrameWriter.prototype
FrameWriter.prototype.finish = function (epoch, sequence, stamp, ...rest) {
  const message = finish.call(this, epoch, sequence, stamp, ...rest)
  running?.watch.finished(running.instance, message, stamp)
  return message
}
const { received } = ReplicationReceiver.prototype
ReplicationReceiver.prototype.received = function (message) {
  received.call(this, message)
  running?.watch.received(running.instance, this, message)
}
/** The streams of the copies that a receiver has updated. */
const streamsOf = new WeakMap<ReplicationReceiver, SlotStreams>()
const { cover } = SlotStreams.prototype
SlotStreams.prototype.cover = function (slot, stream, term) {
  streamsOf.set(stream, this)
  cover.call(this, slot, stream, term)
}

export class StreamWatch {
  readonly #verdict: Verdict
  /** By `idOf`: the messages that no replica has applied yet. */
  readonly #sent = new Map<string, Sent>()
  /** By member and slot: the last content. */
  readonly #contents = new Map<Instance, (Content | undefined)[]>()
  /** By `nameOf`: the entries that have expired, or were invalidated by a tag, at any member. */
  readonly #ended = new Set<string>()
  readonly #reported = new Set<string>()
  #comparisons = 0

  constructor(verdict: Verdict) {
    this.#verdict = verdict
  }

  started(instance: Instance): void {
    this.#contents.set(instance, new Array(SLOT_COUNT))
    const own = { watch: this, instance }
    const run = instance.clock.run.bind(instance.clock)
    instance.clock.run = (fn) => {
      const outer = running
      running = own
      try {
        run(fn)
      } finally {
        running = outer
      }
    }
    const { replication } = instance.node.internals
    const dropped = replication.onEntryDropped.bind(replication)
    replication.onEntryDropped = (entry, slot, evicted) => {
      if (!evicted && !entry.tombstone) this.#ended.add(nameOf(entry))
      dropped(entry, slot, evicted)
    }
    const invalidated = replication.onEntryInvalidated.bind(replication)
    replication.onEntryInvalidated = (entry, slot) => {
      this.#ended.add(nameOf(entry))
      invalidated(entry, slot)
    }
  }

  /** Fails a run in which the hooks have not worked. */
  judge(): void {
    if (this.#comparisons === 0) this.#verdict.broken('in-sync copies are equal', 'no copy was ever compared')
  }

  finished(primary: Instance, message: Buffer, stamp: Stamp): void {
    const { replication } = primary.node.internals
    const known = this.#contents.get(primary) as (Content | undefined)[]
    const contents: Content[] = []
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!replication.isPrimary(slot)) continue
      const term = replication.term(slot)
      const digest = digestOf(primary, slot)
      let content = known[slot]
      if (content === undefined || content.term !== term || !sameDigest(content.digest, digest)) {
        content = { slot, term, digest, entries: entriesOf(primary, slot) }
        known[slot] = content
      }
      contents.push(content)
    }
    this.#sent.set(idOf(primary.name, message), { primary, stamp: { ms: stamp.ms, counter: stamp.counter }, contents })
  }

  received(replica: Instance, receiver: ReplicationReceiver, message: Buffer): void {
    const id = idOf(receiver.peer.name, message)
    const sent = this.#sent.get(id)
    // Heartbeats and repeated messages have no record. A message of an old epoch is not applied.
    if (sent === undefined || compareStamps(receiver.position, sent.stamp) !== 0) return
    this.#sent.delete(id)
    const { replication } = replica.node.internals
    for (const content of sent.contents) {
      const { slot, term, digest } = content
      // A copy that the new owner does not stream stays at the position of the transfer.
      if (streamsOf.get(receiver)?.of(slot) !== receiver || !replication.isInSync(slot)) continue
      if (!sameTerm(replication.term(slot), term)) continue
      this.#comparisons++
      if (this.#reported.size < MAX_REPORTS && !sameDigest(digest, digestOf(replica, slot)))
        this.#compare(sent.primary, replica, content)
    }
  }

  #compare(primary: Instance, replica: Instance, { slot, entries }: Content): void {
    const [wanted, found] = [byName(entries), byName(entriesOf(replica, slot))]
    for (const [name, entry] of [...wanted, ...found]) {
      if (wanted.has(name) === found.has(name) || this.#ended.has(name)) continue
      if (hasEndedAt(primary, entry) || hasEndedAt(replica, entry)) continue
      const difference = wanted.has(name)
        ? `lacks ${name}, which ${primary.name} had`
        : `has ${name}, which ${primary.name} did not have`
      const what = `slot ${slot} at ${replica.name} is in sync and ${difference} at this position of the stream`
      if (!this.#reported.has(what)) this.#verdict.broken('in-sync copies are equal', what)
      this.#reported.add(what)
      return
    }
  }
}

/** The header has the epoch, the sequence number and a stamp that the member uses only once. */
function idOf(primary: string, message: Buffer): string {
  return primary + message.toString('latin1', 0, MESSAGE_HEADER_BYTES)
}

function nameOf(entry: Entry): string {
  return `${entry.tombstone ? 'the tombstone ' : ''}${entry.keyBytes()} of ${formatVersion(entry)}`
}

function byName(entries: readonly Entry[]): Map<string, Entry> {
  return new Map(entries.map((entry) => [nameOf(entry), entry]))
}

/** `null` while the store has hidden entries, because `slotDigest` would remove them. */
function digestOf({ node }: Instance, slot: number): SlotDigest | null {
  const { store } = node.internals
  return store.hasHiddenEntries ? null : store.slotDigest(slot)
}

function sameDigest(one: SlotDigest | null, other: SlotDigest | null): boolean {
  return one !== null && other !== null && one.high === other.high && one.low === other.low
}

function entriesOf({ node }: Instance, slot: number): Entry[] {
  const entries: Entry[] = []
  node.internals.store.scanSlot(slot, null, (entry) => {
    entries.push(entry.copy(false))
    return true
  })
  return entries
}

/** Whether the entry has expired by the member's clock, or one of its rules covers the entry. */
function hasEndedAt({ node }: Instance, entry: Entry): boolean {
  if (!entry.tombstone && entry.isExpired(node.cache.nowMs)) return true
  const { key, keyStart, keyEnd } = entry
  return node.internals.store.rules.covers(key, keyStart, keyEnd, entry.ms, entry.counter)
}
