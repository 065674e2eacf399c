/**
 * The interface of loggers. As in pino, each method takes the structured fields first and then the
 * message. Cache keys may be logged only at the level `debug`. Values and secrets must never be
 * logged.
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
