/** Keys of the default maximum length: in each protocol, and at members with a lower limit. */
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { jackdaw } from '../integration/cli/command-line.ts'
import { GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { call, raw } from '../support/http-client.ts'
import { PATIENT_CLIENT } from '../support/until.ts'
import { type Member, Servers } from './harness.ts'

const test = suite('server: long keys')

const KEY_BYTES = 8192
/** Each byte of this key needs percent-encoding. */
const KEY = '/'.repeat(KEY_BYTES)
const ENCODED = encodeURIComponent(KEY)

test('a key of 8 KiB works in every protocol, and a longer one is refused', async () => {
  await using servers = new Servers()
  const member = await servers.ready()
  const { http, text, grpc, resp } = member.ports
  assert.is(await member.ask(`SET ${KEY} v`), '+OK')
  assert.match(await member.ask(`SET ${KEY}/ v`), /^-OVERLIMIT .* limit of 8192$/)
  assert.is(await member.ask(`PUBLISH ${KEY} v`), ':0')
  assert.is(await member.ask('SCAN 0 MATCH *// COUNT 10000'), `*2 $1 0 *1 $${KEY_BYTES} ${KEY}`)
  assert.is((await call(http, `/v1/${ENCODED}`)).text, 'v')
  assert.is((await call(http, `/v1/${ENCODED}x`)).status, 400)
  assert.is((await call(http, '/get', { body: JSON.stringify([KEY]) })).text, JSON.stringify({ [KEY]: 'v' }))
  assert.is((await call(http, `/explain/${ENCODED}`)).status, 200)
  assert.is((await raw(text, `GET ${KEY}\n`, '\n')).trim(), 'v')
  const grpcClient = new GrpcClient(grpc, 'jackdaw.cache.v1.Cache', 'cache.proto')
  const found = grpcClient.call<{ value: Buffer }>('Get', { key: Buffer.from(KEY) }).finally(() => grpcClient.close())
  assert.is(String((await found).value), 'v')
  const client = new JackdawClient({ ...PATIENT_CLIENT, addresses: [`127.0.0.1:${resp}`] })
  assert.is(await client.getText(KEY).finally(() => client.close()), 'v')
})

test('the headers of responses about long keys fit into the 16 KiB that Node.js accepts', async () => {
  await using servers = new Servers()
  const { http } = (await servers.ready()).ports
  const keys = [KEY, `${KEY.slice(1)}x`]
  for (const key of keys)
    assert.is((await call(http, '/keys', { body: JSON.stringify({ key, value: 1 }) })).status, 201)
  const first = await call(http, '/search?limit=1')
  const second = await call(http, `/${/<(.*)>/.exec(String(first.headers['link']))?.[1]}`)
  assert.equal([...JSON.parse(first.text), ...JSON.parse(second.text)], keys)
})

test('a backup restores a key of 8 KiB', async () => {
  await using servers = new Servers()
  const member = await servers.ready()
  const [addresses, file] = [`127.0.0.1:${member.ports.resp}`, join(servers.folder, 'backup')]
  await member.ask(`SET ${KEY} v`)
  assert.is((await jackdaw(['backup', file], { addresses })).code, 0)
  await member.ask(`DEL ${KEY}`)
  assert.is((await jackdaw(['restore', file], { addresses })).code, 0)
  assert.is(await member.ask(`GET ${KEY}`), '$1 v')
})

test('a member with a lower limit refuses long keys, but replicates them and loads them from its volume', async () => {
  await using servers = new Servers()
  const seeds = await servers.seeds(2)
  const start = async (...limits: [number, number]): Promise<[Member, Member]> => {
    const members: Member[] = []
    for (const [i, own] of seeds.entries()) {
      const volume = [`--data-dir=${servers.folder}/${i}`, '--persist-sync=no']
      members.push(await servers.start([...own, ...volume, '--drain-ms=0', `--max-key-bytes=${limits[i]}`]))
    }
    await servers.until(() => members.every(({ server }) => server.ready().ok))
    return members as [Member, Member]
  }
  const stop = async (members: readonly Member[]): Promise<void> => {
    for (const member of members) await servers.finish(member.stop())
  }
  const ask = (member: Member, command: string): Promise<string> => servers.finish(member.ask(command))
  const keys = ['short', ...Array.from({ length: 10 }, (_, i) => String(i).padEnd(KEY_BYTES, 'x'))]
  const [updated, old] = await start(KEY_BYTES, 1024)
  for (const value of ['old', 'new'])
    for (const key of keys) assert.is(await ask(updated, `SET ${key} ${value}`), '+OK')
  await stop([updated, old])

  const rolledBack = await start(1024, 1024)
  assert.is(await ask(rolledBack[0], 'GET short'), '$3 new')
  for (const name of ['GET', 'DEL']) assert.match(await ask(rolledBack[0], `${name} ${keys[1]}`), /^-OVERLIMIT/)
  await stop(rolledBack)
  const [raised] = await start(KEY_BYTES, KEY_BYTES)
  assert.is(await ask(raised, `MGET ${keys.join(' ')}`), `*11${' $3 new'.repeat(11)}`)
})

test.run()
