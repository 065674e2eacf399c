/**
 * Limit texts: the errors of transactions between this version and members of 0.5.0, which know a
 * limit only by `ERR` and the start of its text. Delete this file when 0.5.0 is no longer
 * supported. Until then, do not reword the texts of limits, including those of `model/errors.ts`.
 *
 * The sender does not know the version of the receiver. So `OVERLIMIT text` travels as
 * `ERR text [OVERLIMIT]`. Version 0.5.0 goes by the text, and later versions by the code.
 */
import { ERRORS, LIMIT_CODES } from '../../model/errors.ts'
import { codeOf } from '../reply-error.ts'
import { errorOf } from '../reply-writer.ts'
import { splitReadKeys } from '../session/read-keys.ts'

const TEXTS: readonly string[] = [
  'ERR the value is over the limit of maxValueBytes',
  ...Object.values(ERRORS).flatMap(({ stopsWrites, meaning }) => (stopsWrites ? `ERR ${meaning}` : [])),
]
const PATTERNS: readonly RegExp[] = [
  /^ERR (a|an|the) (key|value|item) has \d+ bytes, over the limit/,
  /^ERR The key has [\d.]+ MiB/,
  /^ERR the time to live is above 0 and at most/,
  /^ERR (pattern|channel) is too (long|costly)/,
  /^ERR (LCS is limited|KEYS answers at most)/,
  /^ERR (Bad data format|the value is over the limit of one item per byte)/,
  /^ERR (The script ran for too long|A script with keys of several slots can publish)/,
  /^ERR (it is too large for one message|a transaction over several slots may have)/,
  /^ERR the \w+ of the transaction are over the limit/,
  /^ERR value is out of range, value must between -1000000 /,
  /^ERR string exceeds maximum allowed size .* script: /,
  /^ERR (SWAPDB is not supported|This Redis command is not allowed from script, because)/,
  /^ERR (BY and GET options of SORT denied|Script attempted to access a non local key)/,
  /^ERR (This Redis command|SCAN) waits for other members/,
]
const WITH_CODE = new RegExp(`^-ERR (.*) \\[(ERR|${[...LIMIT_CODES].join('|')})\\]\r\n$`, 's')

/** Converts the result of a command or script for the member that has forwarded it. */
export function toPeer(result: Buffer): Buffer {
  const { reply } = splitReadKeys(result)
  const error = errorOf(reply)
  if (error === null) return result
  const code = codeOf(error)
  // `[ERR]` tells `fromPeer` that an error only sounds like a limit.
  if (!LIMIT_CODES.has(code) && !isLimitText(error)) return result
  const text = reply.toString('latin1', code.length + 2, reply.length - 2)
  return Buffer.concat([result.subarray(0, -reply.length), Buffer.from(`-ERR ${text} [${code}]\r\n`, 'latin1')])
}

/** Gives a reply from another member its code back. A limit of 0.5.0 gets `OVERLIMIT`. */
export function fromPeer(reply: Buffer): Buffer {
  const error = errorOf(reply)
  if (error === null) return reply
  const line = reply.toString('latin1')
  const [, text, code] = WITH_CODE.exec(line) ?? []
  if (code !== undefined) return Buffer.from(`-${code} ${text}\r\n`, 'latin1')
  return isLimitText(error) ? Buffer.from(line.replace('ERR', 'OVERLIMIT'), 'latin1') : reply
}

function isLimitText(error: string): boolean {
  return TEXTS.some((text) => error.startsWith(text)) || PATTERNS.some((pattern) => pattern.test(error))
}
