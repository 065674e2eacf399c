/**
 * Explains where a key is and what is stored under it, for `GET /explain/{key}` and the console.
 * The value itself is not read. The result is passed to a callback instead of a promise, because a
 * script can call EXPLAIN and then needs the reply synchronously.
 */

import type { Cache, Removal, Topology } from '../cache/cache.ts'
import { Flag, Op, Operation } from '../cache/operation.ts'
import { tableOf } from '../lib/codes.ts'
import { durationOf } from '../lib/words.ts'
import { Entry, NEVER } from '../model/entry.ts'
import type { Done } from '../model/errors.ts'
import { ValueKind } from '../model/item.ts'
import { slotIn } from '../model/slot.ts'
import { storedKey } from '../model/stored-key.ts'
import { tagNames } from '../model/tags.ts'
import { formatVersion } from '../model/version.ts'
import type { KeyExplanation, ShownType } from './key-facts.ts'

const TYPES = tableOf(ValueKind, {
  String: 'string',
  Json: 'json',
  List: 'list',
  Set: 'set',
  Hash: 'hash',
  SortedSet: 'zset',
  Stream: 'stream',
} as const)

/**
 * Returns the type name that clients see: the name that Redis uses, or `json` for a string that was
 * written as JSON.
 */
export function shownType(kind: ValueKind): ShownType {
  return TYPES[kind] as ShownType
}

export function explainKey(
  cache: Pick<Cache, 'execute' | 'topology' | 'nowMs' | 'stampLeadMs'>,
  database: number,
  key: Buffer,
  done: Done<KeyExplanation>,
): void {
  const place = placeOf(cache.topology, slotIn(database, key))
  const read = new Operation().reset(Op.Get).setKey(key)
  read.flags = Flag.NoValue | Flag.NoTouch | Flag.AnyType
  cache.execute(read, (error, outcome) => {
    if (error !== null) return done(error, null)
    const { entry } = outcome
    if (entry === null) {
      cache.topology.removalOf(storedKey(database, key), ({ reason, ms }) => {
        const removal = { reason, ms: Math.max(0, ms - cache.stampLeadMs) }
        done(null, { ...place, value: null, absence: { ...removal, text: textOf(removal, cache.nowMs) } })
      })
      return
    }
    const { kind, expiresAtMs } = entry
    const value = {
      type: shownType(kind),
      bytes: outcome.length,
      expiresInMs: expiresAtMs === NEVER ? null : Math.max(0, expiresAtMs - cache.nowMs),
      writtenMs: outcome.ms - cache.stampLeadMs,
      writer: outcome.writer,
      version: formatVersion(outcome),
    }
    const describe = new Operation().reset(Op.Describe).setKey(key)
    describe.flags = Flag.WantTags
    cache.execute(describe, (failure, object) => {
      if (failure !== null) done(failure, null)
      else
        done(null, {
          ...place,
          absence: null,
          value: {
            ...value,
            tags: tagsOf(object.entry),
            memoryBytes: object.usage?.memoryBytes ?? 0,
            idleMs: object.usage?.idleMs ?? 0,
          },
        })
    })
  })
}

function tagsOf(list: Entry | null): string[] {
  return list === null ? [] : tagNames(new Entry().setTags(list.valueBytes())).map(String)
}

function textOf({ reason, ms }: Removal, nowMs: number): string {
  const ago = `${durationOf(Math.max(1000, nowMs - ms))} ago`
  switch (reason) {
    case 'evicted':
      return `It was evicted ${ago}, because the memory limit was reached. Raise maxMemoryBytes, or give large values a time to live.`
    case 'expired':
      return `It expired ${ago}: its time to live ran out. Reads do not extend it; GETEX does.`
    case 'deleted':
      return `A client deleted it ${ago}.`
    case 'invalidated':
      return `A client invalidated it ${ago}, by a prefix or a tag (INVALIDATE).`
    case 'flushed':
      return `A client flushed all keys ${ago} (FLUSHALL or FLUSHDB). If the key existed then, it was removed with them.`
    case 'lost':
      return `Its slot was lost in a failover ${ago}: the primary failed, and no replica was in sync. If the key existed then, it was lost too. More copies of each key prevent this.`
    case 'conflict':
      return `It was removed ${ago}, after a partition or a pause: a deposed primary had written it, and values from two primaries are never merged. With partition=refuse and ack=replica, only one of them acknowledges writes.`
    case null:
      return `There is no trace of it: no member has removed it in the last ${durationOf(Math.max(1000, nowMs - ms))}. Either it was never written, or it was removed earlier.`
  }
}

function placeOf(topology: Topology, slot: number): Pick<KeyExplanation, 'slot' | 'primary' | 'replicas'> {
  const range = topology.snapshot().ranges.find(({ from, to }) => from <= slot && slot <= to)
  const replicas = range?.copies.map(({ name, complete }) => ({ name, inSync: complete })) ?? []
  return { slot, primary: range?.owner ?? null, replicas }
}
