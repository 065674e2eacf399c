/**
 * Stores a collection that is larger than an argument of RESTORE may be, with several commands.
 * Other clients can see a part of it until the last one.
 */
import type { Argument, JackdawClient } from '../client/index.ts'
import { ByteReader } from '../lib/bytes.ts'
import { readListpack, readZiplist } from '../rdb/compact-lists.ts'
import { readLength, readString } from '../rdb/strings.ts'
import type { DumpEntry } from './dump-line.ts'

/** The types of large collections in the format of DUMP. Smaller ones have others, too. */
const COMMANDS: Readonly<Record<number, string>> = {
  1: 'RPUSH',
  2: 'SADD',
  4: 'HSET',
  5: 'ZADD',
  14: 'RPUSH',
  18: 'RPUSH',
}
const HASH = 4
const SORTED_SET = 5
const ZIPLISTS = 14
const LISTPACKS = 18
const PLAIN_NODE = 1
/** After the value: its version and checksum. */
const FOOTER_BYTES = 10
const BYTES_AT_A_TIME = 512 * 1024

/** Returns false if the value has another type. */
export async function storeLargeCollection(client: JackdawClient, { key, value, ttlMs }: DumpEntry): Promise<boolean> {
  const command = COMMANDS[value[0] as number]
  if (command === undefined) return false
  await client.delete(key)
  let words: Argument[] = []
  let bytes = 0
  const store = async (): Promise<void> => {
    if (words.length > 0) await client.command([command, key, ...words])
    words = []
    bytes = 0
  }
  try {
    for (const item of itemsOf(value)) {
      words.push(...item)
      bytes += item.reduce((sum, word) => sum + word.length, 0)
      if (bytes >= BYTES_AT_A_TIME) await store()
    }
    await store()
  } catch (error) {
    await client.delete(key)
    throw error
  }
  if (ttlMs !== null) await client.expire(key, ttlMs)
  return true
}

/** The arguments for each item. */
function* itemsOf(value: Buffer): Generator<readonly (Buffer | string)[], void, undefined> {
  const type = value[0]
  const reader = new ByteReader(value, 1, value.length - FOOTER_BYTES)
  const string = (): Buffer => readString(reader, () => {})
  for (let left = readLength(reader); left > 0; left--) {
    if (type === HASH) yield [string(), string()]
    else if (type === SORTED_SET) {
      const member = string()
      yield [String(value.readDoubleLE(reader.skip(8))), member]
    } else if (type === ZIPLISTS || (type === LISTPACKS && readLength(reader) !== PLAIN_NODE)) {
      const items: Buffer[] = []
      const readNode = type === ZIPLISTS ? readZiplist : readListpack
      readNode(string(), (bytes, start, end) => items.push(bytes.subarray(start, end)))
      for (const item of items) yield [item]
    } else yield [string()]
  }
}
