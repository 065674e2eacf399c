/** Exit codes of the command line, one for each kind of result, and the errors that cause them. */
import { CommanderError } from 'commander'
import {
  AccessDeniedError,
  JackdawError,
  NotJsonError,
  ProtocolError,
  ServerError,
} from '../../packages/client/src/index.ts'

export const EXIT = {
  ok: 0,
  /** The key does not exist, or a condition is not met. */
  negative: 1,
  /** The command or its input is invalid. */
  usage: 2,
  /** The server returned an error or an invalid reply. */
  refused: 3,
  /** No connection, or no response in time. */
  unreachable: 4,
  /** The login failed or is missing, or the user lacks a permission. */
  denied: 5,
  /** An export or import has finished, but has left out some data. Or a cluster lacks a member. */
  incomplete: 6,
} as const

export type ExitCode = (typeof EXIT)[keyof typeof EXIT]

/** Invalid input, such as options that cannot be combined or a malformed line of a file. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

export function exitCodeOf(error: unknown): ExitCode {
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage
  if (error instanceof AccessDeniedError) return EXIT.denied
  if (error instanceof ServerError || error instanceof ProtocolError || error instanceof NotJsonError)
    return EXIT.refused
  if (error instanceof JackdawError) return error.code === 'VALUE_TOO_LARGE' ? EXIT.usage : EXIT.unreachable
  // These errors are caused by the user's input: the client throws a `RangeError` for invalid
  // options, and a system error means that a given file could not be used.
  if (error instanceof UsageError || error instanceof RangeError || isSystemError(error)) return EXIT.usage
  throw error
}

/** Returns the stable error code for `--json`. */
export function errorCodeOf(error: unknown): string {
  if (error instanceof ServerError) return error.replyCode
  if (error instanceof JackdawError || isSystemError(error)) return error.code
  return 'USAGE'
}

function isSystemError(error: unknown): error is NodeJS.ErrnoException & { readonly code: string } {
  return error instanceof Error && 'syscall' in error && 'code' in error && typeof error.code === 'string'
}
