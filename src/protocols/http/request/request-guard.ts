/**
 * Request guard: rejects requests before routing. It rejects ambiguous requests, unknown values of
 * the `Expect` header, and writes by web pages of another origin.
 *
 * An ambiguous request may be used for request smuggling. The parser already rejects duplicate
 * lengths, a length together with `Transfer-Encoding`, bare line feeds and folded lines. The guard
 * also rejects versions other than 1.0 and 1.1, a missing, duplicate or invalid `Host` (RFC 9112,
 * section 3.2), transfer encodings other than `chunked`, and any transfer encoding in HTTP/1.0
 * (section 6.1).
 *
 * Browsers send simple requests to other origins without a preflight. So a page on the internet
 * could write to a cache in a private network. The guard prefers the browser's header
 * `Sec-Fetch-Site` to detect such requests, because a proxy may have changed `Host`. Browsers send
 * that header only over HTTPS and to localhost. Without it, `Origin` must have the host and port of
 * `Host`. Other clients send neither header. Reads need no check, because pages cannot read a
 * response without CORS headers.
 *
 * An attacker's page can also make its own host name resolve to 127.0.0.1 (DNS rebinding). The
 * browser then takes the cache for the origin of the page. The `Host` header still has the
 * attacker's host name. So a member that serves only its own machine refuses every `Host` that
 * could be a name in the public DNS. Any other member without a login serves browsers only under
 * the names of the option `allowedHosts`.
 */
import { CacheError } from '../../../model/errors.ts'
import type { HttpRequest } from '../wire/request.ts'

const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE'])

/** Host and port as in RFC 3986. The host may be empty. */
const HOST = /^(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._~!$&'()*+,;=%-]*)(?::[0-9]*)?$/
/** Matches hosts that DNS rebinding cannot use: IP addresses, `localhost` and its subdomains. */
const FIXED_HOST = /^(?:\[.*\]|[\d.]*|(?:.*\.)?localhost)$/

const OTHER_ORIGIN = 'cross-origin pages cannot change data'
const OTHER_HOST = `${OTHER_ORIGIN}: Origin differs from Host. A proxy must forward the Host header with its port`

/**
 * Checks the requests of one connection. The guard remembers the last valid `Host` header, because
 * requests normally repeat it.
 */
export class RequestGuard {
  /**
   * Whether the last valid `Host` can be a name in the public DNS: it has a dot, and is neither an
   * IP address nor `*.localhost` (RFC 6761).
   */
  isPublicName = false
  #host = ''
  /** The name in the last valid `Host`, in lower case. `null` if DNS rebinding cannot use it. */
  #name: string | null = null

  /** Returns the host name of an accepted request from a browser, if DNS rebinding could use it. */
  browserHostOf(request: HttpRequest): string | null {
    return this.#name !== null && isFromBrowser(request) ? this.#name : null
  }

  /** Returns the reason to reject a request, or `null`. */
  refusalOf(request: HttpRequest): CacheError | null {
    const ambiguity = this.#ambiguityOf(request)
    if (ambiguity !== null) return new CacheError('REQUEST_INVALID', ambiguity)
    const expect = request.header('expect')
    if (request.version === '1.1' && expect !== undefined && expect.toLowerCase() !== '100-continue') {
      return new CacheError('REQUEST_INVALID', 'the only supported Expect header is 100-continue')
    }
    return SAFE_METHODS.has(request.method) ? null : crossOriginRefusal(request, this.#host)
  }

  #ambiguityOf(request: HttpRequest): string | null {
    const { version } = request
    if (version !== '1.1' && version !== '1.0') return 'the version is neither HTTP/1.1 nor HTTP/1.0'
    const host = request.header('host') ?? (version === '1.0' ? '' : null)
    if (host === null) return 'an HTTP/1.1 request needs a Host header'
    if (host !== this.#host) {
      // A request with several `Host` headers also fails this test, because their values are joined
      // with a comma and a space, and a valid host has no space.
      if (!HOST.test(host)) return 'the Host header is not a valid host, or is given more than once'
      this.#host = host
      const name = host.replace(/:\d*$/, '').toLowerCase()
      this.#name = FIXED_HOST.test(name) ? null : name
      this.isPublicName = this.#name?.includes('.') === true
    }
    const encoding = request.header('transfer-encoding')
    if (encoding === undefined) return null
    if (version === '1.0') return 'HTTP/1.0 has no Transfer-Encoding'
    return encoding.toLowerCase() === 'chunked' ? null : 'the only supported Transfer-Encoding is chunked'
  }
}

function isFromBrowser(request: HttpRequest): boolean {
  return request.header('origin') !== undefined || request.header('user-agent')?.startsWith('Mozilla/') === true
}

/** Returns the error for a write by a web page of another origin, or `null`. */
function crossOriginRefusal(request: HttpRequest, host: string): CacheError | null {
  const site = request.header('sec-fetch-site')
  if (site === 'same-origin') return null
  if (site === 'cross-site' || site === 'same-site') return new CacheError('FORBIDDEN', OTHER_ORIGIN)
  const origin = request.header('origin')
  return origin === undefined || originHasHost(origin, host) ? null : new CacheError('FORBIDDEN', OTHER_HOST)
}

/**
 * Whether the `Origin` header names the same host and port as `host`. A default port may be
 * omitted. The value `null`, which sandboxed pages send as their origin, matches no host.
 */
function originHasHost(origin: string, host: string): boolean {
  if (!URL.canParse(origin)) return false
  const { protocol, host: own } = new URL(origin)
  const asked = `${protocol}//${host}`
  return own !== '' && URL.canParse(asked) && new URL(asked).host === own
}
