/**
 * Addresses: joins and splits host and port. An IPv6 host has brackets, except in cluster replies
 * of the Redis protocol, whose clients split at the last colon.
 */

import { isIPv4 } from 'node:net'

export interface HostAndPort {
  /** The host name or IP address, without the brackets of IPv6. */
  readonly host: string
  readonly port: number
}

const MAX_PORT = 65_535

/**
 * Splits `host:port`. Returns null for an invalid address instead of throwing, because addresses
 * also come from the network.
 */
export function parseAddress(address: string): HostAndPort | null {
  const colon = address.lastIndexOf(':')
  const digits = address.slice(colon + 1)
  if (colon < 1 || !/^\d{1,5}$/.test(digits)) return null
  const port = Number(digits)
  if (port === 0 || port > MAX_PORT) return null
  const bracketed = address.startsWith('[') && address[colon - 1] === ']'
  const host = bracketed ? address.slice(1, colon - 1) : address.slice(0, colon)
  return host === '' || (!bracketed && host.includes(':')) ? null : { host, port }
}

export function formatAddress(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Whether `host` is this machine itself. Names other than `localhost` are not resolved. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'))
}
