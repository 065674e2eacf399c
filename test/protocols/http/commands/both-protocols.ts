/** The RESP server and the HTTP server of one member, and their replies in one form. */
import { Agent, request } from 'node:http'
import type { AccessControl } from '../../../../src/access/index.ts'
import type { Cache } from '../../../../src/cache/cache.ts'
import type { ClientMemory } from '../../../../src/connections/client-memory.ts'
import { type Clock, SystemClock } from '../../../../src/lib/clock.ts'
import { SILENT } from '../../../../src/lib/logger.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import { RequestLog } from '../../../../src/observability/request-log.ts'
import { accessWith } from '../../../support/access.ts'
import { clientMemory } from '../../../support/client-memory.ts'
import { localCache } from '../../../support/local-cache.ts'
import { elementsOf, encodeCommand, RawClient } from '../../../support/raw-resp.ts'
import { respClient } from '../../../support/resp-server.ts'
import { httpServer } from '../harness.ts'

/** A string is in latin1, one character for each byte. */
export type Value = string | bigint | null | { readonly error: string } | readonly Value[]
export type Command = readonly string[]
type Headers = Readonly<Record<string, string>>

export interface MemberOptions {
  readonly access?: AccessControl
  readonly cache?: Cache
  readonly clock?: Clock
  readonly clientMemory?: ClientMemory
}

/** Its HTTP requests share one connection. Passwords are `pw`. */
export class Member {
  readonly requests: RequestLog
  readonly resp: ReturnType<typeof respClient>
  readonly http: ReturnType<typeof httpServer>
  httpPort = 0
  #respPort = 0
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 })
  readonly #errors: unknown[] = []

  private constructor(options: MemberOptions) {
    const { clock = new SystemClock(), cache = localCache({ clock }).cache } = options
    const logger = { ...SILENT, error: (fields: object) => void this.#errors.push(fields) }
    this.requests = new RequestLog(clock)
    const defaults = { access: accessWith(), clientMemory: clientMemory(), requests: this.requests, logger }
    const shared = { ...defaults, ...options, cache, clock }
    this.resp = respClient({ ...shared, random: new SeededRandom(1) })
    this.http = httpServer({ ...shared, commands: this.resp.commands, maxBodyBytes: 16 * 1024 * 1024 })
  }

  /** Fails if a server has logged an error. */
  static async during(options: MemberOptions, use: (member: Member) => Promise<void>): Promise<void> {
    const member = new Member(options)
    member.#respPort = await member.resp.listen('127.0.0.1', 0)
    member.httpPort = await member.http.listen('127.0.0.1', 0)
    try {
      await use(member)
    } finally {
      member.#agent.destroy()
      await Promise.all([member.resp.close(0), member.http.close(0)])
      for (const error of member.#errors) console.error(error)
    }
    if (member.#errors.length > 0) throw new Error('a server has logged an error')
  }

  /** Returns the status and the body. A string is sent as it is. */
  post(path: string, body: unknown, headers: Headers = {}): Promise<string> {
    const options = { host: '127.0.0.1', port: this.httpPort, method: 'POST', path, headers, agent: this.#agent }
    return new Promise((resolve, reject) => {
      const sent = request(options, (response) => {
        response.toArray().then((chunks) => resolve(`${response.statusCode} ${Buffer.concat(chunks)}`), reject)
      })
      sent.on('error', reject).end(typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body))
    })
  }

  /** Returns the replies, or the error of the whole request. */
  async overHttp(path: string, body: unknown, user?: string, isBase64: boolean = false): Promise<Value> {
    const text = await this.post(path, body, {
      ...(user === undefined ? {} : { authorization: `Basic ${btoa(`${user}:pw`)}` }),
      ...(isBase64 ? { 'upstash-encoding': 'base64' } : {}),
    })
    const exact = (_: string, value: unknown, context?: { source?: string }): unknown =>
      typeof value === 'number' ? BigInt(context?.source ?? '') : value
    return fromJson(JSON.parse(text.slice(4), exact), isBase64)
  }

  /** Sends the commands in UTF-8 over a new connection. */
  async overResp(commands: readonly Command[], user?: string): Promise<Value[]> {
    const all = user === undefined ? commands : [['AUTH', user, 'pw'], ...commands]
    const client = await RawClient.connect({ host: '127.0.0.1', port: this.#respPort })
    try {
      const input = Buffer.concat(all.map((words) => encodeCommand(words.map((word) => Buffer.from(word)))))
      return (await client.exchange([input], all.length)).slice(all.length - commands.length).map(fromResp)
    } finally {
      client.close()
    }
  }
}

function fromJson(json: unknown, isBase64: boolean): Value {
  if (typeof json === 'string') return Buffer.from(json, isBase64 ? 'base64' : 'utf8').toString('latin1')
  if (Array.isArray(json)) return json.map((element) => fromJson(element, isBase64))
  if (json === null || typeof json !== 'object') return json as Value
  if ('$base64' in json) return fromJson(json.$base64, true)
  if ('result' in json) return json.result === 'OK' ? 'OK' : fromJson(json.result, isBase64)
  return json as Value
}

function fromResp(reply: Buffer): Value {
  const text = reply.toString('latin1', 1, reply.length - 2)
  const type = reply.toString('latin1', 0, 1)
  if (type === '+') return text
  if (type === '-') return { error: Buffer.from(text, 'latin1').toString() }
  if (type === ':') return BigInt(text)
  if (text === '-1') return null
  return elementsOf(reply)?.map(fromResp) ?? text.slice(text.indexOf('\n') + 1)
}

export function errorOf(value: Value | undefined): string | null {
  return typeof value === 'object' && value !== null && 'error' in value ? value.error : null
}
