/**
 * The members of an old release, on copies of their data directories. They run as one cluster, so
 * that their own code chooses the newest copy of each slot. They listen on the loopback interface,
 * and have a random password and member key, because other users of the machine can connect there.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createReadStream, createWriteStream } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { createServer, type Server } from 'node:net'
import { totalmem } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { readEntries } from '../../src/cli/backup-restore/dump-entries.ts'
import type { DumpEntry } from '../../src/cli/backup-restore/dump-line.ts'
import type { ExportPage } from '../../src/cli/backup-restore/export-page.ts'
import type { OnLoss } from '../../src/cli/backup-restore/losses.ts'
import { withRetries } from '../../src/cli/backup-restore/retries.ts'
import { UsageError } from '../../src/cli/exit-code.ts'
import { DATABASES } from '../../src/model/stored-key.ts'
import type { OldDirectory } from './old-directories.ts'
import type { Release } from './old-releases.ts'

type Child = ChildProcessByStdio<null, Readable, Readable>

const HOST = '127.0.0.1'
const PORTS = ['http', 'resp', 'cluster', 'text', 'grpc', 'gossip', 'peer', 'admin'] as const
type Ports = Readonly<Record<(typeof PORTS)[number], number>>

/** Outgoing connections get higher ports, so they cannot take one before its member listens. */
const PORT_RANGE = [10_000, 32_768] as const

/** The options with which the members were started are unknown, so no limit may drop an entry. */
const LIMITS = {
  'eviction-policy': 'noeviction',
  'max-memory-bytes': Math.min(totalmem(), 2 ** 40),
  'max-key-bytes': 65_535,
  'max-value-bytes': '32MiB',
  'max-body-bytes': '256MiB',
  'output-buffer-limit-bytes': '512MiB',
  'max-input-bytes': '1GiB',
  'start-wait-ms': 3_600_000,
}
/** The old releases log these words if they leave out a part of a directory. */
const LOSS = /damaged|missing on disk|fit into/
/** Of the old releases, only 0.2.0 notices that no directory has a copy of a slot. */
const LOST_SLOTS = /"lost":[1-9].*became primary/
/** How long the members may take to become ready, after all have loaded their directories. */
const READY_MS = 600_000
/** The release with format 1 can need minutes to export one large value. */
const REQUEST_MS = 900_000
const POLL_MS = 200

export class OldCluster {
  /** Whether a member has taken over slots without a complete copy. */
  hasLostSlots = false
  readonly #release: Release
  readonly #folder: string
  readonly #onLoss: OnLoss
  readonly #children: Child[] = []
  readonly #password = randomBytes(32).toString('hex')
  readonly #memberKey = randomBytes(32).toString('base64')
  readonly #clients = new Map<number, JackdawClient>()
  #address = ''
  #loaded = 0
  #failure: UsageError | null = null

  /** `folder` has the installed release, and gets the copies of the directories. */
  constructor(release: Release, folder: string, onLoss: OnLoss) {
    this.#release = release
    this.#folder = folder
    this.#onLoss = onLoss
  }

  /** Resolves when all members are ready. Rejects if one of them ends. */
  async start(directories: readonly OldDirectory[]): Promise<void> {
    for (const [i, { path, files }] of directories.entries()) {
      await rm(this.#copyOf(i), { recursive: true, force: true })
      await mkdir(this.#copyOf(i))
      // Unlike `copyFile`, this does not copy the mode of a read-only file.
      for (const name of files)
        await pipeline(createReadStream(join(path, name)), createWriteStream(join(this.#copyOf(i), name)))
    }
    const ports = await freePorts(directories.length)
    const seeds = directories.map(({ name }, i) => `${name}=${HOST}:${ports[i]?.gossip}`)
    for (const [i, directory] of directories.entries())
      this.#startMember(directory, this.#copyOf(i), ports[i] as Ports, seeds)
    this.#address = `${HOST}:${ports[0]?.resp}`
    let waitedMs = 0
    while (!(await Promise.all(ports.map(isReady))).every(Boolean)) {
      if (this.#failure !== null) throw this.#failure
      if (this.#loaded === directories.length) waitedMs += POLL_MS
      if (waitedMs > READY_MS) throw new UsageError('the old members do not become ready: is a directory missing?')
      await sleep(POLL_MS)
    }
  }

  /** Runs the export of the old release, and yields its entries. */
  async *pages(): AsyncGenerator<ExportPage, void, undefined> {
    const child = this.#spawn('bin/jackdaw.js', ['export', '-a', this.#address, `--timeout=${REQUEST_MS}ms`])
    const [messages, ended] = [text(child.stderr), once(child, 'exit')]
    try {
      for await (const entries of readEntries(child.stdout, this.#onLoss))
        for (const entry of entries) {
          const expiresAtMs = await this.#expiryOf(entry)
          yield { entries: [{ ...entry, expiresAtMs }], done: 0 }
        }
    } catch (error) {
      child.kill()
      throw this.#failure ?? new UsageError(`the old export has failed: ${(error as Error).message}\n${await messages}`)
    }
    if (this.#failure !== null) throw this.#failure
    if ((await ended)[0] !== 0) throw new UsageError(`the old export has failed: ${await messages}`)
  }

  kill(): void {
    for (const child of this.#children) child.kill('SIGKILL')
  }

  /** Resolves when all members have ended, so that their copies can be replaced. */
  async end(): Promise<void> {
    const running = this.#children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null)
    this.kill()
    await Promise.all(running.map((child) => once(child, 'exit')))
    await Promise.all(Array.from(this.#clients.values(), (client) => client.close()))
  }

  /** A remaining time would move the expiry by the delay of the export, so this asks the member. */
  async #expiryOf({ key, database, expiresAtMs }: DumpEntry): Promise<number | null> {
    if (expiresAtMs === null || !this.#release.exportsTtls) return expiresAtMs
    const options = { addresses: [this.#address], auth: { password: this.#password }, requestTimeoutMs: REQUEST_MS }
    const client = this.#clients.getOrInsertComputed(database, () => new JackdawClient({ ...options, database }))
    // The reply is negative if the entry has expired meanwhile.
    return Math.max(1, Number(await withRetries(() => client.command(['PEXPIRETIME', key], { idempotent: true }))))
  }

  #startMember(
    { name, clusterId, unshardedDatabases }: OldDirectory,
    copy: string,
    ports: Ports,
    seeds: string[],
  ): void {
    const unsharded = Array.from({ length: DATABASES }, (_, i) => i).filter((i) => unshardedDatabases & (1 << i))
    const options = {
      ...LIMITS,
      ...Object.fromEntries(PORTS.map((port) => [`${port}-port`, ports[port]])),
      ...(seeds.length > 1 ? { seeds } : {}),
      ...(unsharded.length > 0 ? { 'unsharded-databases': unsharded } : {}),
      name,
      'cluster-id': clusterId,
      'data-dir': copy,
      host: HOST,
      'advertise-host': HOST,
    }
    const flags = Object.entries(options).map(([option, value]) => `--${option}=${value}`)
    const child = this.#spawn('src/main.ts', flags)
    let lastLine = ''
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', (line) => {
        lastLine = line
        const message = /"msg":"([^"]*)"/.exec(line)?.[1] ?? ''
        if (message === 'data loaded from disk') this.#loaded++
        else if (LOSS.test(message)) this.#onLoss({ reason: `${name}: ${message}` })
        else if (LOST_SLOTS.test(line) && !this.hasLostSlots) {
          this.hasLostSlots = true
          this.#onLoss({ reason: 'some slots have no complete copy: is the directory of a member missing?' })
        }
      })
    child.on('close', (code, signal) => {
      this.#failure ??= new UsageError(`the old member ${name} has ended with ${signal ?? code}: ${lastLine}`)
    })
  }

  /** The child inherits no variables, which could set options or export traces. */
  #spawn(program: string, words: readonly string[]): Child {
    const child = spawn(process.execPath, [join(this.#folder, program), ...words], {
      env: { JACKDAW_PASSWORD: this.#password, JACKDAW_MEMBER_KEYS: this.#memberKey },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#children.push(child)
    return child
  }

  #copyOf(member: number): string {
    return join(this.#folder, `data-${member}`)
  }
}

/** The members must know each other's ports before they start, so they cannot use the port 0. */
async function freePorts(members: number): Promise<Ports[]> {
  const servers: Server[] = []
  const free: number[] = []
  while (free.length < members * PORTS.length) {
    const port = randomInt(...PORT_RANGE)
    const server = createServer().listen(port, HOST)
    try {
      await once(server, 'listening')
      servers.push(server)
      free.push(port)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    }
  }
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return Array.from({ length: members }, () => Object.fromEntries(PORTS.map((port) => [port, free.pop()])) as Ports)
}

function isReady({ admin }: Ports): Promise<boolean> {
  return fetch(`http://${HOST}:${admin}/readyz`, { method: 'HEAD', signal: AbortSignal.timeout(REQUEST_MS) }).then(
    ({ ok }) => ok,
    () => false,
  )
}
