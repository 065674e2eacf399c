/**
 * Progress: how many entries of a stream a consumer group has read, and how many it has left. The
 * rules are those of Redis (`t_stream.c`). The numbers are derived from counters, never by counting
 * entries, so a number is `UNKNOWN` if deleted entries could make it wrong.
 */
import { type Group, UNKNOWN } from './groups.ts'
import { compareIds, LOWEST_ID, type Stream } from './stream.ts'

export class Progress {
  /** The ID of the first entry, or 0-0. */
  readonly firstId: Buffer
  readonly #stream: Stream

  /** Without `firstId`, reads the first ID of the stream, which moves its cursor. */
  constructor(stream: Stream, firstId: Buffer = stream.first() ? Buffer.from(stream.entry.id) : LOWEST_ID) {
    this.#stream = stream
    this.firstId = firstId
  }

  /** Updates the position and the read count of a group that has read the entry `id`. */
  advance(group: Group, id: Buffer): void {
    group.entriesRead = this.#isCounted(group) ? group.entriesRead + 1 : this.entriesUpTo(id)
    group.lastId = id
  }

  /** Returns the number of entries that the group has not read, or `UNKNOWN`. */
  lagOf(group: Group): number {
    const { entriesAdded, length } = this.#stream
    if (length === 0) return 0
    const read = this.#isCounted(group) ? group.entriesRead : this.entriesUpTo(group.lastId)
    return read === UNKNOWN ? UNKNOWN : entriesAdded - read
  }

  /**
   * Whether the group's counter of read entries (`entriesRead`) is reliable. That requires the
   * counter to be known, and no entry after the group's last delivered ID to have been deleted or
   * trimmed.
   */
  #isCounted({ entriesRead, lastId }: Group): boolean {
    if (entriesRead === UNKNOWN || compareIds(lastId, this.firstId) < 0) return false
    return compareIds(this.#stream.maxDeletedId, lastId) < 0
  }

  entriesUpTo(id: Buffer): number {
    const { entriesAdded, length, lastId, maxDeletedId } = this.#stream
    const toLast = compareIds(id, lastId)
    if (toLast >= 0) return toLast === 0 ? entriesAdded : UNKNOWN
    const toFirst = compareIds(id, this.firstId)
    if (toFirst > 0 || compareIds(maxDeletedId, this.firstId) >= 0) return UNKNOWN
    return entriesAdded - length + (toFirst === 0 ? 1 : 0)
  }
}
