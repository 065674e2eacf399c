/**
 * Longest wait: how long a client waits for the response to PING while another client sends a large
 * request.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { Loader, mixedKey, REDIS } from './loader.ts'
import type { LongestWait } from './longest-wait-probe.ts'
import { HOST } from './machine.ts'
import { decimals, type Section } from './report.ts'
import { measureInTurn, type Plan, Samples } from './rounds.ts'
import type { ServerProcess, Subject } from './server-process.ts'

export const MAX_MEMORY_MIB = 256
const ENTRIES = 1_000_000
const EXPIRING = 400_000
const LIFE_MS = 20_000
const LARGE_VALUES = 100
const LARGE_BYTES = 900_000
const VALUE = 'x'.repeat(40)
/** The reply to the PING at the end of each load. */
const LAST = '+PONG\r\n'

interface Case {
  readonly name: string
  /** Valkey has no such request. */
  readonly http?: true
  readonly run: (server: ServerProcess) => Promise<void>
}

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`
const command = (...words: readonly string[]): string => `*${words.length}\r\n${words.map(bulk).join('')}`

const CASES: readonly Case[] = [
  { name: '250,000 GETs in one pipeline', run: (server) => ask(server, command('GET', mixedKey(1)).repeat(250_000)) },
  {
    name: 'MSET of 4,000 keys, 50 times',
    run: (server) =>
      ask(server, command('MSET', ...Array.from({ length: 4_000 }, (_, i) => [mixedKey(i), VALUE]).flat()).repeat(50)),
  },
  {
    name: '`POST /set` of 16 MiB',
    http: true,
    run: async ({ httpPort }) => {
      const pairs = Array.from({ length: 90_000 }, (_, i) => [mixedKey(i), 'x'.repeat(150)])
      const body = JSON.stringify(Object.fromEntries(pairs))
      const response = await fetch(`http://${HOST}:${httpPort}/set`, { method: 'POST', body })
      if (response.status !== 200) throw new Error(`POST /set: ${response.status} ${await response.text()}`)
    },
  },
  { name: '`KEYS` with a pattern that no key matches', run: (server) => ask(server, command('KEYS', '*nothing*')) },
  {
    name: '`GET /search` with a suffix that 100,000 keys have',
    http: true,
    run: async ({ httpPort }) => {
      await (await fetch(`http://${HOST}:${httpPort}/search?suffix=7`)).arrayBuffer()
    },
  },
  {
    name: 'expiry of 400,000 entries at one moment',
    run: async (server) => {
      const expiresAtMs = Date.now() + LIFE_MS
      const set = (i: number): string => command('SET', `expiring:${i}`, VALUE, 'PXAT', String(expiresAtMs))
      for (let from = 0; from < EXPIRING; from += 10_000)
        await ask(server, Array.from({ length: 10_000 }, (_, i) => set(from + i)).join(''))
      await pause(Math.max(0, expiresAtMs - Date.now()) + 3_000)
    },
  },
  {
    name: 'values of 900,000 B into a cache full of small entries',
    run: async (server) => {
      for (let i = 0; i < LARGE_VALUES; i++) await ask(server, command('SET', `page:${i}`, 'x'.repeat(LARGE_BYTES)))
    },
  },
]
/** The last case needs a full store. */
const FULL = CASES.length - 1

/** The first subject is Jackdaw. */
export async function measureLongestWait(
  plan: Plan,
  subjects: readonly Subject[],
  notes: readonly string[],
): Promise<Section> {
  const samples = new Samples<number>()
  const entries = plan.quick ? ENTRIES / 10 : ENTRIES
  await measureInTurn('longest wait', plan, subjects, async (server, { name: subject }) => {
    const probe = new Worker(new URL('longest-wait-probe.ts', import.meta.url), {
      workerData: { port: server.port, pid: server.pid, intervalMs: 5 },
    })
    const longestMs = async (): Promise<number> => {
      const answer = once(probe, 'message') as Promise<[LongestWait]>
      probe.postMessage(null)
      return (await answer)[0].waitMs
    }
    try {
      await fill(server, entries, mixedKey)
      for (const [i, { name, http, run }] of CASES.entries()) {
        if (http && server.httpPort === undefined) continue
        if (i === FULL) await fill(server, 2 * ENTRIES, (n) => `small:${n}`)
        await longestMs()
        await run(server)
        samples.add(name, subject, await longestMs())
      }
    } finally {
      await probe.terminate()
    }
  })
  const names = subjects.map(({ name }) => name)
  const most = (what: string, subject: string): number | null => {
    const all = samples.of(what, subject)
    return all.length === 0 ? null : Math.max(...all)
  }
  return {
    title: 'The longest wait of another client',
    text:
      `One client sends PING every 5 ms while another one does what the row says, in a cache of ${MAX_MEMORY_MIB} MiB with ${entries.toLocaleString('en')} ` +
      'entries. The longest wait in ms: the median of the rounds, and the most.',
    head: ['', ...names.flatMap((name) => [`${name}, median`, `${name}, most`])],
    rows: CASES.map(({ name }) => [
      name,
      ...names.flatMap((subject) => [
        decimals(
          samples.median(name, subject, (ms) => ms),
          1,
        ),
        decimals(most(name, subject), 1),
      ]),
    ]),
    notes,
  }
}

async function fill({ port }: ServerProcess, entries: number, keyOf: (i: number) => string): Promise<void> {
  const loader = await Loader.connect(port, REDIS)
  try {
    await loader.set(entries, keyOf, VALUE)
  } finally {
    loader.close()
  }
}

/** Sends all requests before it reads a response, and resolves after the last response. */
async function ask({ port }: ServerProcess, requests: string): Promise<void> {
  const socket = connect({ host: HOST, port, noDelay: true })
  let tail = ''
  const answered = new Promise<void>((resolve, reject) => {
    socket.setEncoding('latin1').on('data', (text: string) => {
      tail = (tail + text).slice(-LAST.length)
      if (tail === LAST) resolve()
    })
    socket.on('error', reject).on('close', () => reject(new Error('the server closed the connection')))
  })
  socket.write(`${requests}${command('PING')}`, 'latin1')
  await answered
  socket.destroy()
}
