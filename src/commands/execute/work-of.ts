/** How many keys a command counts for in the work limit (`requests/work-limit.ts`). */
import { FAN_OUT_KEYS, KEY_BYTES } from '../../requests/work-limit.ts'
import type { Arguments } from '../arguments.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { keyAfter } from '../table/key-positions.ts'
import { scanCountOf } from '../table/keys/keyspace.ts'
import { PART_KEYS } from './long-command.ts'
import { type MultiQueue, NOT_QUEUED } from './multi-queue.ts'

/**
 * The cost, in keys, of a command that has no keys or is only queued after MULTI. It is so low that
 * a client library's whole handshake costs less than one key, and so never waits.
 */
const LIGHT_KEYS = 1 / 16
/** A script may run a command for each argument, so this many arguments count as one key. */
const SCRIPT_ARGUMENTS_PER_KEY = 8

/** SCAN counts as its `COUNT` divided by `perKey`, but as at least `least` keys. */
const SCAN_KEYS = { perKey: 8, least: 16 } as const

/** The commands without keys that iterate over the keys of all members. */
const FAN_OUTS: ReadonlySet<string> = new Set([
  'keys',
  'search',
  'export',
  'invalidate',
  'flush',
  'flushall',
  'flushdb',
])

/** `queue` holds the commands since MULTI, and is `null` outside a transaction. */
export function workOf(command: ResolvedCommand | undefined, args: Arguments, queue: MultiQueue | null): number {
  if (command === undefined || (queue !== null && !NOT_QUEUED.has(command.name))) return LIGHT_KEYS
  if (command.name === 'exec') return Math.floor((queue?.executionBytes ?? 0) / KEY_BYTES) || LIGHT_KEYS
  if (command.name === 'scan') return Math.max(SCAN_KEYS.least, Math.floor(scanCountOf(args) / SCAN_KEYS.perKey))
  if (FAN_OUTS.has(command.name)) return FAN_OUT_KEYS
  if (command.publishes) return 1
  const { action, row } = command
  if (action.kind === 'many' && row.keys[1] < 0) {
    const keys = Math.ceil((args.count - 1) / row.keys[2])
    return action.atomic ? keys : Math.min(keys, PART_KEYS)
  }
  let keys = 0
  for (let i = keyAfter(row, args, 0); i > 0; i = keyAfter(row, args, i)) keys++
  if (action.kind !== 'direct' || action.script === undefined) return keys || LIGHT_KEYS
  return Math.max(1, keys, Math.floor(args.count / SCRIPT_ARGUMENTS_PER_KEY))
}

/**
 * The cost, in keys, of a batch of commands that this member executes locally and at once. Such a
 * command takes about a sixteenth of the time of a forwarded one, and leaves no objects behind.
 */
export function workOfBatch(commands: number): number {
  return 1 + Math.ceil((commands - 1) / 16)
}
