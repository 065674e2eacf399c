/**
 * SSCAN, HSCAN and ZSCAN: return a page of a collection. A page covers at least one leaf of the
 * collection's tree.
 */
import type { Operation, Outcome } from '../../../cache/operation.ts'
import { type CommandCode, HashCommand, ItemPart, type StringReader } from '../../../collections/index.ts'
import type { Arguments } from '../../arguments.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { scanOptions } from '../arguments/scan-options.ts'
import type { OneOperation } from '../command.ts'
import { prepareStrings, resultsOf, writeStrings } from './actions.ts'

/**
 * The maximum COUNT for HSCAN, SSCAN and ZSCAN. A higher COUNT is reduced to it, because a page is
 * read without yielding to the event loop.
 */
const MAX_COUNT = 1000
/**
 * The maximum length of a MATCH pattern. The glob matcher (`lib/glob.ts`) would run out of steps
 * with a longer one.
 */
const MAX_PATTERN_BYTES = 64 * 1024

/** Returns the action of HSCAN, SSCAN or ZSCAN. `write` writes the items of a page. */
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
