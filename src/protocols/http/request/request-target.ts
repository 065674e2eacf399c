/**
 * Request target: reads the path and the query of a request line as bytes.
 *
 * Keys are bytes, so they are decoded here, exactly once, instead of by a router: `%2F` is a slash
 * in the key, and `%252F` is the three characters `%2F`. The parser accepts only ASCII in the
 * path. Keys that do not decode to valid UTF-8 are rejected.
 */
import { CacheError } from '../../../model/errors.ts'

/**
 * Matches the scheme and host of an absolute target such as `http://host/path`, which proxies may
 * send (RFC 9112, section 3.2.2).
 */
const SCHEME_AND_HOST = /^https?:\/\/[^/?]*\/?/i

/** Returns the path with the query, without scheme and host. An empty path is `/`. */
export function localTarget(url: string): string {
  return url.startsWith('/') ? url : url.replace(SCHEME_AND_HOST, '/')
}

/** Returns the path of a request target without the query, still percent-encoded. */
export function pathOf(target: string): string {
  const query = target.indexOf('?')
  return query === -1 ? target : target.slice(0, query)
}

/** Decodes a key of a path: 1 to `maxKeyBytes` bytes of UTF-8, which may contain slashes. */
export function keyOf(encoded: string, maxKeyBytes: number): Buffer {
  return checkedKey(encoded.includes('%') ? decodeKey(encoded) : Buffer.from(encoded, 'latin1'), maxKeyBytes)
}

/** Returns `key`, or throws `KEY_INVALID` if it is empty or too long. */
export function checkedKey(key: Buffer, maxKeyBytes: number): Buffer {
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

  /**
   * Parses the query of `target`. Throws `QUERY_INVALID` if a parameter is badly encoded, repeated,
   * or not one of `known`.
   */
  constructor(target: string, known: readonly { readonly name: string; readonly in: string }[]) {
    const question = target.indexOf('?')
    if (question === -1) return
    for (const pair of target.slice(question + 1).split('&')) {
      if (pair === '') continue
      const equals = pair.indexOf('=')
      const name = decodeParameter(equals === -1 ? pair : pair.slice(0, equals))
      if (!known.some((parameter) => parameter.name === name && parameter.in === 'query')) {
        const names = known.filter((parameter) => parameter.in === 'query').map((parameter) => parameter.name)
        const hint = `this path has ${names.join(', ') || 'none'}`
        throw CacheError.quoting('QUERY_INVALID', name, (quoted) => `there is no parameter ${quoted}: ${hint}`)
      }
      if (this.#parameters.has(name))
        throw new CacheError('QUERY_INVALID', `the parameter ${JSON.stringify(name)} is given twice`)
      this.#parameters.set(name, equals === -1 ? '' : decodeParameter(pair.slice(equals + 1)))
    }
  }

  text(name: string): string | null {
    return this.#parameters.get(name) ?? null
  }
}

function decodeParameter(encoded: string): string {
  if (!encoded.includes('%') && !encoded.includes('+')) return encoded
  try {
    return decodeURIComponent(encoded.replaceAll('+', ' '))
  } catch (cause) {
    throw new CacheError('QUERY_INVALID', 'the query is not percent-encoded UTF-8', { cause })
  }
}
