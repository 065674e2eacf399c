/**
 * The public interface of the configuration. Only this folder reads the environment of the process.
 */

import { readMachine } from './machine.ts'
import type { Options } from './option-table.ts'
import { readOptions } from './options.ts'
import { type OtlpProtocol, readOtlpProtocol } from './otlp.ts'
import { configWarnings } from './warnings.ts'

export { ConfigError } from './config-error.ts'
export { type DiscoveryKind, databaseBits, type LogLevel, type Options } from './option-table.ts'
export { helpText } from './options.ts'
export type { OtlpProtocol } from './otlp.ts'
export { parseSize, type Seed } from './value-type.ts'

/** Returns the options of this process and warnings for the log. Throws `ConfigError`. */
export function processOptions(): { options: Options; advice: readonly string[]; otlpProtocol: OtlpProtocol | null } {
  const machine = readMachine()
  const options = readOptions(process.argv.slice(2), process.env, machine)
  return { options, advice: configWarnings(options, machine, process.env), otlpProtocol: readOtlpProtocol(process.env) }
}
