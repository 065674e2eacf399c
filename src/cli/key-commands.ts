/**
 * Commands for keys: `get`, `set`, `delete`, `incr`, `ttl`, `expire`, `search` and `keys`.
 *
 * In the forms `store`, `read` and `delete --key`, `store` and `delete` print nothing. `read`
 * prints the value, or a fixed error message if the key is missing.
 */
import { buffer } from 'node:stream/consumers'
import type { Value } from '../../packages/client/src/index.ts'
import { isWrongType, readCollection } from './collection-json.ts'
import { EXIT, type ExitCode, UsageError } from './exit-code.ts'
import { lookUp } from './foreign-server.ts'
import { toJsonBytes } from './json-bytes.ts'
import { keyLine } from './key-line.ts'
import { checkLogin } from './login.ts'
import { readDuration, wholeNumber } from './number-argument.ts'
import {
  type AckOptions,
  acknowledged,
  ackOption,
  databaseCommand,
  type Session,
  type Shell,
  withClient,
} from './session.ts'

interface GetOptions {
  readonly raw?: true
}

interface ReadOptions extends GetOptions {
  readonly key: string
}

interface SetOptions extends AckOptions {
  readonly tags?: readonly string[]
  readonly ttl?: number
  readonly ifAbsent?: true
  readonly ifPresent?: true
  readonly ifVersion?: string
  readonly stdin?: true
  readonly asJson?: true
}

interface DeleteOptions extends AckOptions {
  readonly key?: string
}

interface IncrementOptions extends AckOptions {
  readonly by: number
  readonly ttl?: number
}

interface SearchOptions {
  readonly values?: true
  readonly prefix?: string
  readonly suffix?: string
  readonly limit?: number
}

const TTL = 'time to live: seconds, or 500ms, 30s, 5m, 2h, 1d'
const RAW = 'print the value without a trailing newline'
const TAB = Buffer.from('\t')
const NEW_LINE = Buffer.from('\n')

export function addKeyCommands(shell: Shell): void {
  databaseCommand(
    shell,
    'get <keys...>',
    'print the values of keys, collections as JSON; exit code 1 if one does not exist',
  )
    .option('--raw', RAW)
    .action(withClient<GetOptions>(shell, getAll))

  databaseCommand(shell, 'set <key> [value]', 'set the value of a key; prints nothing')
    .option('--ttl <duration>', TTL, readDuration)
    .option('--tags <tags...>', 'tags for `invalidate`')
    .option(
      '--if-version <version>',
      'only if the key still has this version, as `get --json` prints it; otherwise exit code 1',
    )
    .option('--if-absent', 'only if the key does not exist; otherwise exit code 1')
    .option('--if-present', 'only if the key exists; otherwise exit code 1')
    .option('--stdin', 'read the value from stdin')
    .option('--as-json', 'store the value as JSON instead of a string')
    .addOption(ackOption())
    .action(withClient<SetOptions>(shell, set, acknowledged))

  databaseCommand(shell, 'delete [keys...]', 'delete keys; exit code 1 if none existed')
    .alias('del')
    .option('--key <key>', 'delete one key; exit code 0 even if it did not exist')
    .addOption(ackOption())
    .action(withClient<DeleteOptions>(shell, remove, acknowledged))

  databaseCommand(shell, 'incr <key>', 'add a number to the value of a key, and print the sum')
    .option(
      '--by <n>',
      'the number to add; it can be negative',
      wholeNumber(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
      1,
    )
    .option('--ttl <duration>', `${TTL}; only if the key has none`, readDuration)
    .addOption(ackOption())
    .action(withClient<IncrementOptions>(shell, increment, acknowledged))

  databaseCommand(shell, 'ttl <key>', 'print the remaining time to live, such as 4500ms, or none').action(
    withClient(shell, ttl),
  )

  databaseCommand(shell, 'expire <key> <duration>', 'change the time to live of a key; `none` removes it')
    .addOption(ackOption())
    .action(withClient<AckOptions>(shell, expire, acknowledged))

  databaseCommand(shell, 'search', 'print keys by prefix and suffix, sorted')
    .option('--prefix <text>', 'prefix of the keys')
    .option('--suffix <text>', 'suffix of the keys')
    .option('--limit <n>', 'maximum number of keys', wholeNumber(0, Number.MAX_SAFE_INTEGER))
    .option('--values', 'print a tab and the value after each key')
    .action(
      withClient<SearchOptions>(shell, (session) => {
        const { prefix, suffix, limit, values } = session.options
        if (values) return printEntries(session, session.client.searchEntries({ prefix, suffix, limit }))
        return printKeys(session, session.client.searchBytes({ prefix, suffix, limit }))
      }),
    )

  databaseCommand(
    shell,
    'keys [pattern]',
    'print all keys, or those that match a pattern such as user:*, unsorted',
  ).action(
    withClient(shell, (session) => {
      const match = session.operands[0] as string | undefined
      return printKeys(session, session.client.keysBytes({ match }))
    }),
  )

  databaseCommand(shell, 'store', 'same as set, with --key and --value', { hidden: true })
    .requiredOption('--key <key>', 'the key')
    .requiredOption('--value <value>', 'the value')
    .action(
      withClient<{ readonly key: string; readonly value: string }>(shell, async ({ client, options }) => {
        await client.set(options.key, options.value)
        return EXIT.ok
      }),
    )

  databaseCommand(shell, 'read', 'same as get, with --key', { hidden: true })
    .requiredOption('--key <key>', 'the key')
    .option('--raw', RAW)
    .action(withClient<ReadOptions>(shell, (session) => get(session, session.options.key)))
}

async function getAll(session: Session<GetOptions>): Promise<ExitCode> {
  const codes: ExitCode[] = []
  for (const key of session.operands[0] as readonly string[]) codes.push(await get(session, key))
  return codes.includes(EXIT.negative) ? EXIT.negative : EXIT.ok
}

async function get(session: Session<GetOptions>, key: string): Promise<ExitCode> {
  const { client } = session
  try {
    return await (session.json ? getJson(session, key) : printValue(session, key, await client.get(key)))
  } catch (error) {
    const collection = isWrongType(error) ? await readCollection(client, key) : null
    if (collection === null) throw error
    if (!session.json) return printValue(session, key, Buffer.from(JSON.stringify(collection.value)))
    const ttlMs = await client.ttl(key)
    await session.terminal.writeJson({ key, found: true, ...collection, ...(Number.isFinite(ttlMs) ? { ttlMs } : {}) })
    return EXIT.ok
  }
}

async function printValue(
  { terminal, options }: Session<GetOptions>,
  key: string,
  value: Buffer | null,
): Promise<ExitCode> {
  if (value === null) terminal.say(`ERROR: no key \`${key}\` found`)
  else await terminal.write(options.raw ? value : Buffer.concat([value, NEW_LINE]))
  return value === null ? EXIT.negative : EXIT.ok
}

/** Prints a key's entry as JSON, with its value, time to live and version. */
async function getJson({ client, terminal }: Session<GetOptions>, key: string): Promise<ExitCode> {
  const entry = await lookUp(client, Buffer.from(key))
  if (entry === null) await terminal.writeJson({ key, found: false })
  else {
    const { value, json, ttlMs, version } = entry
    const kind = json ? { kind: 'json' } : {}
    await terminal.writeJson({
      key,
      found: true,
      value: toJsonBytes(value),
      ...kind,
      ...(ttlMs === Infinity ? {} : { ttlMs }),
      version,
    })
  }
  return entry === null ? EXIT.negative : EXIT.ok
}

async function set({ client, terminal, json, options, operands }: Session<SetOptions>): Promise<ExitCode> {
  const [key, given] = operands as [string, string | undefined]
  const { ttl, tags, ifAbsent, ifPresent, ifVersion, stdin, asJson } = options
  if ([ifAbsent, ifPresent, ifVersion].filter((condition) => condition !== undefined).length > 1) {
    throw new UsageError('only one of --if-absent, --if-present and --if-version can be given')
  }
  if ((given === undefined) === (stdin === undefined))
    throw new UsageError('pass the value either after the key or with --stdin')
  if (stdin) await checkLogin(client)
  const value: Value = given ?? (await buffer(terminal.input))
  const stored = await client.set(key, value, { ttlMs: ttl, tags, ifAbsent, ifPresent, ifVersion, json: asJson })
  if (json) await terminal.writeJson({ key, stored })
  else if (!stored)
    terminal.say(`\`${key}\` ${ifAbsent ? 'already exists' : ifPresent ? 'does not exist' : 'has a different version'}`)
  return stored ? EXIT.ok : EXIT.negative
}

async function remove({ client, terminal, json, options, operands }: Session<DeleteOptions>): Promise<ExitCode> {
  const named = operands[0] as readonly string[]
  const { key } = options
  if ((named.length === 0) === (key === undefined)) throw new UsageError('pass keys either as arguments or with --key')
  const deleted = await client.delete(key ?? named)
  if (json) await terminal.writeJson({ deleted })
  if (key !== undefined || deleted > 0) return EXIT.ok
  if (!json) terminal.say(named.length === 1 ? `ERROR: no key \`${named[0]}\` found` : 'ERROR: none of the keys found')
  return EXIT.negative
}

async function increment({ client, terminal, json, options, operands }: Session<IncrementOptions>): Promise<ExitCode> {
  const key = String(operands[0])
  const value = await client.increment(key, options.by, { ttlMs: options.ttl })
  if (json) await terminal.writeJson({ key, value })
  else await terminal.write(`${value}\n`)
  return EXIT.ok
}

async function ttl({ client, terminal, json, operands }: Session<unknown>): Promise<ExitCode> {
  const key = String(operands[0])
  const ttlMs = await client.ttl(key)
  if (json) await terminal.writeJson({ key, found: ttlMs !== null, ttlMs: ttlMs === Infinity ? null : ttlMs })
  else if (ttlMs === null) terminal.say(`ERROR: no key \`${key}\` found`)
  else await terminal.write(ttlMs === Infinity ? 'none\n' : `${ttlMs}ms\n`)
  return ttlMs === null ? EXIT.negative : EXIT.ok
}

async function expire({ client, terminal, json, operands }: Session<AckOptions>): Promise<ExitCode> {
  const [key, duration] = operands as [string, string]
  const changed =
    duration === 'none'
      ? (await client.persist(key)) || (await client.ttl(key)) !== null
      : await client.expire(key, readDuration(duration))
  if (json) await terminal.writeJson({ key, changed })
  else if (!changed) terminal.say(`ERROR: no key \`${key}\` found`)
  return changed ? EXIT.ok : EXIT.negative
}

async function printEntries(
  { terminal, json }: Session<unknown>,
  entries: AsyncIterable<[string, Buffer]>,
): Promise<ExitCode> {
  let separator = '{'
  for await (const [key, value] of entries) {
    if (json) await terminal.write(`${separator}${JSON.stringify(key)}:${JSON.stringify(toJsonBytes(value))}`)
    else await terminal.write(Buffer.concat([keyLine(Buffer.from(key)).subarray(0, -1), TAB, keyLine(value)]))
    separator = ','
  }
  if (json) await terminal.write(separator === '{' ? '{}\n' : '}\n')
  return EXIT.ok
}

async function printKeys({ terminal, json }: Session<unknown>, keys: AsyncIterable<Buffer>): Promise<ExitCode> {
  let separator = '['
  for await (const key of keys) {
    if (!json) await terminal.write(keyLine(key))
    else {
      await terminal.write(`${separator}${JSON.stringify(toJsonBytes(key))}`)
      separator = ','
    }
  }
  if (json) await terminal.write(separator === '[' ? '[]\n' : ']\n')
  return EXIT.ok
}
