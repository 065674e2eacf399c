/** `incr`, `ttl` and `expire`; several keys, versions, and searches with values. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Entries, memory, ScriptedServer } from '../../client/scripted-server.ts'
import { call } from '../../support/http-client.ts'
import { kill, startLoneMember } from '../../support/lone-member.ts'
import { RawClient } from '../../support/raw-resp.ts'
import { jackdaw } from './command-line.ts'

const test = suite('cli: key commands')

type Outcome = readonly [code: number | null, stdout: string, stderr: string]

interface Scene {
  readonly entries: Entries
  readonly cli: (args: string) => Promise<Outcome>
}

async function scene(body: (scene: Scene) => Promise<void>): Promise<void> {
  const entries: Entries = new Map()
  const server = await ScriptedServer.start(memory(entries))
  const cli = async (args: string): Promise<Outcome> => {
    const { code, stdout, stderr } = await jackdaw(args.split(' '), { addresses: server.address })
    return [code, stdout, stderr]
  }
  try {
    await body({ entries, cli })
  } finally {
    await server.close()
  }
}

test('incr, ttl and expire print and change a counter and its TTL', () =>
  scene(async ({ cli, entries }) => {
    assert.equal(await cli('incr n --ttl 90s'), [0, '1\n', ''])
    assert.equal(await cli('ttl n'), [0, '90000ms\n', ''])
    assert.equal(await cli('incr n --by -3 --json'), [0, '{"key":"n","value":-2}\n', ''])
    assert.equal(await cli('expire n 5m'), [0, '', ''])
    assert.is(entries.get('n')?.ttlMs, 300_000)
    for (const _ of ['removes it', 'has no effect']) assert.equal(await cli('expire n none'), [0, '', ''])
    assert.equal(await cli('ttl n'), [0, 'none\n', ''])
    for (const command of ['ttl x', 'expire x 5m', 'expire x none']) {
      assert.equal(await cli(command), [1, '', 'ERROR: no key `x` found\n'])
    }
    assert.is((await cli('expire n 5x'))[0], 2)
    assert.is((await cli('incr n --tll 5'))[0], 2, 'unknown options are refused')
  }))

test('several keys are read at once, and a search prints values', () =>
  scene(async ({ cli, entries }) => {
    entries.set('a', { value: Buffer.from('1'), ttlMs: null })
    entries.set('b', { value: Buffer.from('x\ny'), ttlMs: null })
    assert.equal(await cli('get a none b'), [1, '1\nx\ny\n', 'ERROR: no key `none` found\n'])
    assert.equal(await cli('search --values'), [0, 'a\t1\nb\tx\\ny\n', ''])
    assert.equal(await cli('search --values --json --prefix b'), [0, '{"b":"x\\ny"}\n', ''])
  }))

test('set writes only if the key still has the version that get printed', () =>
  scene(async ({ cli }) => {
    await cli('set k 1')
    const { version } = JSON.parse((await cli('get k --json'))[1])
    assert.equal(await cli(`set k 2 --if-version ${version}`), [0, '', ''])
    assert.equal(await cli(`set k 3 --if-version ${version}`), [1, '', '`k` has a different version\n'])
    assert.is((await cli(`set k 3 --if-version ${version} --if-absent`))[0], 2)
  }))

test('get prints the collections of any database as HTTP does, and wrong addresses get a hint', async () => {
  const member = await startLoneMember()
  const { resp, http } = member.ports
  const redis = await RawClient.connect({ host: '127.0.0.1', port: resp })
  const cli = (args: string, port = resp) => jackdaw(args.split(' '), { addresses: `127.0.0.1:${port}` })
  try {
    const writes = ['RPUSH l b a', 'SADD s a', 'HSET h f v', 'ZADD z 1.5 a -inf b', 'XADD x 1-1 f v', 'SET t text']
    for (const line of ['SELECT 2', ...writes]) await redis.ask(...line.split(' '))
    let expected = ''
    for (const key of 'lshzxt') expected += `${(await call(http, `/v1/${key}?database=2`)).text}\n`
    assert.is((await cli('get -n 2 l s h z x t')).stdout, expected)
    assert.is((await cli('get l -n 2 --json')).stdout, '{"key":"l","found":true,"value":["b","a"],"kind":"list"}\n')
    assert.match((await cli('get l', http)).stderr, 'this port speaks HTTP')
    assert.match((await cli('-h cache get l')).stderr, '-a cache:6379')
  } finally {
    redis.close()
    await kill(member)
  }
})

test.run()
