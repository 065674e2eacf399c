/**
 * Request target: reads the path and the query of a request line as bytes.
 *
 * Keys are bytes, so they are decoded here, exactly once, instead of by a router: `%2F` is a slash
 * in the key, and `%252F` is the three characters `%2F`. Node's parser accepts only ASCII in the
 * path. Keys that do not decode to valid UTF-8 are rejected.
 */
import { type Bytes, NO_BYTES } from '../../../lib/bytes.ts'
import { CacheError } from '../../../model/errors.ts'

/** Proxies may send `http://host/path` (RFC 9112, section 3.2.2). */
const ORIGIN = /^https?:\/\/[^/?]*/i

/** Returns the path with the query, without scheme and host. */
export function localTarget(url: string): string {
  return url.startsWith('/') ? url : url.replace(ORIGIN, '')
}

/** Returns the path, still encoded. */
export function pathOf(target: string): string {
  const query = target.indexOf('?')
  return query === -1 ? target : target.slice(0, query)
}

/** Returns the part of a path template before its parameter, such as `/get/` for `/get/{key}`. */
export function prefixOf(documented: string): string {
  return documented.slice(0, documented.indexOf('{'))
}

/**
 * Returns the key after `prefix` in the path: 1 to `maxKeyBytes` bytes of UTF-8, which may contain
 * slashes.
 */
export function keyOf(target: string, prefix: string, maxKeyBytes: number): Buffer {
  const path = pathOf(target)
  // The router decodes a path before it compares it, so it accepts `/ge%74/x` for `/get/x`.
  if (!path.startsWith(prefix))
    throw new CacheError('ROUTE_NOT_FOUND', `there is no such path: do not percent-encode ${prefix}`)
  const encoded = path.slice(prefix.length)
  const key = encoded.includes('%') ? decodeKey(encoded) : Buffer.from(encoded, 'latin1')
  if (key.length === 0) throw new CacheError('KEY_INVALID', 'the key is empty')
  if (key.length > maxKeyBytes) {
    throw new CacheError('KEY_INVALID', `the key has ${key.length} bytes, over maxKeyBytes (${maxKeyBytes})`)
  }
  return key
}

function decodeKey(encoded: string): Buffer {
  try {
    return Buffer.from(decodeURIComponent(encoded))
  } catch (cause) {
    throw new CacheError('KEY_INVALID', 'the key is not percent-encoded UTF-8', { cause })
  }
}

/** The parameters of a query in form encoding, where `+` is a space. */
export class Query {
  readonly #parameters = new Map<string, string>()

  constructor(target: string) {
    const question = target.indexOf('?')
    if (question === -1 || question === target.length - 1) return
    for (const pair of target.slice(question + 1).split('&')) {
      const equals = pair.indexOf('=')
      const name = decodeParameter(equals === -1 ? pair : pair.slice(0, equals))
      if (this.#parameters.has(name))
        throw new CacheError('QUERY_INVALID', `the parameter ${JSON.stringify(name)} is given twice`)
      this.#parameters.set(name, equals === -1 ? '' : decodeParameter(pair.slice(equals + 1)))
    }
  }

  /** The names of all parameters. */
  get names(): readonly string[] {
    return [...this.#parameters.keys()]
  }

  text(name: string): string | null {
    return this.#parameters.get(name) ?? null
  }

  /** Returns an empty buffer if the parameter is absent. */
  bytes(name: string): Bytes {
    const text = this.#parameters.get(name)
    return text === undefined ? NO_BYTES : Buffer.from(text)
  }
}

function decodeParameter(encoded: string): string {
  try {
    return decodeURIComponent(encoded.replaceAll('+', ' '))
  } catch (cause) {
    throw new CacheError('QUERY_INVALID', 'the query is not percent-encoded UTF-8', { cause })
  }
}
