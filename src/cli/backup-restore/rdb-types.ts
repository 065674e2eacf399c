/**
 * The types of values in RDB files and dumps (`rdb.h`), and how to find the end of each. Redis and
 * Valkey share the types up to 21, and give the later numbers different meanings.
 */
import { MalformedError } from '../../lib/bytes.ts'
import { STREAM_TYPES } from '../../rdb/stream.ts'
import type { RdbInput } from './rdb-input.ts'

export type Dialect = 'redis' | 'valkey'

/** The number of fields of each hash template in a file, by its ID. */
export type Templates = ReadonlyMap<number, number>

type Skip = (input: RdbInput, templates: Templates) => Promise<void>

export interface RdbType {
  /** Reads past a value. Absent for a type that only DUMP writes. */
  readonly skip?: Skip
  /** Describes a type that Jackdaw cannot store. */
  readonly lacking?: string
  /** True if the value refers to other parts of its file, so that no server can restore it. */
  readonly needsFile?: true
}

/** A dump has no magic, but Valkey numbers its own versions from here on. */
const FIRST_VALKEY_VERSION = 80
/** A dump ends with its RDB version (2 bytes) and a checksum. */
export const FOOTER_BYTES = 10
const TEMPLATE_HASH = 'a hash with a template'

const strings =
  (count: number): Skip =>
  (input) =>
    input.skipStrings(count)
const lengths =
  (count: number): Skip =>
  (input) =>
    input.skipLengths(count)
const bytes =
  (count: number): Skip =>
  (input) =>
    input.skip(count)
/** A count, and `width` strings for each item. */
const items =
  (width: number): Skip =>
  async (input) =>
    input.skipStrings(width * (await input.length()))

function sequence(...parts: readonly Skip[]): Skip {
  return async (input, templates) => {
    for (const part of parts) await part(input, templates)
  }
}

/** A count, and the parts for each item. */
function repeated(...parts: readonly Skip[]): Skip {
  const item = sequence(...parts)
  return (input, templates) => input.repeat(() => item(input, templates))
}

/** A collection in a compact encoding, such as a listpack, is one string. */
const COMPACT: RdbType = { skip: strings(1) }

const SHARED: Readonly<Record<number, RdbType>> = {
  1: { skip: items(1) }, // list
  2: { skip: items(1) }, // set
  3: { skip: repeated(strings(1), skipTextScore) }, // sorted set
  4: { skip: items(2) }, // hash
  5: { skip: repeated(strings(1), bytes(8)) }, // sorted set
  7: { skip: sequence(lengths(1), skipModuleData), lacking: 'a module value' },
  ...Object.fromEntries([9, 10, 11, 12, 13, 16, 17, 20].map((type) => [type, COMPACT])),
  14: { skip: items(1) }, // quicklist
  15: stream(15),
  18: { skip: repeated(lengths(1), strings(1)) }, // quicklist
  19: stream(19),
  21: stream(21),
}

export const RDB_TYPES: Readonly<Record<Dialect, Readonly<Record<number, RdbType>>>> = {
  redis: {
    ...SHARED,
    24: { skip: sequence(bytes(8), repeated(lengths(1), strings(2))) }, // hash with expiring fields
    25: { skip: sequence(bytes(8), strings(1)) }, // the same as a listpack
    26: stream(26),
    27: stream(27),
    28: { skip: skipArray, lacking: 'an array' },
    29: { lacking: TEMPLATE_HASH },
    30: { skip: strings(1), lacking: TEMPLATE_HASH, needsFile: true },
    31: { lacking: TEMPLATE_HASH },
    32: { skip: skipTemplateValues, lacking: TEMPLATE_HASH, needsFile: true },
  },
  valkey: {
    ...SHARED,
    22: { skip: repeated(strings(2), bytes(8)) }, // hash with expiring fields
    23: { skip: repeated(strings(1), items(2)), lacking: 'a path hash' },
    24: { skip: repeated(strings(1), bytes(8)), lacking: 'a set with expiring members' },
  },
}

/** Describes the type of a dumped value if Jackdaw cannot store it. Otherwise returns `null`. */
export function lackingTypeOf(dumped: Buffer): string | null {
  const version = dumped[dumped.length - FOOTER_BYTES] ?? 0
  const type = RDB_TYPES[version >= FIRST_VALKEY_VERSION ? 'valkey' : 'redis'][dumped[0] ?? -1]
  return type === undefined ? `a value of unknown type ${dumped[0]}` : (type.lacking ?? null)
}

/** Skips numbers and strings, each after a code for its type. The code 0 ends the data. */
export async function skipModuleData(input: RdbInput): Promise<void> {
  for (let code = await input.length(); code !== 0; code = await input.length()) {
    if (code === 1 || code === 2) await input.skipLengths(1)
    else if (code === 3) await input.skip(4)
    else if (code === 4) await input.skip(8)
    else if (code === 5) await input.skipStrings(1)
    else throw new MalformedError(`a module has data of unknown type ${code}`)
  }
}

/** A length byte and text. The lengths 253 to 255 stand for NaN and the infinities. */
async function skipTextScore(input: RdbInput): Promise<void> {
  const length = await input.u8()
  if (length < 253) await input.skip(length)
}

/** A count, an optional position for inserts, and each element after its index and a type code. */
async function skipArray(input: RdbInput): Promise<void> {
  const count = await input.length()
  if ((await input.length()) !== 0) await input.skipLengths(1)
  for (let left = count; left > 0; left--) {
    await input.skipLengths(1)
    const code = await input.length()
    if (code === 0 || code === 3) await input.skipStrings(1)
    else if (code === 1 || code === 2) await input.skip(8)
    else throw new MalformedError(`an array has an element of unknown type ${code}`)
  }
}

/** The ID of a template, and a value for each of its fields. */
async function skipTemplateValues(input: RdbInput, templates: Templates): Promise<void> {
  const fields = templates.get(await input.length())
  if (fields === undefined) throw new MalformedError('a hash has an unknown template')
  await input.skipStrings(fields)
}

/** See `rdb/stream.ts` for the parts of each version. */
function stream(type: number): RdbType {
  const version = STREAM_TYPES.indexOf(type) + 1
  const ids = repeated(bytes(16))
  const pending = repeated(bytes(16 + 8), lengths(1))
  const consumers = repeated(strings(1), bytes(version < 3 ? 8 : 16), ids)
  const groups = repeated(strings(1), lengths(version === 1 ? 2 : 3), pending, consumers, ...(version < 5 ? [] : [ids]))
  // The state for idempotent producers: two limits, the message IDs of each one, and two counters.
  const producers = [lengths(2), repeated(strings(1), repeated(strings(1), lengths(2))), lengths(2)]
  return { skip: sequence(items(2), lengths(version === 1 ? 3 : 8), groups, ...(version < 4 ? [] : producers)) }
}
