/** The servers of `largest-values.ts`, each with a client that measures how long it has to wait. */
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { Worker } from 'node:worker_threads'
import { RawClient } from '../../test/support/raw-resp.ts'
import { limitMemory, removeGroup } from '../control-group.ts'
import { HOST } from '../machine.ts'
import type { ServerProcess } from '../server-process.ts'
import type { LongestWait } from './longest-wait-probe.ts'

const LAST = 'the last reply'
const SAMPLE_MS = 25
const PATIENCE_MS = 90_000

export class Pod {
  readonly server: ServerProcess
  /** For commands with short replies. */
  readonly client: RawClient
  readonly #limitBytes: number | null
  readonly #group: string | null = null
  readonly #probe: Worker
  readonly #sampler: NodeJS.Timeout
  #peakBytes = 0
  #isEnding = false

  private constructor(server: ServerProcess, client: RawClient, limitBytes: number | null, group: string | null) {
    this.server = server
    this.client = client
    this.#limitBytes = limitBytes
    this.#group = group
    const workerData = { port: server.port, pid: server.pid, intervalMs: SAMPLE_MS }
    this.#probe = new Worker(new URL('./longest-wait-probe.ts', import.meta.url), { workerData }).on('error', () => {})
    this.#sampler = setInterval(() => {
      if (existsSync(`/proc/${server.pid}`)) this.#peakBytes = Math.max(this.#peakBytes, server.anonymousBytes() || 0)
    }, SAMPLE_MS)
    void server.ended().then((lastWords) => {
      if (!this.#isEnding) throw new Error(`a server has ended: ${lastWords}`)
    })
  }

  /** With `limitBytes`, the kernel kills a server that needs more. That ends the benchmark. */
  static async of(server: ServerProcess, limitBytes: number | null): Promise<Pod> {
    const group = limitBytes === null ? null : limitMemory(server, limitBytes)
    await server.untilReady(PATIENCE_MS)
    return new Pod(server, await RawClient.connect({ host: HOST, port: server.port }, PATIENCE_MS), limitBytes, group)
  }

  /** Returns the longest wait and the most memory since the last call. */
  async measure(): Promise<LongestWait & { readonly bytes: number }> {
    this.#probe.postMessage(null)
    const [wait] = (await once(this.#probe, 'message')) as [LongestWait]
    const bytes = this.#peakBytes
    this.#peakBytes = 0
    return { ...wait, bytes }
  }

  /** Sends commands on a new connection, and returns their replies without parsing them. */
  async send(commands: readonly (readonly string[])[]): Promise<Buffer> {
    const socket = connect({ host: HOST, port: this.server.port, noDelay: true })
    socket.setTimeout(PATIENCE_MS, () => socket.destroy())
    const end = bulk(LAST)
    const chunks: Buffer[] = []
    let tail = ''
    socket.write(
      [...commands, ['ECHO', LAST]].map((words) => `*${words.length}\r\n${words.map(bulk).join('')}`).join(''),
      'latin1',
    )
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      tail = (tail + chunk.subarray(-end.length).toString('latin1')).slice(-end.length)
      if (tail === end) socket.destroy()
    })
    await new Promise((resolve) => socket.on('error', () => {}).on('close', resolve))
    if (tail === end) return Buffer.concat(chunks).subarray(0, -end.length)
    return Buffer.from(`-CLOSED ${chunks.at(-1)?.toString('latin1', 0, 200) ?? ''}\r\n`)
  }

  /** Sends a command over HTTP. Returns an error as RESP does. */
  async post(words: readonly string[]): Promise<Buffer> {
    const response = await fetch(`http://${HOST}:${this.server.httpPort}/`, {
      method: 'POST',
      body: JSON.stringify(words),
    })
    const body = Buffer.from(await response.arrayBuffer())
    return response.ok ? body : Buffer.from(`-${JSON.parse(body.toString()).error}\r\n`)
  }

  async metric(name: string): Promise<number> {
    const text = await (await fetch(`http://${HOST}:${this.server.adminPort}/metrics`)).text()
    const value = new RegExp(`^jackdaw_${name}\\b\\S* (\\S+)`, 'm').exec(text)?.[1]
    if (value === undefined) throw new Error(`there is no metric ${name}`)
    return Number(value)
  }

  /** Kills the server. */
  async end(): Promise<void> {
    this.#isEnding = true
    clearInterval(this.#sampler)
    await Promise.all([this.#probe.terminate(), this.server.end()])
    if (this.#group !== null) removeGroup(this.#group)
  }

  /** Starts a new process with the same data directory. This one must have ended. */
  successor(): Promise<Pod> {
    return Pod.of(this.server.successor(), this.#limitBytes)
  }
}

function bulk(word: string): string {
  return `$${word.length}\r\n${word}\r\n`
}
