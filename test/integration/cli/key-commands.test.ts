/** `incr`, `ttl` and `expire`; several keys, versions, and searches with values. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Entries, memory, ScriptedServer } from '../../client/scripted-server.ts'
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
    assert.equal(await cli(`set k 3 --if-version ${version}`), [1, '', '`k` has another version\n'])
    assert.is((await cli(`set k 3 --if-version ${version} --if-absent`))[0], 2)
  }))

test.run()
