/** Reads a collection with one command, in the JSON form of HTTP (see `collections/json.ts`). */
import { type JackdawClient, ServerError } from '../../packages/client/src/index.ts'
import { toJsonBytes } from './json-bytes.ts'

interface Reader {
  /**
   * The command that reads the whole collection: its name and arguments. The key is inserted after
   * the name.
   */
  readonly words: readonly [string, ...string[]]
  readonly toJson: (reply: never) => unknown
}

const strings = (items: readonly Buffer[]): unknown[] => items.map(toJsonBytes)

/** How each kind of collection is read, by the name that TYPE returns for it. */
const READERS: Readonly<Record<string, Reader>> = {
  list: { words: ['LRANGE', '0', '-1'], toJson: strings },
  set: { words: ['SMEMBERS'], toJson: strings },
  hash: {
    words: ['HGETALL'],
    toJson: (items: readonly Buffer[]) =>
      Object.fromEntries(pairsOf(items).map(([field, value]) => [field.toString(), toJsonBytes(value)])),
  },
  zset: {
    words: ['ZRANGE', '0', '-1', 'WITHSCORES'],
    toJson: (items: readonly Buffer[]) =>
      pairsOf(items).map(([member, score]) => ({
        member: toJsonBytes(member),
        score: score.includes('inf') ? score.toString() : Number(score.toString()),
      })),
  },
  stream: {
    words: ['XRANGE', '-', '+'],
    toJson: (entries: readonly [Buffer, Buffer[]][]) =>
      entries.map(([id, fields]) => ({ id: id.toString(), fields: strings(fields) })),
  },
}

export function isWrongType(error: unknown): boolean {
  return error instanceof ServerError && error.replyCode === 'WRONGTYPE'
}

/**
 * Reads a whole collection in its JSON form. Returns `null` if the key does not hold a collection.
 */
export async function readCollection(
  client: JackdawClient,
  key: string,
): Promise<{ readonly value: unknown; readonly kind: string } | null> {
  const kind = String(await client.command(['TYPE', key], { idempotent: true }))
  const reader = READERS[kind]
  if (reader === undefined) return null
  const [name, ...rest] = reader.words
  const reply = await client.command([name, key, ...rest], { idempotent: true })
  return { value: reader.toJson(reply as never), kind }
}

function pairsOf(items: readonly Buffer[]): [Buffer, Buffer][] {
  return Array.from({ length: items.length / 2 }, (_, i) => [items[2 * i] as Buffer, items[2 * i + 1] as Buffer])
}
