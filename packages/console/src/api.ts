/** Sends the console's HTTP requests to the member that served the page. */

export class ApiError extends Error {
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }

  /**
   * True if the server refused the request because the user is not logged in or lacks a permission.
   */
  get isRefused(): boolean {
    return this.status === 401 || this.status === 403
  }
}

const TIMEOUT_MS = 10_000

/** Returns the URL of a route. It keeps the path prefix under which a proxy serves this page. */
export function urlOf(path: string): string {
  return new URL(`.${path}`, location.origin + location.pathname).href
}

/** Sends a request. Rejects with `ApiError` if there is no response or its status is an error. */
export async function request(path: string, options: RequestInit = {}): Promise<Response> {
  let response: Response
  try {
    response = await fetch(urlOf(path), { signal: AbortSignal.timeout(TIMEOUT_MS), ...options })
  } catch {
    throw new ApiError(0, `No connection to ${location.host}.`)
  }
  if (response.ok) return response
  const body: unknown = await response.json().catch(() => null)
  throw new ApiError(response.status, messageOf(body) ?? `${location.host} responded with status ${response.status}.`)
}

export async function getJson<T>(path: string, timeoutMs: number = TIMEOUT_MS): Promise<T> {
  const response = await request(path, {
    headers: { accept: 'application/json' },
    signal: AbortSignal.timeout(timeoutMs),
  })
  return response.json() as Promise<T>
}

/**
 * Returns the link to a view of the console, as a URL fragment: `#keys/user:`, or `#keys:2/user:`
 * for database 2.
 */
export function viewLink(view: string, database: number, argument: string = ''): string {
  return `#${view}${database === 0 ? '' : `:${database}`}${argument === '' ? '' : `/${encodeURIComponent(argument)}`}`
}

/**
 * Returns the URL path and query that address `key` under `route`. Throws `ApiError` if that URL
 * would reach another route. For example, a browser normalizes `/explain/..` to `/`, which returns
 * all entries.
 */
export function keyPath(route: '/explain' | '/v1', database: number, key: string): string {
  const path = `${route}/${encodeURIComponent(key)}`
  if (key === '.' || key === '..' || path === '/v1/ping' || path === '/v1/readiness') {
    throw new ApiError(
      400,
      `The console cannot read this key, because ${path} is another route. Use redis-cli or the jackdaw CLI.`,
    )
  }
  return `${path}?database=${database}`
}

function messageOf(body: unknown): string | null {
  const error = (body as { error?: { message?: unknown } } | null)?.error
  return typeof error?.message === 'string' ? error.message : null
}
