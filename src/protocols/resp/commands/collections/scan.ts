/** SSCAN, HSCAN and ZSCAN: a page of a collection, which has at least one of its leaves. */
import type { Operation, Outcome } from '../../../../cache/operation.ts'
import { HASH_SCAN, KEYS, type StringReader, VALUES } from '../../../../collections/index.ts'
import type { Arguments } from '../../wire/arguments.ts'
import type { ReplyWriter } from '../../wire/reply-writer.ts'
import { scanOptions } from '../arguments/scan-options.ts'
import type { OneOperation } from '../command.ts'
import { prepareStrings, resultsOf, writeStrings } from './actions.ts'

/** Larger values of COUNT have the same effect. A page is read without interruption. */
const MAX_COUNT = 1000
/** Longer patterns would match nothing: see `lib/glob.ts`. */
const MAX_PATTERN_BYTES = 64 * 1024

/** `code` is a command like `HASH_SCAN`. `write` replies with its results. */
export function scanAction(
  code: number,
  write: (reply: ReplyWriter, results: StringReader) => void = writeStrings,
): OneOperation {
  return {
    kind: 'one',
    prepare: (args: Arguments, operation: Operation) => {
      let parts = KEYS | VALUES
      const limits = { maxCount: MAX_COUNT, maxKeyBytes: MAX_PATTERN_BYTES / 2 }
      const { cursor, count, pattern } = scanOptions(args, 2, limits, (i) => {
        if (code !== HASH_SCAN || !args.is(i, 'NOVALUES')) return 0
        parts = KEYS
        return 1
      })
      prepareStrings(args, operation, 1, code, parts, cursor, count, ...(pattern === null ? [] : [pattern]))
    },
    answer: (reply: ReplyWriter, outcome: Outcome) => {
      reply.array(2)
      reply.text(String(outcome.length))
      write(reply, resultsOf(outcome))
    },
  }
}
