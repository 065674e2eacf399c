/**
 * The interface of loggers, as in pino: fields first. Keys may be logged at `debug` only, values
 * and secrets never.
 */
export interface Logger {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}

/** A logger that discards everything, for tests and tools. */
export const SILENT: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

function ignore(): void {}
