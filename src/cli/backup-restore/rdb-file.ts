/**
 * Reads the RDB files of Redis and Valkey (`rdb.c`), such as `dump.rdb`:
 *
 *     "REDIS" and 4 digits, or "VALKEY" and 3 digits | parts | CRC-64 of everything before
 *
 * Each part begins with a byte: an operation, such as the number of the database for the following
 * keys, or the type of a value, after which the key and the value follow. A value has the format of
 * DUMP without its end. So values are not decoded here, only their length is found, and the server
 * restores them. The memory is limited to the largest value.
 */
import { MalformedError } from '../../lib/bytes.ts'
import { crc64 } from '../../rdb/crc64.ts'
import { UsageError } from '../exit-code.ts'
import { type DumpEntry, expiryOf } from './dump-line.ts'
import type { OnLoss } from './losses.ts'
import { RdbInput } from './rdb-input.ts'
import { type Dialect, RDB_TYPES, skipModuleData } from './rdb-types.ts'

export const RDB_MAGIC_BYTES = 9
const MAGIC = /^(?:REDIS\d|VALKEY)\d{3}$/

/** The opcodes of an RDB file. Redis and Valkey share those from `SLOT_INFO` on. */
const REDIS_HASH_TEMPLATE = 242
const REDIS_KEY_METADATA = 243
const VALKEY_SLOT_IMPORT = 243
const SLOT_INFO = 244
const FUNCTION = 245
const MODULE_DATA = 247
const IDLE_TIME = 248
const FREQUENCY = 249
const DESCRIPTION = 250
const SIZES = 251
const EXPIRY_MS = 252
const EXPIRY_SECONDS = 253
const DATABASE = 254
const END = 255

const STRING = 0
/** These fields are 1 in the base of an append-only file: since Redis 7.0, and before it. */
const AOF_FIELDS = ['aof-base', 'aof-preamble']
/** Bounds the memory for the hash templates of a file. */
const MAX_TEMPLATES = 2 ** 21

/**
 * The first RDB version whose files end with a checksum. A checksum of 0 means that the server has
 * checksums turned off.
 */
const CHECKSUM_VERSION = 5
const NO_CHECKSUM = Buffer.alloc(8)
/**
 * An RDB file from diskless replication is followed by an end marker of this many hexadecimal
 * digits.
 */
const END_MARK_BYTES = 40

export function isRdb(start: Buffer): boolean {
  return MAGIC.test(start.toString('latin1', 0, RDB_MAGIC_BYTES))
}

/** Yields the entries of an RDB file. Throws `UsageError` if the file is damaged or incomplete. */
export async function* readRdb(
  chunks: AsyncIterable<Buffer>,
  onLoss: OnLoss,
): AsyncGenerator<DumpEntry, void, undefined> {
  const file = new RdbFile(chunks, onLoss)
  try {
    yield* file.entries()
  } catch (error) {
    if (error instanceof MalformedError) throw new UsageError(`the RDB file is damaged: ${error.message}`)
    throw error
  }
}

class RdbFile {
  readonly #input: RdbInput
  readonly #onLoss: OnLoss
  readonly #templates = new Map<number, number>()
  #dialect: Dialect = 'redis'
  #version = 0
  #isAppendOnly = false
  #database = 0
  /** What the opcodes before a key have said about it. */
  #expiresAtMs: number | null = null
  #hasMetadata = false

  constructor(chunks: AsyncIterable<Buffer>, onLoss: OnLoss) {
    this.#onLoss = onLoss
    this.#input = new RdbInput(chunks)
  }

  async *entries(): AsyncGenerator<DumpEntry, void, undefined> {
    const input = this.#input
    const magic = (await input.bytes(RDB_MAGIC_BYTES)).toString()
    this.#dialect = magic.startsWith('VALKEY') ? 'valkey' : 'redis'
    this.#version = Number(/\d+$/.exec(magic)?.[0])
    for (;;) {
      input.mark()
      const part = await input.u8()
      if (part === END) break
      if (part >= REDIS_HASH_TEMPLATE) await this.#readOperation(part)
      else {
        const entry = await this.#readEntry(part)
        if (entry !== null) yield entry
        this.#expiresAtMs = null
        this.#hasMetadata = false
      }
    }
    await this.#checkEnd()
  }

  /** Returns `null` after reporting an entry that no server could restore. */
  async #readEntry(type: number): Promise<DumpEntry | null> {
    const input = this.#input
    const [key, database] = [await input.string(), this.#database]
    const expiresAtMs = this.#expiresAtMs === null ? null : expiryOf(this.#expiresAtMs)
    if (this.#hasMetadata) this.#onLoss({ key, database, reason: 'the metadata of modules is not imported' })
    if (type === STRING) return { key, expiresAtMs, database, kind: 'string', value: await input.string() }
    const { skip, lacking, needsFile } = RDB_TYPES[this.#dialect][type] ?? {}
    if (skip === undefined) throw this.#unknown(type)
    input.mark()
    await skip(input, this.#templates)
    if (needsFile) {
      this.#onLoss({ key, database, reason: `not stored, because it is ${lacking}` })
      return null
    }
    const dumped = Buffer.concat([Buffer.of(type), input.marked(), Buffer.of(this.#version, 0)])
    return { key, expiresAtMs, database, kind: 'dump', value: Buffer.concat([dumped, crc64(dumped)]) }
  }

  async #checkEnd(): Promise<void> {
    const sum = this.#input.checksum()
    if (this.#version >= CHECKSUM_VERSION) {
      const written = await this.#input.bytes(NO_CHECKSUM.length)
      if (!written.equals(sum) && !written.equals(NO_CHECKSUM)) throw new MalformedError('its checksum is wrong')
    }
    // Before Redis 7.0, the later writes follow in the same file. They were reported as a loss.
    if (this.#isAppendOnly) return this.#input.discardRest()
    const rest = (await this.#input.upTo(END_MARK_BYTES + 1)).toString('latin1')
    if (rest !== '' && !(rest.length === END_MARK_BYTES && /^[\da-f]+$/.test(rest)))
      throw new MalformedError('there is more data after its end')
  }

  async #readOperation(operation: number): Promise<void> {
    const input = this.#input
    const isRedis = this.#dialect === 'redis'
    if (operation === DATABASE) this.#database = await input.length()
    else if (operation === EXPIRY_MS) this.#expiresAtMs = Number((await input.bytes(8)).readBigInt64LE())
    else if (operation === EXPIRY_SECONDS) this.#expiresAtMs = 1000 * (await input.bytes(4)).readInt32LE()
    else if (operation === DESCRIPTION) await this.#readDescription()
    else if (operation === FUNCTION) await this.#skipFunctions()
    else if (operation === SIZES) await input.skipLengths(2)
    else if (operation === SLOT_INFO) await input.skipLengths(3)
    else if (operation === IDLE_TIME) await input.skipLengths(1)
    else if (operation === FREQUENCY) await input.skip(1)
    else if (operation === MODULE_DATA) await this.#skipModule()
    else if (operation === REDIS_HASH_TEMPLATE && isRedis) await this.#readTemplate()
    else if (operation === REDIS_KEY_METADATA && isRedis) await this.#skipKeyMetadata()
    else if (operation === VALKEY_SLOT_IMPORT) await this.#skipSlotImport()
    else throw this.#unknown(operation)
  }

  async #readDescription(): Promise<void> {
    const [name, value] = [await this.#input.string(), await this.#input.string()]
    if (!AOF_FIELDS.includes(name.toString('latin1', 0, 64)) || !value.equals(Buffer.from('1'))) return
    this.#isAppendOnly = true
    this.#onLoss({
      reason:
        'this is the base of an append-only file, so later writes and deletions are missing: ' +
        'run SAVE on the server, and import its dump.rdb',
    })
  }

  /** The name of a library of functions is in the first line of its code: `#!lua name=...`. */
  async #skipFunctions(): Promise<void> {
    const code = await this.#input.string()
    const name = /name=(\w+)/.exec(code.toString('latin1', 0, 1024))?.[1] ?? 'without a name'
    this.#onLoss({ reason: `the function library ${name} is not imported` })
  }

  /** The ID of a module, and its data. */
  async #skipModule(): Promise<void> {
    await this.#input.skipLengths(1)
    await skipModuleData(this.#input)
    this.#onLoss({ reason: 'module data is not imported' })
  }

  /** An ID, and the names of the fields. */
  async #readTemplate(): Promise<void> {
    const [id, fields] = [await this.#input.length(), await this.#input.length()]
    if (this.#templates.size === MAX_TEMPLATES) throw new MalformedError('it has too many hash templates')
    this.#templates.set(id, fields)
    await this.#input.skipStrings(fields)
  }

  /** For each class of metadata: four bytes that name it, and the data of its module. */
  async #skipKeyMetadata(): Promise<void> {
    this.#hasMetadata = true
    await this.#input.repeat(async () => {
      await this.#input.skip(4)
      await skipModuleData(this.#input)
    })
  }

  /** The name of a migration, and its ranges of slots. */
  async #skipSlotImport(): Promise<void> {
    await this.#input.skipStrings(1)
    await this.#input.skipLengths(2 * (await this.#input.length()))
    this.#onLoss({ reason: 'slots were moving to this server, so their keys may be missing or outdated' })
  }

  #unknown(part: number): UsageError {
    return new UsageError(
      `the RDB file has version ${this.#version} and a section of unknown type ${part}: export the entries from the running server instead`,
    )
  }
}
