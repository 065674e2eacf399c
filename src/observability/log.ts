/**
 * The log: one JSON line per event on standard output, with ISO 8601 times and levels as words.
 * A terminal gets plain text. Callers pass single fields, so that no object with a cached value is
 * logged.
 */
import { type DestinationStream, pino, stdTimeFunctions } from 'pino'
import type { Logger } from '../lib/logger.ts'
import { LogOutput } from './log-output.ts'

type Level = 'debug' | 'info' | 'warn' | 'error' | 'silent'

export interface Log {
  readonly logger: Logger
  /** Number of lines that could not be written because the memory for waiting lines was full. */
  readonly lostLines: () => number
}

const STDOUT = 1

/**
 * Opens the log of this process. From then on, write errors on standard output and standard error
 * are ignored instead of crashing the process.
 */
export function openLog(level: Level, name: string): Log {
  // Ignore write errors on these streams. Node.js and packages write warnings to them, and an
  // `error` event without a listener would crash the process. Accessing the streams also switches
  // pipes to non-blocking mode, which `LogOutput` requires.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
  const output = new LogOutput(STDOUT, (lostLines) =>
    logger.warn({ lostLines }, 'log lines dropped: standard output was blocked'),
  )
  const logger = createLogger(
    level,
    name,
    process.stdout.isTTY ? { write: (line) => output.write(plainText(line)) } : output,
  )
  process.on('exit', () => output.flush())
  return { logger, lostLines: () => output.lostLinesTotal }
}

/**
 * Formats a JSON log line for a terminal. Field values stay JSON, so that line breaks and escape
 * sequences from clients remain escaped.
 */
function plainText(line: string): string {
  const { time, level, msg, ...fields } = JSON.parse(line)
  const pairs = Object.entries(fields).map(([name, value]) => `${name}=${JSON.stringify(value)}`)
  return `${new Date(time).toTimeString().slice(0, 8)} ${String(level).padEnd(5)} ${msg}  ${pairs.join(' ')}\n`
}

/**
 * Returns a logger for messages of `level` or above. Every line has the member's name as `node`.
 * `silent` logs nothing.
 */
export function createLogger(level: Level, name: string, stream: DestinationStream): Logger {
  const options = {
    level,
    base: { node: name },
    timestamp: stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
  }
  return pino(options, stream)
}
