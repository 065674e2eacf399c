/**
 * An HTTP client for the ingress without retries. A broken connection or a timeout is a response
 * with status 0.
 */
import { Agent, request } from 'node:http'

export interface Answer {
  /** 0 without a complete response. `body` then has the reason. */
  readonly status: number
  readonly body: string
}

const TIMEOUT_MS = 3_000

/** Returns the URL with `USER:PASSWORD`, if there is a login. */
export function withLogin(url: string, login: string | undefined): string {
  return login === undefined ? url : url.replace('://', `://${login}@`)
}

export class IngressClient {
  readonly #base: string
  readonly #timeoutMs: number
  readonly #headers: Readonly<Record<string, string>>
  readonly #agent: Agent

  /** `host` is the `Host` header. Empty: the host of the URL. */
  constructor(base: string, connections: number, timeoutMs: number = TIMEOUT_MS, host: string = '') {
    this.#base = base
    this.#timeoutMs = timeoutMs
    this.#headers = host === '' ? {} : { host }
    this.#agent = new Agent({ keepAlive: true, maxSockets: connections })
  }

  get(path: string): Promise<Answer> {
    return this.#send('GET', path, null)
  }

  getKey(key: string): Promise<Answer> {
    return this.get(`get/${encodeURIComponent(key)}`)
  }

  set(pairs: Readonly<Record<string, unknown>>): Promise<Answer> {
    return this.post('set', pairs)
  }

  post(path: string, body: unknown): Promise<Answer> {
    return this.#send('POST', path, JSON.stringify(body))
  }

  close(): void {
    this.#agent.destroy()
  }

  #send(method: string, path: string, body: string | null): Promise<Answer> {
    return new Promise((resolve) => {
      const fail = (error: Error) => resolve({ status: 0, body: error.message })
      const described =
        body === null ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }
      const headers = { ...this.#headers, ...described }
      const call = request(new URL(path, this.#base), { method, headers, agent: this.#agent }, (response) => {
        const chunks: Buffer[] = []
        response.on('data', (chunk: Buffer) => chunks.push(chunk))
        response.on('error', fail)
        response.on('end', () => resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks).toString() }))
      })
      const timer = setTimeout(() => call.destroy(new Error(`no answer within ${this.#timeoutMs} ms`)), this.#timeoutMs)
      call.on('error', fail)
      call.on('close', () => clearTimeout(timer))
      call.end(body ?? undefined)
    })
  }
}
