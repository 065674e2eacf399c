/**
 * A member with data on disk is killed at random times, and the end of its log is cut off anywhere
 * behind what it had 1.5 s before, as a power cut does. `ROUNDS=200` runs more rounds than usual.
 */
// deadline: 900 s
import { mkdtempSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { elementsOf, encodeCommand, RawClient } from '../support/raw-resp.ts'

const test = suite('integration: power cuts')

const ROUNDS = Number(process.env['ROUNDS'] ?? 5)
const NAMES = 400
/** A log is synced once a second. */
const SYNC_MS = 1000
/** Changes are on disk after this time, as they are in the log before it is synced. */
const SYNCED_MS = 1500
const BATCH = 100

/** A change of a key, or of a field of the hash `h`. `value`: empty after a deletion. */
interface Change {
  readonly value: string
  readonly atMs: number
}

function isField(name: number): boolean {
  return name % 2 === 1
}

function commandOf(name: number, value: string): string[] {
  if (isField(name)) return value === '' ? ['HDEL', 'h', `${name}`] : ['HSET', 'h', `${name}`, value]
  return value === '' ? ['DEL', `${name}`] : ['SET', `${name}`, value]
}

async function read(client: RawClient): Promise<string[]> {
  const names = Array.from({ length: NAMES }, (_, name) => name)
  const ask = async (command: string, chosen: number[]): Promise<string[]> =>
    (elementsOf(await client.ask(...command.split(' '), ...chosen.map(String))) ?? []).map(
      (reply) => reply.toString().split('\r\n')[1] ?? '',
    )
  const keys = await ask(
    'MGET',
    names.filter((name) => !isField(name)),
  )
  const fields = await ask('HMGET h', names.filter(isField))
  return names.map((name) => (isField(name) ? fields : keys)[name >> 1] ?? '')
}

class Log {
  readonly #folder: string
  #sizes: { readonly atMs: number; readonly file: string; readonly bytes: number }[] = []

  constructor(folder: string) {
    this.#folder = folder
  }

  measure(): void {
    const [file] = readdirSync(this.#folder)
      .filter((name) => name.startsWith('log-'))
      .sort((a, b) => Number(b.slice(4)) - Number(a.slice(4)))
    if (file !== undefined) this.#sizes.push({ atMs: performance.now(), file, bytes: statSync(join(this.#folder, file)).size })
  }

  cut(random: SeededRandom): void {
    const last = this.#sizes.at(-1)
    const synced = this.#sizes.findLast(({ atMs }) => atMs < performance.now() - SYNC_MS)
    this.#sizes = []
    if (last === undefined) return
    const path = join(this.#folder, last.file)
    const kept = synced?.file === last.file ? synced.bytes : 0
    truncateSync(path, kept + randomBelow(random, statSync(path).size - kept + 1))
  }
}

test('what was written more than 1.5 s before a power cut is there afterwards, and nothing older returns', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-power-'))
  const random = new SeededRandom(1)
  const log = new Log(folder)
  const changes = Array.from({ length: NAMES }, (): Change[] => [{ value: '', atMs: 0 }])
  let written = 0
  try {
    for (let round = 0; round < ROUNDS; round++) {
      const member = await startLoneMember({ options: { 'data-dir': folder } })
      try {
        const client = await RawClient.connect({ host: '127.0.0.1', port: member.ports.resp })
        for (const [name, value] of (await read(client)).entries()) {
          const known = changes[name] as Change[]
          const synced = known.findLastIndex(({ atMs }) => atMs === 0)
          const found = known.findLastIndex((change) => change.value === value)
          assert.ok(found >= synced, `round ${round}: ${name} is '${value.slice(0, 20)}', ${found} of ${synced}`)
          changes[name] = [{ value, atMs: 0 }]
        }
        const endMs = performance.now() + randomBelow(random, 4000)
        while (performance.now() < endMs) {
          const batch = Array.from({ length: BATCH }, () => {
            const value = random.next() < 0.2 ? '' : `${++written} ${'x'.repeat(randomBelow(random, 200))}`
            return { name: randomBelow(random, NAMES), value }
          })
          log.measure()
          await client.exchange([Buffer.concat(batch.map(({ name, value }) => encodeCommand(commandOf(name, value))))], BATCH)
          for (const { name, value } of batch) changes[name]?.push({ value, atMs: performance.now() })
        }
        client.close()
      } finally {
        await kill(member)
      }
      const syncedMs = performance.now() - SYNCED_MS
      for (const [name, known] of changes.entries())
        changes[name] = known.map((change) => (change.atMs < syncedMs ? { ...change, atMs: 0 } : change))
      log.cut(random)
    }
  } finally {
    rmSync(folder, { recursive: true })
  }
  assert.ok(written > 0)
})

test.run()
