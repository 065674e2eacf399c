/**
 * Parses server addresses. An address is `host:port`, or only a host, which gets the default port.
 * An IPv6 host is written in brackets. An address may begin with `redis://` or `rediss://`.
 */
import { isIPv6 } from 'node:net'

export interface Address {
  /** The host name or IP address. An IPv6 address has no brackets here. */
  readonly host: string
  readonly port: number
  /** The address as `host:port`, for error messages. */
  readonly text: string
}

const DEFAULT_PORT = 6379
const MAX_PORT = 65_535
const ADDRESS = /^(?:rediss?:\/\/)?(?:\[([0-9a-fA-F:.]+)\]|([^\s:/[\]]+))(?::(\d{1,5}))?\/?$/

/**
 * Parses `host:port`, `host` or a Redis URL into host and port. Throws `RangeError` for an invalid
 * address.
 */
export function parseAddress(text: string): Address {
  if (text.includes('@')) throw new RangeError('an address has no user or password; use the option `auth`')
  const match = ADDRESS.exec(text)
  const host = match?.[1] ?? match?.[2]
  const port = Number(match?.[3] ?? DEFAULT_PORT)
  const bracketed = match?.[1] !== undefined
  if (host === undefined || (bracketed && !isIPv6(host)) || port < 1 || port > MAX_PORT)
    throw new RangeError(`\`${text}\` is not a valid address; it must be host:port`)
  return addressOf(host, port)
}

export function addressOf(host: string, port: number): Address {
  return { host, port, text: host.includes(':') ? `[${host}]:${port}` : `${host}:${port}` }
}
