/**
 * A client of the ingress that checks the consistency of its own keys (checked-keys.ts) during an
 * event. It records every response other than 200 and every wrong value.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type CheckedClient, CheckedKeys, type CheckingResult, Tally } from './checked-keys.ts'
import { IngressClient } from './ingress-client.ts'

export interface CheckingOptions {
  /** Total number of keys. Afterwards existing ones are overwritten. */
  readonly maxKeys: number
  /** Pairs that `GET /` must return, checked once per second. `null`: not checked. */
  readonly listed: Readonly<Record<string, unknown>> | null
  /** The `Host` header. Default: the host of the URL. */
  readonly host?: string
  /** The cache is full, so keys may be missing, but never wrong. */
  readonly mayMiss?: boolean
}

const WORKERS = 4
/** Delay between two operations of one worker. */
const PAUSE_MS = 25
const LIST_PAUSE_MS = 1_000
const SHOWN = 10

class CheckingClient {
  readonly #client: IngressClient
  readonly #tally = new Tally()
  readonly #tasks: Promise<void>[] = []
  #stopped = false

  constructor(url: string, { maxKeys, listed, host, mayMiss = false }: CheckingOptions) {
    this.#client = new IngressClient(url, WORKERS + 1, undefined, host)
    const client = httpClient(this.#client)
    for (let worker = 0; worker < WORKERS; worker++) {
      const options = {
        prefix: `checked-${worker}`,
        maxKeys: Math.max(1, Math.floor(maxKeys / WORKERS)),
        pauseMs: PAUSE_MS,
        mayMiss,
      }
      this.#tasks.push(new CheckedKeys(client, options, this.#tally).work(() => this.#stopped))
    }
    if (listed !== null) this.#tasks.push(this.#list(listed))
  }

  /** Stops the workers after they have read all their keys again. */
  async stop(): Promise<CheckingResult> {
    this.#stopped = true
    await Promise.all(this.#tasks)
    this.#client.close()
    return this.#tally.result()
  }

  async #list(pairs: Readonly<Record<string, unknown>>): Promise<void> {
    while (!this.#stopped) {
      this.#tally.reads++
      const { status, body } = await this.#client.get('')
      if (status !== 200) this.#tally.fail(`listing: ${status} ${body.slice(0, 120)}`)
      else this.#compareList(body, pairs)
      await sleep(LIST_PAUSE_MS)
    }
  }

  #compareList(body: string, pairs: Readonly<Record<string, unknown>>): void {
    try {
      const all = JSON.parse(body)
      const missing = Object.keys(pairs).filter((key) => JSON.stringify(all[key]) !== JSON.stringify(pairs[key]))
      if (missing.length > 0)
        this.#tally.fail(
          `listing: ${missing.length} of ${Object.keys(pairs).length} pairs are missing or wrong, ${missing[0]} first`,
        )
    } catch {
      this.#tally.fail(`listing: not JSON: ${body.slice(-60)}`)
    }
  }
}

function httpClient(client: IngressClient): CheckedClient {
  return {
    async write(key, value) {
      const { status, body } = await client.set({ [key]: value })
      if (status !== 200) throw new Error(`${status} ${body.slice(0, 120)}`)
    },
    async read(key) {
      const { status, body } = await client.getKey(key)
      if (status === 404) return null
      if (status !== 200) throw new Error(`${status} ${body.slice(0, 120)}`)
      return String(JSON.parse(body))
    },
  }
}

/** Returns a description of all failures, or an empty string. */
export function complaints(client: string, { failures, reads, writes }: CheckingResult): readonly string[] {
  if (failures.length === 0) return []
  return [
    `${client} saw ${failures.length} failures in ${reads} reads and ${writes} writes:`,
    ...failures.slice(0, SHOWN),
  ]
}

/**
 * Runs `event` while the client checks its keys. Throws unless the event succeeded without failures
 * of the client.
 */
export async function whileChecking(
  url: string,
  options: CheckingOptions,
  event: () => Promise<void>,
): Promise<CheckingResult> {
  const client = new CheckingClient(url, options)
  const trouble: string[] = []
  await event().catch((error: unknown) => trouble.push(String(error)))
  const result = await client.stop()
  trouble.push(...complaints('the checking client', result))
  if (trouble.length > 0) throw new Error(trouble.join('\n'))
  return result
}
