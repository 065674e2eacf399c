/**
 * Parses server addresses. An address is `host:port`, or only a host, which gets the default port.
 * An IPv6 host is written in brackets. An address may also be a URL, as in the IANA registration of
 * the schemes `redis` and `rediss`: `redis://user:password@host:port/database`.
 */
import { isIPv6 } from 'node:net'
import { unescape as percentDecode } from 'node:querystring'

export interface Address {
  /** The host name or IP address. An IPv6 address has no brackets here. */
  readonly host: string
  readonly port: number
  /** The address as `host:port`, for error messages. */
  readonly text: string
}

const DEFAULT_PORT = 6379
const MAX_PORT = 65_535
const URL_PARTS = /^rediss?:\/\/(?:([^:]*)(?::(.*))?@)?([^@]*?)(?:\/(\d+))?$/
const ADDRESS = /^(?:\[([0-9a-fA-F:.]+)\]|([^\s:/[\]]+))(?::(\d{1,5}))?\/?$/

/**
 * Parses `host:port`, `host` or a Redis URL into host and port. Throws `RangeError` for an invalid
 * address.
 */
export function parseAddress(text: string): Address {
  const place = URL_PARTS.exec(text)?.[3] ?? text
  // The error below quotes the address, which must not reveal a password.
  if (/[@?]/.test(place)) throw new RangeError('a URL must have the form redis://user:password@host:port/database')
  const match = ADDRESS.exec(place)
  const host = match?.[1] ?? match?.[2]
  const port = Number(match?.[3] ?? DEFAULT_PORT)
  const bracketed = match?.[1] !== undefined
  if (host === undefined || (bracketed && !isIPv6(host)) || port < 1 || port > MAX_PORT)
    throw new RangeError(`\`${place}\` is not a valid address; it must be host:port`)
  return addressOf(host, port)
}

interface UrlSettings {
  readonly auth?: { readonly username?: string; readonly password: string }
  readonly database?: number
}

/** Returns the login and the database in the addresses. Throws `RangeError` if they differ. */
export function settingsOfUrls(addresses: readonly string[]): UrlSettings {
  const all = addresses.map((address): UrlSettings => {
    const [, username, password, , database] = URL_PARTS.exec(address) ?? []
    const auth = { ...(username && { username: percentDecode(username) }), password: percentDecode(password ?? '') }
    return { ...((username || password) && { auth }), ...(database && { database: Number(database) }) }
  })
  if (new Set(all.map((one) => JSON.stringify(one))).size > 1)
    throw new RangeError('all addresses must have the same user, password and database')
  return all[0] ?? {}
}

export function addressOf(host: string, port: number): Address {
  return { host, port, text: host.includes(':') ? `[${host}]:${port}` : `${host}:${port}` }
}
