/** Sends the console's HTTP requests to the member that served the page. */

export class ApiError extends Error {
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number
  /** True if the request may have been executed despite the error. */
  readonly isOutcomeUnknown: boolean

  constructor(status: number, message: string, isOutcomeUnknown: boolean = false) {
    super(message)
    this.status = status
    this.isOutcomeUnknown = isOutcomeUnknown
  }

  /**
   * True if the server refused the request because the user is not logged in or lacks a permission.
   */
  get isRefused(): boolean {
    return this.status === 401 || this.status === 403
  }
}

const TIMEOUT_MS = 10_000
const ACCEPT_JSON = { accept: 'application/json' }
/** A member responds with these statuses if it has, or may have, executed the request. */
const MAYBE_EXECUTED = [500, 504]

/** Gets an `accepted` event for each successful request, which shows that the user is logged in. */
export const logins = new EventTarget()

/** Returns the URL of a route. It keeps the path prefix under which a proxy serves this page. */
export function urlOf(path: string): string {
  return new URL(`.${path}`, location.origin + location.pathname).href
}

/** Sends a request. Rejects with `ApiError` if there is no response or its status is an error. */
export async function request(path: string, options: RequestInit = {}): Promise<Response> {
  const response = await send(path, options)
  if (response.ok) {
    logins.dispatchEvent(new Event('accepted'))
    return response
  }
  const { status } = response
  const message = messageOf(await response.json().catch(() => null))
  if (message !== null) throw new ApiError(status, message, MAYBE_EXECUTED.includes(status))
  // The error is from a proxy, which may have passed the request on.
  throw new ApiError(status, `${location.host} responded with status ${status}.`, status >= 500)
}

async function send(path: string, options: RequestInit): Promise<Response> {
  try {
    return await fetch(urlOf(path), { signal: AbortSignal.timeout(TIMEOUT_MS), ...options })
  } catch {
    throw noConnection()
  }
}

function noConnection(): ApiError {
  return new ApiError(0, `No connection to ${location.host}.`, true)
}

/** Reads a JSON body. Rejects with `ApiError` if the body is cut off. */
export function jsonOf<T>(response: Response): Promise<T> {
  return response.json().catch(() => Promise.reject(noConnection()))
}

export async function getJson<T>(path: string, timeoutMs: number = TIMEOUT_MS): Promise<T> {
  return jsonOf(await request(path, { headers: ACCEPT_JSON, signal: AbortSignal.timeout(timeoutMs) }))
}

/**
 * Like `getJson`, for a request that may open the browser's login prompt. The request has no
 * timeout, because aborting it would close the prompt. A request that cannot prompt first checks
 * that the member responds.
 */
export async function getJsonWithLogin<T>(path: string): Promise<T> {
  await send('/console/icon.svg', { method: 'HEAD', credentials: 'omit', cache: 'no-store', redirect: 'manual' })
  return jsonOf(await request(path, { headers: ACCEPT_JSON, signal: null }))
}

/** Returns the URL path and query of a key. The key is in the query, where nothing rewrites it. */
export function keyPath(route: 'explain' | 'value', database: number, key: string): string {
  return `/console/${route}?${new URLSearchParams({ database: String(database), key })}`
}

function messageOf(body: unknown): string | null {
  const error = (body as { error?: { message?: unknown } } | null)?.error
  return typeof error?.message === 'string' ? error.message : null
}
