/**
 * Properties of the machine that affect the default options. Only this file reads them from the
 * operating system.
 */
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { readCpuLimit, readMemoryLimit, readOpenFilesLimit, readSocketMemory } from './container-limits.ts'

/**
 * Matches IPv6 link-local addresses. Every IPv6 interface has one, but it is valid only on its own
 * link, so it is never advertised to other members.
 */
const LINK_LOCAL = /^fe[89ab]/
/**
 * Matches IPv4 link-local addresses. Other members can rarely reach such an address, so it is the
 * last choice for advertising.
 */
const IPV4_LINK_LOCAL = /^169\.254\./

export interface Machine {
  readonly hostname: string
  /** Addresses that other machines may reach, the most likely first: IPv4 before IPv6. */
  readonly addresses: readonly string[]
  /** The memory limit of the container, or `null` if there is none. */
  readonly memoryLimitBytes: number | null
  /** The CPU limit of the container in cores, or `null` if there is none. */
  readonly cpuLimit: number | null
  /** Maximum number of open files and sockets. `null` if unknown. */
  readonly openFilesLimit: number | null
}

export function readMachine(): Machine {
  const addresses = Object.values(networkInterfaces())
    .flatMap((addressesOfOne) => addressesOfOne ?? [])
    .filter((address) => !address.internal && !LINK_LOCAL.test(address.address))
    .map((address) => address.address)
    .sort((a, b) => Number(IPV4_LINK_LOCAL.test(a)) - Number(IPV4_LINK_LOCAL.test(b)) || isIP(a) - isIP(b))
  return {
    hostname: hostname(),
    addresses,
    memoryLimitBytes: readMemoryLimit(readOrNull),
    cpuLimit: readCpuLimit(readOrNull),
    openFilesLimit: readOpenFilesLimit(readOrNull),
  }
}

/**
 * Reads the container's memory limit in bytes again, because it can change while the process runs.
 */
export function readContainerLimit(): number | null {
  return readMemoryLimit(readOrNull)
}

export function readContainerSockets(): number {
  return readSocketMemory(readOrNull)
}

function readOrNull(path: string): string | null {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return null
  }
}
