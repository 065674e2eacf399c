/** SSCAN, HSCAN and ZSCAN: a page of a collection, which has at least one of its leaves. */
import type { Operation, Outcome } from '../../../../cache/operation.ts'
import { type CommandCode, HashCommand, ItemPart, type StringReader } from '../../../../collections/index.ts'
import type { Arguments } from '../../arguments.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { scanOptions } from '../arguments/scan-options.ts'
import type { OneOperation } from '../command.ts'
import { prepareStrings, resultsOf, writeStrings } from './actions.ts'

/** Larger values of COUNT have the same effect. A page is read without interruption. */
const MAX_COUNT = 1000
/** Longer patterns would match nothing: see `lib/glob.ts`. */
const MAX_PATTERN_BYTES = 64 * 1024

/** `code` is a command like `HashCommand.Scan`. `write` replies with its results. */
export function scanAction(
  code: CommandCode,
  write: (reply: ReplyWriter, results: StringReader) => void = writeStrings,
): OneOperation {
  return {
    kind: 'one',
    prepare: (args: Arguments, operation: Operation) => {
      let parts = ItemPart.Keys | ItemPart.Values
      const limits = { maxCount: MAX_COUNT, maxKeyBytes: MAX_PATTERN_BYTES / 2 }
      const { cursor, count, pattern } = scanOptions(args, 2, limits, (i) => {
        if (code !== HashCommand.Scan || !args.is(i, 'NOVALUES')) return 0
        parts = ItemPart.Keys
        return 1
      })
      prepareStrings(args, operation, 1, code, parts, cursor, count, ...(pattern === null ? [] : [pattern]))
    },
    writeReply: (reply: ReplyWriter, outcome: Outcome) => {
      reply.array(2)
      reply.text(String(outcome.count))
      write(reply, resultsOf(outcome))
    },
  }
}
