/**
 * The public interface of the configuration. In the server, only this folder reads `process.env`.
 */

import { type Machine, readContainerLimit, readMachine } from './machine.ts'
import { EVERY_ADDRESS, type Options } from './option-table.ts'
import { defaultStoreBytes, isGiven, readOptions } from './options.ts'
import { type OtlpProtocol, readOtlpProtocol } from './otlp.ts'
import { routedAddress } from './route.ts'
import { configWarnings } from './warnings.ts'

export { ConfigError } from './config-error.ts'
export { readContainerSockets } from './machine.ts'
export {
  type DiscoveryKind,
  databaseBits,
  hasPasswords,
  type LogLevel,
  type Options,
  refusesStrangers,
} from './option-table.ts'
export { helpText, portAdvice, shortHelpText } from './options.ts'
export type { OtlpProtocol } from './otlp.ts'
export { parseSize, type Seed } from './value-type.ts'

/** The memory limit of the container, and the size of the store that follows from it. */
export interface ContainerMemory {
  /**
   * True if the operator has set `maxMemoryBytes`, so that the size of the store does not follow
   * the limit.
   */
  readonly isStoreFixed: boolean
  /** Returns the present limit in bytes, or `null` if there is none or it cannot be read. */
  readLimit(): number | null
  /** Returns the default of `maxMemoryBytes` for a container with this memory limit. */
  storeBytesFor(limitBytes: number): number
}

export interface ProcessOptions {
  readonly options: Options
  readonly container: ContainerMemory
  /** The warnings about valid but risky options, which the caller should log. */
  readonly advice: readonly string[]
  readonly otlpProtocol: OtlpProtocol | null
}

/**
 * Reads the options of this process from its flags and environment variables. Rejects with a
 * `ConfigError` if an option is invalid.
 */
export async function processOptions(): Promise<ProcessOptions> {
  const { env } = process
  const argv = process.argv.slice(2)
  const machine = await withRoute(readMachine(), argv)
  const options = readOptions(argv, env, machine)
  const container: ContainerMemory = {
    isStoreFixed: isGiven('maxMemoryBytes', argv, env),
    readLimit: readContainerLimit,
    storeBytesFor: (memoryLimitBytes) => defaultStoreBytes(options, { ...machine, memoryLimitBytes }),
  }
  const advice = configWarnings(options, machine, env)
  return { options, container, advice, otlpProtocol: readOtlpProtocol(env, (sentence) => advice.push(sentence)) }
}

/**
 * Chooses the default for `advertiseHost` on a machine with several addresses. The address that has
 * a route to the other members is moved to the front of the list, because the first address is the
 * default. Nothing changes if `advertiseHost` is given.
 */
async function withRoute(machine: Machine, argv: readonly string[]): Promise<Machine> {
  const { addresses } = machine
  const options = readOptions(argv, process.env, machine)
  if (addresses.length < 2 || !EVERY_ADDRESS.has(options.host) || isGiven('advertiseHost', argv, process.env))
    return machine
  const routed = await routedAddress(options, addresses)
  return routed === null ? machine : { ...machine, addresses: [...new Set([routed, ...addresses])] }
}
