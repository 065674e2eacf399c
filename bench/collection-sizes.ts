/**
 * The memory of collections of many shapes, beside valkey-server.
 *
 * `node bench/collection-sizes.ts [--all]` prints a row for each shape of items and a column for
 * each type. A cell has the bytes of both servers for the history with the highest ratio. `--all`
 * prints a row for each history instead:
 *
 * - `at once`: one command adds all items. A stream always gets them one by one.
 * - `grown`: one command for each item.
 * - `shrunk`: three times as many items are added, and the oldest are removed one by one.
 *
 * The bytes are those of `MEMORY USAGE`, with all items sampled. Both servers grow and shrink in
 * steps, so a collection is measured at several lengths, and the highest ratio counts.
 */
import { parseArgs } from 'node:util'
import { encodeCommand, RawClient } from '../test/support/raw-resp.ts'
import { HOST } from './machine.ts'
import { printTable } from './report.ts'
import { jackdaw, valkeyServer } from './servers.ts'

type Command = string[]

interface Shape {
  readonly items: number
  /** The length of item `i`. */
  readonly bytesOf: (i: number) => number
}

interface Type {
  /** The commands that add the items with these numbers and texts. */
  readonly add: (items: readonly (readonly [number, string])[]) => Command[]
  readonly remove: (i: number, text: string) => Command
}

const KEY = 'collection'
const ERROR = 0x2d
/** The measurements of each history, over the last third of its changes. */
const SAMPLES = 12
const FIELD_BYTES = 8

const SHAPES: Readonly<Record<string, Shape>> = {
  '1 of 10 kB': { items: 1, bytesOf: () => 10_000 },
  '6, one of 2 kB': { items: 6, bytesOf: (i) => (i % 6 === 1 ? 2000 : 12) },
  '24 of 64 B': { items: 24, bytesOf: () => 64 },
  '120 of 64 B': { items: 120, bytesOf: () => 64 },
  '2,000 of 64 B': { items: 2000, bytesOf: () => 64 },
  '300 of 600 B': { items: 300, bytesOf: () => 600 },
  '50 of 10 kB': { items: 50, bytesOf: () => 10_000 },
  '1,000 of 12 B to 5 kB': { items: 1000, bytesOf: (i) => (i % 50 === 0 ? 5000 : 12 + ((i * 37) % 200)) },
  '2,000 of 12 B': { items: 2000, bytesOf: () => 12 },
}

const pairOf = (text: string): Command => [text.slice(0, FIELD_BYTES), text.slice(FIELD_BYTES)]
const idOf = (i: number): string => `${1_767_225_600_000 + i}-0`

function streamOf(fieldsOf: (text: string) => Command): Type {
  return {
    add: (items) => items.map(([i, text]) => ['XADD', KEY, idOf(i), ...fieldsOf(text)]),
    remove: (i) => ['XTRIM', KEY, 'MINID', idOf(i + 1)],
  }
}

const TYPES: Readonly<Record<string, Type>> = {
  list: { add: (items) => [['RPUSH', KEY, ...items.map(([, text]) => text)]], remove: () => ['LPOP', KEY] },
  set: { add: (items) => [['SADD', KEY, ...items.map(([, text]) => text)]], remove: (_, text) => ['SREM', KEY, text] },
  hash: {
    add: (items) => [['HSET', KEY, ...items.flatMap(([, text]) => pairOf(text))]],
    remove: (_, text) => ['HDEL', KEY, text.slice(0, FIELD_BYTES)],
  },
  'sorted set': {
    add: (items) => [['ZADD', KEY, ...items.flatMap(([i, text]) => [String((i * 7919) % 10_007), text])]],
    remove: (_, text) => ['ZREM', KEY, text],
  },
  stream: streamOf((text) => ['data', text.slice(4)]),
  'stream of 4 fields': streamOf((text) =>
    [0, 1, 2, 3].flatMap((i) => [`field${i}`, text.slice(0, Math.max(1, text.length / 4 - 6))]),
  ),
  // Valkey stores integers in binary form.
  'stream of numbers': streamOf((text) =>
    Array.from({ length: Math.ceil(text.length / 22) }, (_, i) => [
      `measurement${i}`,
      String(1_767_225_600_123 % 10 ** (1 + ((i * 12) % 13))),
    ]).flat(),
  ),
}

/** For each history: its commands, and how many of the last ones are sampled. */
function historiesOf({ items, bytesOf }: Shape, { add, remove }: Type): Record<string, [Command[], number]> {
  const all = Array.from({ length: 3 * items }, (_, i) => [i, `m${i}`.padEnd(bytesOf(i), 'x')] as const)
  const first = all.slice(0, items)
  return {
    'at once': [add(first), 1],
    grown: [first.flatMap((item) => add([item])), Math.ceil(items / 3)],
    shrunk: [[...add(all), ...all.slice(0, -items).map(([i, text]) => remove(i, text))], Math.ceil((2 * items) / 3)],
  }
}

/** Runs the commands on a new collection, and returns its sizes during the last `sampled` ones. */
async function sizesOf(client: RawClient, commands: readonly Command[], sampled: number): Promise<number[]> {
  const usage = ['MEMORY', 'USAGE', KEY, 'SAMPLES', '0']
  const isSampled = (left: number): boolean => left < sampled && left % Math.ceil(sampled / SAMPLES) === 0
  const sent = [
    ['DEL', KEY],
    ...commands.flatMap((one, i) => (isSampled(commands.length - 1 - i) ? [one, usage] : [one])),
  ]
  const replies = await client.exchange([Buffer.concat(sent.map((one) => encodeCommand(one)))], sent.length)
  const refused = replies.find((reply) => reply[0] === ERROR)
  if (refused !== undefined) throw new Error(String(refused))
  return replies.filter((_, i) => sent[i] === usage).map((reply) => Number(String(reply).slice(1)))
}

const { values: options } = parseArgs({ options: { all: { type: 'boolean', default: false } } })
const servers = [await jackdaw('resp').start(), await valkeyServer().start()]
const clients = await Promise.all(servers.map(({ port }) => RawClient.connect({ host: HOST, port })))
try {
  const table: Record<string, Record<string, string>> = {}
  for (const [shapeName, shape] of Object.entries(SHAPES))
    for (const [typeName, type] of Object.entries(TYPES)) {
      let highest = 0
      for (const [history, [commands, sampled]] of Object.entries(historiesOf(shape, type))) {
        const [own = [], rival = []] = await Promise.all(clients.map((client) => sizesOf(client, commands, sampled)))
        const row = options.all ? `${shapeName}, ${history}` : shapeName
        if (options.all) highest = 0
        for (const [i, bytes] of own.entries()) {
          const ratio = bytes / (rival[i] as number)
          if (ratio <= highest) continue
          highest = ratio
          table[row] = { ...table[row], [typeName]: `${bytes} / ${rival[i]} = ${ratio.toFixed(2)}` }
        }
      }
    }
  printTable(table)
} finally {
  for (const client of clients) client.close()
  for (const server of servers) await server.end()
}
