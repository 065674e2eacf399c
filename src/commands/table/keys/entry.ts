/**
 * GETENTRY, SETJSON and DELIFVERSION, commands of Jackdaw.
 *
 * A value is a string or JSON (see docs/reference/data.md). The commands of Redis return the bytes
 * of both kinds and write strings. To copy entries between caches, or to share JSON with HTTP
 * clients, the kind is needed too: GETENTRY returns an entry with its kind, and SETJSON writes
 * JSON.
 *
 * GETENTRY also returns the version, which is the entity tag of HTTP. `SET ... IFVERSION` and
 * DELIFVERSION take effect only if the entry still has that version.
 */
import { Op, type Operation, type Outcome } from '../../../cache/operation.ts'
import { NEVER, ValueKind } from '../../../model/entry.ts'
import { formatVersion } from '../../../model/version.ts'
import { isJson, MAX_DEPTH } from '../../../requests/json-scanner.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { affectsSetReply, applySetOptions, replySet, requireVersion } from '../arguments/set-options.ts'
import { ONE_KEY, on, reads, replyWritten, sets, withValue, writes } from '../builders.ts'
import type { CommandRow } from '../command.ts'
import { NO_EXPIRY, remainingMs } from './expire.ts'

const VALUE_AT = 2
const NOT_JSON = `ERR the value is not one JSON text in UTF-8, nested at most ${MAX_DEPTH} deep`
const KIND_STRING = Buffer.from('string')
const KIND_JSON = Buffer.from('json')

function prepareSetJson(args: Arguments, operation: Operation): void {
  withValue(on(operation, Op.Set, args, 1), args, VALUE_AT).kind = ValueKind.Json
  if (args.count > VALUE_AT + 1) applySetOptions(args, operation, 'setjson')
  if (!isJson(args.bytes(VALUE_AT))) throw new ReplyError(NOT_JSON)
}

function replyEntry(reply: ReplyWriter, { entry }: Outcome, _args: Arguments, nowMs: number): void {
  if (entry === null) {
    reply.nil()
    return
  }
  reply.array(4)
  reply.bulk(entry.kind === ValueKind.Json ? KIND_JSON : KIND_STRING)
  reply.bulk(entry.value, entry.valueStart, entry.valueEnd)
  reply.integer(entry.expiresAtMs === NEVER ? NO_EXPIRY : remainingMs(entry.expiresAtMs, nowMs))
  reply.text(formatVersion(entry))
}

export const ENTRY_COMMANDS: readonly CommandRow[] = [
  {
    name: 'GETENTRY',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'string',
    summary:
      'Returns the kind of a value (`string` or `json`), the value, its remaining TTL in ms (-1: no expiry), and its version. Returns null if the key does not exist.',
    since: '0.1.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      needsTime: true,
      prepare: (args, operation) => void on(operation, Op.Get, args, 1),
      writeReply: replyEntry,
    },
  },
  {
    name: 'SETJSON',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: sets(ONE_KEY),
    group: 'string',
    summary:
      'Sets a key to a JSON value, with the options of SET. The JSON is validated and stored as sent. HTTP returns it as JSON, GET as text.',
    since: '0.1.0',
    complexity: 'O(N) in the length of the value.',
    syntax:
      'key json [NX | XX | IFEQ comparison-value | IFVERSION version | IFLEASE token] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] [TAGS numtags tag [tag ...] | KEEPTAGS]',
    action: { kind: 'one', prepare: prepareSetJson, needsArguments: affectsSetReply, writeReply: replySet },
  },
  {
    name: 'DELIFVERSION',
    arity: 3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'string',
    summary: 'Deletes a key if its value has this version. Returns 1 if it was deleted.',
    since: '0.1.0',
    complexity: 'O(1)',
    syntax: 'key version',
    action: {
      kind: 'one',
      prepare: (args, operation) => requireVersion(on(operation, Op.Delete, args, 1), args, 2),
      writeReply: replyWritten,
    },
  },
]
