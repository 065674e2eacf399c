/** `jackdaw import` into real members whose memory is too small. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../../packages/client/src/index.ts'
import { type Process, Processes } from '../../support/processes.ts'
import { PATIENT_CLIENT } from '../../support/until.ts'
import { type Ended, jackdaw } from './command-line.ts'

const test = suite('cli: evictions during an import')

const ENTRIES = 2000
const USERS = `user default on nopass ~* &* +@all
user writer on >secret %W~* +@write
user observer on >secret %W~* +@write +info
`

function lines(prefix: string, count: number): string {
  const value = 'x'.repeat(10_000)
  return Array.from({ length: count }, (_, i) => `${JSON.stringify({ key: `${prefix}-${i}`, value })}\n`).join('')
}

type Import = (input: string, ...options: string[]) => Promise<Ended>

async function withMembers(count: number, run: (load: Import, client: JackdawClient) => Promise<void>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'jackdaw-evictions-'))
  const users = join(folder, 'users.acl')
  await writeFile(users, USERS)
  const names = Array.from({ length: count }, (_, i) => `jackdaw-${i}`)
  const processes = new Processes(names, { 'max-memory-bytes': '8MiB', 'acl-file': users })
  let client: JackdawClient | null = null
  try {
    await processes.startAll()
    const addresses = `127.0.0.1:${(processes.members.get('jackdaw-0') as Process).respPort}`
    client = new JackdawClient({ ...PATIENT_CLIENT, addresses: [addresses] })
    await run((input, ...options) => {
      const env = options.includes('--user') ? { JACKDAW_PASSWORD: 'secret' } : {}
      return jackdaw(['import', '--timeout', '2m', ...options], { input, addresses, env })
    }, client)
  } finally {
    client?.destroy()
    await processes.close()
    await rm(folder, { recursive: true })
  }
}

for (const members of [1, 3]) {
  test(`an import reports how many entries were evicted, and exits with 6 (members: ${members})`, () =>
    withMembers(members, async (load, client) => {
      const size = async (): Promise<number> => Number(await client.command(['DBSIZE']))
      const fitting = await load(lines('first', 10))
      assert.equal([fitting.code, fitting.stderr], [0, '10 imported\n'])

      const { code, stderr } = await load(lines('first', ENTRIES))
      const left = await size()
      assert.is(
        stderr,
        `LOSS: the cache is full and evicted ${ENTRIES - left} entries during the import, so imported or earlier ` +
          'keys are missing: raise maxMemoryBytes (Redis: maxmemory) or add members, and import again\n' +
          `${ENTRIES} imported; not complete: see the loss above\n`,
      )
      assert.is(code, 6)

      // The evictions of the first import do not count again.
      const { stdout } = await load(lines('second', 500), '--json')
      assert.equal(JSON.parse(stdout), { imported: 500, evicted: left + 500 - (await size()), losses: 1 })
    }))
}

test('an import counts with INFO if the user may not ask all members, and succeeds without any counter', () =>
  withMembers(1, async (load) => {
    const counted = await load(lines('first', ENTRIES), '--user', 'observer')
    assert.match(counted.stderr, /evicted at least \d+ entries/)
    const uncounted = await load(lines('second', ENTRIES), '--user', 'writer')
    assert.equal([counted.code, uncounted.code, uncounted.stderr], [6, 0, `${ENTRIES} imported\n`])
  }))

test.run()
