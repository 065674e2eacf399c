/**
 * Two real members with `persistSync: always`. After the start, they make no synchronous file call.
 * While their disks stall, only the responses to writes wait.
 */
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { type Process, Processes, setPairs } from '../support/processes.ts'
import { encodeCommand, RawClient } from '../support/raw-resp.ts'
import { PATIENCE_MS, until } from '../support/until.ts'

const test = suite('integration: a stalled disk')
const FIXTURE = new URL('../support/fixtures/disk-watch.fixture.ts', import.meta.url)
/** Each writes the key `K`. With eight keys each, both members are primary of some. */
const WRITES = [
  ['SET K v'],
  ['INCR K'],
  ['LPUSH K v'],
  ['MSET K v other:K v'],
  ['MSETNX K v other:K v'],
  ['MULTI', 'SET K v', 'EXEC'],
  ["EVAL redis.call('set',KEYS[1],1) 1 K"],
  ["EVAL redis.call('set',KEYS[1],1) 2 K other:K"],
  ["EVAL redis.call('set',ARGV[1],1) 0 K"],
]

const folder = mkdtempSync(join(tmpdir(), 'jackdaw-stall-'))
const processes = new Processes(['a', 'b'], {
  'data-dir': join(folder, '{name}'),
  'persist-sync': 'always',
  'forward-timeout-ms': PATIENCE_MS / 2,
})
const watches: Socket[] = []
const control = createServer((socket) => watches.push(socket.on('error', () => {})))
const clients: RawClient[] = []

/** Returns the synchronous calls of both members since the last line. */
async function tell(line: 'stall' | 'go on'): Promise<string[]> {
  const answers = watches.map(async (socket) => {
    let answer = ''
    const collect = (bytes: Buffer): string => (answer += bytes)
    socket.on('data', collect).write(`${line}\n`)
    await until(() => answer.endsWith('\n'))
    socket.off('data', collect)
    return JSON.parse(answer) as string[]
  })
  return (await Promise.all(answers)).flat()
}

function member(): Process {
  return processes.members.get('a') as Process
}

async function connect(): Promise<(command: string) => Promise<string>> {
  const client = await RawClient.connect({ host: '127.0.0.1', port: member().respPort })
  clients.push(client)
  return async (command) => (await client.ask(...command.split(' '))).toString().trim()
}

test.before(async () => {
  await once(control.listen(0, '127.0.0.1'), 'listening')
  process.env['DISK_WATCH_PORT'] = String((control.address() as AddressInfo).port)
  process.env['NODE_OPTIONS'] = `--import=${FIXTURE}`
  await processes.startAll()
  await processes.replicated(0)
  assert.ok(
    (await tell('go on')).some((call) => call.includes('cache.proto')),
    'the calls of the start are seen',
  )
})

test.after(async () => {
  for (const client of clients) client.close()
  await processes.close()
  control.close()
  rmSync(folder, { recursive: true })
})

test('reads see a write at once, and its response waits for the sync', async () => {
  const read = await connect()
  const early: string[] = []
  const replies: Promise<string>[] = []
  let isStalled = true
  const begin = async (key: string, write: () => Promise<string>): Promise<void> => {
    replies.push(write().finally(() => isStalled && early.push(key)))
    await until(async () => (await read(`EXISTS ${key}`)) === ':1', key)
  }
  assert.equal(await tell('stall'), [])
  for (const [kind, commands] of WRITES.entries()) {
    for (let i = 0; i < 8; i++) {
      const [key, say] = [`${kind}:${i}`, await connect()]
      const lines = commands.map((command) => command.replace(/\bK\b/g, key))
      for (const line of lines.slice(0, -1)) await say(line)
      await begin(key, () => say(lines.at(-1) as string))
    }
  }
  for (let i = 0; i < 8; i++) await begin(`http:${i}`, () => setPairs(member().url, { [`http:${i}`]: 1 }).then(String))
  assert.is(await read("EVAL return(redis.call('exists',KEYS[1])) 1 0:0"), ':1')
  await processes.replicated(Number((await read('DBSIZE')).slice(1)))
  isStalled = false
  assert.equal([early, await tell('go on')], [[], []])
  assert.equal(
    (await Promise.all(replies)).filter((reply) => reply.includes('-') && reply !== '$-1'),
    [],
  )
})

test('a pipeline keeps its order while its writes wait for the disk', async () => {
  const client = await RawClient.connect({ host: '127.0.0.1', port: member().respPort })
  clients.push(client)
  const random = new SeededRandom(1)
  const values = new Map<string, string>()
  const [commands, expected]: [Buffer[], string[]] = [[], []]
  for (let i = 0; i < 300; i++) {
    const key = `order:${randomBelow(random, 8)}`
    const value = values.get(key)
    const writes = value === undefined || random.next() < 0.5
    if (writes) values.set(key, `v${i}`)
    commands.push(encodeCommand(writes ? ['SET', key, `v${i}`] : ['GET', key]))
    expected.push(writes ? '+OK\r\n' : `$${value.length}\r\n${value}\r\n`)
  }
  assert.equal((await client.exchange([Buffer.concat(commands)], commands.length)).map(String), expected)
})

test('snapshots, metrics and pages need no synchronous file call', async () => {
  const { url, adminUrl } = member()
  const say = await connect()
  const before = readdirSync(join(folder, 'a'))
  for (const command of ['BGSAVE', 'INFO everything', 'FLUSHALL']) assert.not.match(await say(command), /^-/)
  for (const path of ['/docs', '/docs/swagger-ui.css', '/openapi.json', '/console', '/console/console.js', '/top'])
    assert.ok((await fetch(url + path)).ok, path)
  assert.ok((await fetch(`${adminUrl}/metrics`)).ok)
  await until(() => readdirSync(join(folder, 'a')).every((name) => name === 'lock' || !before.includes(name)))
  assert.equal(await tell('go on'), [])
})

test.run()
