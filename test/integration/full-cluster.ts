/** Real members with little memory, and a client that fills them through each member in turn. */
import assert from 'node:assert/strict'
import type { ClusterReport } from '../../src/cache/cache.ts'
import { FULL_MEMORY, FullCache, type Send } from '../support/full-cache.ts'
import { type Process, Processes } from '../support/processes.ts'
import { until } from '../support/until.ts'

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']

export class FullCluster {
  readonly processes: Processes
  readonly cache = new FullCache((path, body) => this.#send(path, body))
  /** The members that get requests, in turn. */
  readonly #serving = new Set(NAMES)
  #requests = 0
  /** The client sends one request at a time. */
  #lastRequest: Promise<unknown> = Promise.resolve()

  /** `options` are further options of the members. */
  constructor(options: Readonly<Record<string, string>> = {}) {
    this.processes = new Processes(NAMES, { 'max-memory-bytes': FULL_MEMORY, ...options })
  }

  /** Starts three members and fills them. */
  async start(): Promise<void> {
    await this.processes.startAll()
    await this.settled()
    await this.cache.fill()
  }

  /** Replaces each member as soon as the one before is ready. */
  async roll(): Promise<void> {
    for (const name of NAMES.toReversed()) {
      await this.end(name, 'SIGTERM')
      await this.restart(name)
    }
    await this.settled()
  }

  async end(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#serving.delete(name)
    if (signal === 'SIGTERM') await this.#lastRequest
    assert.equal(await this.processes.end(name, signal), signal === 'SIGTERM' ? 0 : null)
  }

  async restart(name: string): Promise<void> {
    this.processes.start(name)
    await this.processes.ready(name)
    this.#serving.add(name)
  }

  async add(names: readonly string[]): Promise<void> {
    await this.processes.assignPorts(names)
    await Promise.all(names.map((name) => this.restart(name)))
  }

  /** Removes a member for good, as a smaller StatefulSet does. */
  async remove(name: string): Promise<void> {
    const { url } = this.processes.members.get(name) as Process
    const response = await fetch(`${url}/register/${name}`, { method: 'DELETE' })
    assert.equal(response.status, 202, await response.text())
    await this.end(name, 'SIGTERM')
  }

  /** Waits until every member has slots, and every slot a primary and all its replicas. */
  async settled(): Promise<void> {
    await until(async () => {
      const report = (await (await fetch(`${this.#url()}/cluster`)).json()) as ClusterReport
      const live = report.members.filter(({ state }) => state === 'alive')
      return (
        report.unservedSlots + report.slotsWithoutReplica === 0 &&
        live.length === this.#serving.size &&
        live.every(({ slots, stats }) => slots > 0 && stats?.replicas.every((one) => one.outOfSyncSlots === 0))
      )
    }, `${this.#serving.size} members with complete copies`)
  }

  #url(): string {
    const name = [...this.#serving][this.#requests++ % this.#serving.size] as string
    return (this.processes.members.get(name) as Process).url
  }

  #send(path: string, body: unknown): ReturnType<Send> {
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const request = fetch(`${this.#url()}/${path}`, body === undefined ? {} : post)
      .then(async (response) => ({ status: response.status, body: await response.text() }))
      .catch((error: Error) => ({ status: 0, body: String(error.cause ?? error) }))
    this.#lastRequest = request
    return request
  }
}
