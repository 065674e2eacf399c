/**
 * A member with data on disk is killed at random times while it writes changes and snapshots. Then
 * its log is cut off anywhere behind the synced part, as a power cut does. Every other round has
 * `--persist-sync always`. `npm run test:power-cuts` runs 200 rounds.
 */
import { mkdtempSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { numberOf } from '../../src/persistence/file-names.ts'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { elementsOf, encodeCommand, RawClient } from '../support/raw-resp.ts'

const test = suite('integration: power cuts')

const ROUNDS = Number(process.argv[2] ?? 5)
const NAMES = 400
/**
 * `fileMs`: the log counts as synced as far as it was written so long ago. `changeMs`: a change
 * must be on disk so long after its response. `mostMs`: the longest round.
 */
const MODES = [
  { sync: 'everysec', fileMs: 1000, changeMs: 1500, mostMs: 4000 },
  { sync: 'always', fileMs: 0, changeMs: 0, mostMs: 1000 },
] as const
const BATCH = 100

/** A change of a key, or of a field of the hash `h`. `value`: empty after a deletion. */
interface Change {
  readonly value: string
  /** Time of the response. 0: the change must be on disk. */
  atMs: number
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
    const file = this.#newest()
    this.#sizes.push({ atMs: performance.now(), file, bytes: statSync(file, { throwIfNoEntry: false })?.size ?? 0 })
  }

  cut(syncedMs: number, random: SeededRandom): void {
    const file = this.#newest()
    const kept = this.#sizes.findLast((size) => size.file === file && size.atMs <= syncedMs)?.bytes ?? 0
    this.#sizes = []
    truncateSync(file, kept + randomBelow(random, statSync(file).size - kept + 1))
  }

  #newest(): string {
    return join(this.#folder, `log-${Math.max(...readdirSync(this.#folder).map((file) => numberOf(file, 'log')))}`)
  }
}

test(`what was synced is there after each of ${ROUNDS} power cuts, and nothing older returns`, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-power-'))
  const random = new SeededRandom(1)
  const log = new Log(folder)
  const changes = Array.from({ length: NAMES }, (): Change[] => [{ value: '', atMs: 0 }])
  let written = 0
  const check = (values: readonly string[], round: number): void => {
    for (const [name, value] of values.entries()) {
      const known = changes[name] as Change[]
      const synced = known.findLastIndex(({ atMs }) => atMs === 0)
      const found = known.findLastIndex((change) => change.value === value)
      assert.ok(found >= synced, `after round ${round}: ${name} is '${value.slice(0, 20)}', ${found} of ${synced}`)
      changes[name] = [{ value, atMs: 0 }]
    }
  }
  const writeBatch = async (client: RawClient): Promise<void> => {
    const batch = Array.from({ length: BATCH }, () => {
      const value = random.next() < 0.2 ? '' : `${++written} ${'x'.repeat(randomBelow(random, 200))}`
      return { name: randomBelow(random, NAMES), value, atMs: Number.POSITIVE_INFINITY }
    })
    for (const change of batch) changes[change.name]?.push(change)
    await client.exchange([Buffer.concat(batch.map(({ name, value }) => encodeCommand(commandOf(name, value))))], BATCH)
    log.measure()
    for (const change of batch) change.atMs = performance.now()
    if (random.next() < 0.01) await client.ask('BGSAVE')
  }
  try {
    for (let round = 0; ; round++) {
      const { sync, fileMs, changeMs, mostMs } = MODES[round % MODES.length] as (typeof MODES)[number]
      let killedMs = 0
      const member = await startLoneMember({ options: { 'data-dir': folder, 'persist-sync': sync } })
      try {
        const client = await RawClient.connect({ host: '127.0.0.1', port: member.ports.resp })
        check(await read(client), round)
        if (round === ROUNDS) break
        const killNow = (): void => {
          killedMs = performance.now()
          member.child.kill('SIGKILL')
        }
        setTimeout(killNow, randomBelow(random, mostMs))
        for (;;) await writeBatch(client)
      } catch (error) {
        if (killedMs === 0) throw error
      } finally {
        await kill(member)
      }
      for (const change of changes.flat()) if (change.atMs <= killedMs - changeMs) change.atMs = 0
      log.cut(killedMs - fileMs, random)
    }
  } finally {
    rmSync(folder, { recursive: true })
  }
  assert.ok(written > 0)
})

test.run()
