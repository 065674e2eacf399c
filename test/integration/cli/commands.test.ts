/** The command line as users see it: stdout, stderr and the exit code. */
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { deadAddress, type Entries, memory, type Script, ScriptedServer } from '../../client/scripted-server.ts'
import { NOT_LINUX, skipIf } from '../../support/skip.ts'
import { type Ended, type Invocation, jackdaw } from './command-line.ts'

const test = suite('cli: commands')

interface Scene {
  readonly entries: Entries
  readonly server: ScriptedServer
  readonly cli: (args: string, invocation?: Invocation) => Promise<Ended>
  /** A temporary folder. */
  readonly folder: string
}

/**
 * Runs `body` with a server. `cli` takes arguments separated by spaces and finds the server by the
 * environment.
 */
async function scene(body: (scene: Scene) => Promise<void>, script?: Script): Promise<void> {
  const entries: Entries = new Map()
  const server = await ScriptedServer.start(script ?? memory(entries))
  const folder = await mkdtemp(join(tmpdir(), 'jackdaw-cli-'))
  try {
    await body({
      entries,
      server,
      folder,
      cli: (args, invocation) => jackdaw(args.split(' '), { addresses: server.address, ...invocation }),
    })
  } finally {
    await server.close()
    await rm(folder, { recursive: true })
  }
}

function put(entries: Entries, pairs: Readonly<Record<string, string>>): void {
  for (const [key, value] of Object.entries(pairs)) entries.set(key, { value: Buffer.from(value), ttlMs: null })
}

function outcome({ code, stdout, stderr }: Ended): [number | null, string, string] {
  return [code, stdout, stderr]
}

test('store, read and delete print the texts of the older command line', () =>
  scene(async ({ cli }) => {
    assert.equal(outcome(await cli('store --key mykey --value myvalue')), [0, '', ''])
    assert.equal(outcome(await cli('read --key mykey')), [0, 'myvalue\n', ''])
    assert.equal(outcome(await cli('store --key mykey --value myvalue2')), [0, '', ''])
    assert.equal(outcome(await cli('read --key mykey')), [0, 'myvalue2\n', ''])
    assert.equal(outcome(await cli('delete --key mykey')), [0, '', ''])
    assert.equal(outcome(await cli('read --key mykey')), [1, '', 'ERROR: no key `mykey` found\n'])
    assert.equal(outcome(await cli('delete --key mykey')), [0, '', ''])
  }))

test('get prints the value to stdout and messages to stderr, and exits with 1 for a missing key', () =>
  scene(async ({ cli, entries }) => {
    assert.equal(outcome(await cli('set n [1] --as-json')), [0, '', ''])
    assert.equal(entries.get('n'), { value: Buffer.from('[1]'), ttlMs: null, json: true })
    assert.equal(outcome(await cli('set k v --ttl 90s')), [0, '', ''])
    assert.is(entries.get('k')?.ttlMs, 90_000)
    assert.equal(outcome(await cli('set k w --if-absent')), [1, '', '`k` already exists\n'])
    assert.equal(outcome(await cli('set other w --if-present')), [1, '', '`other` does not exist\n'])
    assert.equal(outcome(await cli('get k')), [0, 'v\n', ''])
    assert.equal(outcome(await cli('get other')), [1, '', 'ERROR: no key `other` found\n'])
    assert.equal(outcome(await cli('delete k n other')), [0, '', ''])
    assert.equal(outcome(await cli('delete k')), [1, '', 'ERROR: no key `k` found\n'])
    assert.is(entries.size, 0)
  }))

test('--ack is sent before the first write, and only if it is given', () =>
  scene(async ({ cli, server, folder }) => {
    const file = join(folder, 'dump')
    assert.is((await cli('set k v --ack replica')).code, 0)
    assert.is((await cli(`export ${file}`)).code, 0)
    server.heard.length = 0
    assert.is((await cli(`import ${file} --ack all`)).code, 0)
    assert.is((await cli('delete k --ack replica')).code, 0)
    assert.is((await cli('set k v')).code, 0)
    assert.equal(
      server.heard
        .map((line) => line.slice(line.indexOf(' ') + 1))
        .filter((line) => !/^(PING|INFO|CLUSTER)/.test(line)),
      ['CLIENT ACK all', 'SET k v', 'CLIENT ACK replica', 'DEL k', 'SET k v'],
    )
    assert.is((await cli('set k v --ack some')).code, 2)
  }))

test('missing replicas and missing acknowledgements are errors of the server', () =>
  scene(
    async ({ cli }) => {
      const { code, stderr } = await cli('set k v --ack replica')
      assert.equal([code, stderr], [3, 'ERROR: NOREPLICAS Not enough good replicas to write.\n'])
    },
    ([name], peer) =>
      peer.send(String(name) === 'CLIENT' ? '+OK\r\n' : '-NOREPLICAS Not enough good replicas to write.\r\n'),
  ))

test('a value from stdin is returned unchanged with --raw', () =>
  scene(async ({ cli }) => {
    const input = Buffer.from([0, 10, 255, 13, 10])
    assert.is((await cli('set k --stdin', { input })).code, 0)
    assert.equal((await cli('get k --raw')).bytes, input)
    assert.equal((await cli('get k')).bytes, Buffer.concat([input, Buffer.from('\n')]))
  }))

test('--json prints results and errors as JSON', () =>
  scene(async ({ cli, entries, server }) => {
    const json = async (args: string): Promise<unknown> => {
      const { version, ...printed } = JSON.parse((await cli(`${args} --json`)).stdout)
      assert.is(version !== undefined, printed.found === true)
      return printed
    }
    assert.equal(await json('set k v'), { key: 'k', stored: true })
    assert.equal(await json('set k v --if-absent'), { key: 'k', stored: false })
    assert.equal(await json('get k'), { key: 'k', found: true, value: 'v' })
    assert.equal(await json('get nothing'), { key: 'nothing', found: false })
    assert.equal(await json('set j [1] --as-json'), { key: 'j', stored: true })
    assert.equal(await json('get j'), { key: 'j', found: true, value: '[1]', kind: 'json' })
    assert.equal(await json('delete j'), { deleted: 1 })
    entries.set('bytes', { value: Buffer.from([255]), ttlMs: null })
    assert.equal(await json('get bytes'), { key: 'bytes', found: true, value: { $base64: '/w==' } })
    const keys = async (args: string): Promise<string[]> => JSON.parse((await cli(`${args} --json`)).stdout)
    assert.equal(await keys('search --prefix k'), ['k'])
    assert.equal(await keys('search --prefix nothing'), [])
    assert.equal((await keys('keys')).sort(), ['bytes', 'k'])
    assert.equal(await json('stats'), { server: { jackdaw_version: '0.1.0' }, keyspace: { db0: 'keys=1' } })
    assert.is(((await json('ping')) as { answered: boolean }).answered, true)
    assert.equal(await json('delete k'), { deleted: 1 })
    assert.equal(await json('flush --yes'), { flushed: true })
    await server.close()
    const failed = await cli('get k --json')
    assert.equal([failed.code, failed.stdout, JSON.parse(failed.stderr).error.code], [4, '', 'UNREACHABLE'])
  }))

test('search and keys print one key per line, and bytes stay unchanged', () =>
  scene(async ({ cli, entries }) => {
    put(entries, { 'abc-1': '', 'abc-2': '', 'abc-3': '', 'abc-4': '', 'xyz-1': '' })
    entries.set('\xff-1', { value: Buffer.from(''), ttlMs: null })
    assert.is((await cli('search --prefix abc')).stdout, 'abc-1\nabc-2\nabc-3\nabc-4\n')
    assert.equal((await cli('search --suffix -1')).bytes, Buffer.from('abc-1\nxyz-1\n\xff-1\n', 'latin1'))
    assert.is((await cli('search --limit 2')).stdout, 'abc-1\nabc-2\n')
    assert.is((await cli('keys abc-*')).stdout.split('\n').length, 5)
    assert.is((await cli('keys')).stdout.split('\n').length, 7)
    entries.clear()
    put(entries, { 'a\nb\rc': '', 'C:\\temp': '', 'C:\\new': '' })
    const lines = ['C:\\\\new', 'C:\\temp', 'a\\nb\\rc', '']
    assert.is((await cli('search')).stdout, lines.join('\n'))
    assert.equal((await cli('keys')).stdout.split('\n').sort(), lines.sort())
    assert.equal(JSON.parse((await cli('search --json')).stdout), ['C:\\new', 'C:\\temp', 'a\nb\rc'])
  }))

test('ping and stats print the state of the server', () =>
  scene(async ({ cli }) => {
    const ping = await cli('ping')
    assert.equal([ping.code, ping.stdout], [0, 'PONG\n'])
    assert.match(ping.stderr, /^[\d.]+ ms/)
    assert.is((await cli('stats')).stdout, 'server\n  jackdaw_version  0.1.0\nkeyspace\n  db0  keys=1\n')
  }))

test('flush needs --yes without a terminal, and says what it has deleted', () =>
  scene(async ({ cli, entries }) => {
    put(entries, { k: 'v' })
    assert.equal([(await cli('flush')).code, entries.size], [2, 1])
    assert.equal(outcome(await cli('flush --yes')), [0, '', 'deleted all keys of all databases\n'])
    assert.is(entries.size, 0)
  }))

test('errors quote neither the value of an unknown option nor the password of a URL', async () => {
  const url = 'redis://web:secret@localhost'
  for (const [line, error] of [
    [`-u ${url} get k`, "unknown option '-u'"],
    [`--url=${url} get k`, "unknown option '--url'"],
    ["get k --pass=it's-secret", "unknown option '--pass'"],
    ['get k -Zsecret', "unknown option '-Z'"],
    [`${url} get k`, "unknown command 'redis://***@localhost'"],
    [`-h ${url} get k`, '-h prints the help'],
  ] as const) {
    const { code, stderr } = await jackdaw(line.split(' '))
    assert.is(code, 2)
    assert.match(stderr, error)
    assert.not.match(stderr, 'secret')
  }
})

test('options and a URL may come before the command', () =>
  scene(async ({ entries, server }) => {
    put(entries, { k: 'v' })
    assert.is((await jackdaw(['-a', `redis://${server.address}/0`, 'del', 'k'])).code, 0)
    assert.is(entries.size, 0)
  }))

test('invalidate deletes the keys with a prefix, and counts them in a dry run', () =>
  scene(async ({ cli, entries }) => {
    put(entries, { 'user:1': '', 'user:2': '', 'cart:1': '' })
    assert.equal(outcome(await cli('invalidate user: --dry-run')), [0, '2\n', ''])
    assert.equal(JSON.parse((await cli('invalidate user: --dry-run --json')).stdout), { keys: 2 })
    assert.is(entries.size, 3)
    assert.equal(outcome(await cli('invalidate user:')), [0, '', ''])
    assert.equal([...entries.keys()], ['cart:1'])
  }))

test('invalid input exits with 2 and an error message, and sends nothing', () =>
  scene(async ({ cli, server }) => {
    for (const [args, sentence] of [
      ['nonsense', "ERROR: unknown command 'nonsense'"],
      ['get', "ERROR: missing required argument 'keys'"],
      ['get k --nonsense', "ERROR: unknown option '--nonsense'"],
      ['get k --timeout soon', 'It must be a duration such as'],
      ['get k --address a:b', 'ERROR: `a:b` is not a valid address'],
      ['set k', 'ERROR: pass the value either after the key or with --stdin'],
      ['set k v --stdin', 'ERROR: pass the value either'],
      [
        'set k v --if-absent --if-present',
        'ERROR: only one of --if-absent, --if-present and --if-version can be given',
      ],
      ['set k v --ttl 0', 'It must be a duration'],
      ['delete', 'ERROR: pass keys either'],
      ['delete a --key b', 'ERROR: pass keys either'],
      ['store --key k', "ERROR: required option '--value <value>' not specified"],
      ['search --limit -1', 'It must be a whole number from 0'],
      ['import /nonexistent/file', 'ERROR: ENOENT'],
    ] as const) {
      const { code, stdout, stderr } = await cli(args)
      assert.equal([code, stdout], [2, ''], args)
      assert.match(stderr, sentence, args)
    }
    assert.equal(server.heard, [])
  }))

test('the timeout covers connecting', async () => {
  await using silent = createServer((socket) => socket.resume()).listen(0, '127.0.0.1')
  await once(silent, 'listening')
  const addresses = `127.0.0.1:${(silent.address() as AddressInfo).port}`
  const { stderr } = await jackdaw(['ping', '--timeout', '1500ms'], { addresses })
  assert.match(stderr, 'no result within 1500 ms')
})

test('an error of the server exits with 3, and a missing response with 4', () =>
  scene(
    async ({ cli }) => {
      const refused = await cli('get k')
      assert.equal(outcome(refused), [3, '', 'ERROR: OOM no memory\n'])
      const late = await cli('ping --timeout 100ms')
      assert.equal([late.code, late.stdout], [4, ''])
      assert.match(late.stderr, 'ERROR: no result within 100 ms')
    },
    ([name], peer) => {
      if (String(name) === 'GET') peer.send('-OOM no memory\r\n')
    },
  ))

test('user and password come from the environment or a file, and a missing permission exits with 5', () =>
  scene(
    async ({ cli, server, folder }) => {
      const file = join(folder, 'password')
      await writeFile(file, '\nfrom file\nold\n')
      const env = { JACKDAW_USER: 'web', JACKDAW_PASSWORD: 'secret' }
      assert.equal(outcome(await cli('get k', { env })), [5, '', 'ERROR: NOPERM no\n'])
      await cli('get k', { env: { JACKDAW_PASSWORD: 'secret\nold\n', JACKDAW_USER: '' } })
      await cli(`get k --user ops --password-file ${file}`, { env })
      await cli('get k', { env: { JACKDAW_PASSWORD_FILE: file } })
      assert.equal(
        server.heard.filter((line) => line.includes('AUTH')),
        ['1 AUTH web secret', '2 AUTH secret', '3 AUTH ops from file', '4 AUTH from file'],
      )
      const missing = await cli('get k --user web')
      assert.is(missing.code, 2)
      assert.match(missing.stderr, 'needs a password')
      assert.is((await cli(`get k --password-file ${folder}/none`)).code, 2)
    },
    ([name], peer) => peer.send(String(name) === 'AUTH' ? '+OK\r\n' : '-NOPERM no\r\n'),
  ))

test('a password is read as a member reads it', () =>
  scene(
    async ({ cli, server, folder }) => {
      const file = join(folder, 'password')
      await writeFile(file, '\ufeffsecret\r\n')
      await cli(`ping --password-file ${file}`)
      await cli('ping', { env: { JACKDAW_PASSWORD: '\ufeffsecret\r\n' } })
      for (const [content, cause] of [
        [Buffer.from('\ufeffsecret', 'utf16le'), 'is not UTF-8'],
        [Buffer.from('secret', 'utf16le'), 'control character'],
        [`${'q7Lm'.repeat(19)}\nx9Kd\n`, 'wrapped'],
      ] as const) {
        await writeFile(file, content)
        const { code, stderr } = await cli(`ping --password-file ${file}`)
        assert.ok(code === 2 && stderr.includes(file) && stderr.includes(cause), stderr)
      }
      assert.equal(
        server.heard.filter((line) => line.includes('AUTH')),
        ['1 AUTH secret', '2 AUTH secret'],
      )
    },
    (_words, peer) => peer.send('+OK\r\n'),
  ))

test('addresses come from options or the environment, and one reachable address is enough', () =>
  scene(async ({ server, entries }) => {
    put(entries, { k: 'v' })
    const dead = await deadAddress()
    assert.is((await jackdaw(['get', 'k', '--address', dead, '-a', server.address])).stdout, 'v\n')
    assert.is((await jackdaw(['get', 'k'], { addresses: `${dead}, ${server.address}` })).stdout, 'v\n')
    assert.is((await jackdaw(['get', 'k', '--address', server.address], { addresses: dead })).stdout, 'v\n')
    const nowhere = await jackdaw(['get', 'k', '--address', dead])
    assert.equal([nowhere.code, nowhere.stdout], [4, ''])
    assert.match(nowhere.stderr, `ERROR: cannot connect to ${dead}`)
  }))

test('an import of an export restores the same cache', () =>
  scene(async ({ cli, entries, folder }) => {
    for (let i = 0; i < 200; i++) entries.set(`key-${i}`, { value: Buffer.from(`value ${i} ü\n"`), ttlMs: null })
    entries.set('\xff\x00', { value: Buffer.from([0, 255, 128]), ttlMs: null })
    entries.set('empty', { value: Buffer.from(''), ttlMs: null })
    const before = new Map(entries)
    const file = join(folder, 'dump.jsonl')
    assert.equal(outcome(await cli(`export ${file}`)), [0, '', '202 exported\n'])
    assert.equal(await readdir(folder), ['dump.jsonl'])
    const piped = await cli('export')
    assert.equal([piped.stdout, piped.stderr], [await readFile(file, 'utf8'), '202 exported\n'])
    entries.clear()
    assert.equal(outcome(await cli(`import ${file}`)), [0, '', '202 imported\n'])
    assert.equal(entries, before)
    entries.clear()
    assert.equal(outcome(await cli('import --json', { input: piped.stdout })), [0, '{"imported":202}\n', ''])
    assert.equal(entries, before)
  }))

test('an export of an empty cache to stdout fails', () =>
  scene(async ({ cli }) => {
    const { code, stderr } = await cli('export')
    assert.is(code, 2)
    assert.match(stderr, 'there are no entries')
  }))

test('export and import work with a Redis server, which has no JSON type', () => {
  const entries: Entries = new Map()
  const behaves = memory(entries)
  return scene(
    async ({ cli }) => {
      entries.set('k', { value: Buffer.from('v'), ttlMs: null })
      const lines = '{"export":"begin","checksum":"crc32"}\n{"key":"k","value":"v"}\n'
      const end = `{"export":"end","entries":1,"crc32":${crc32(lines)}}\n`
      assert.equal(outcome(await cli('export')), [0, lines + end, '1 exported\n'])
      const input = '{"key":"n","value":"1","kind":"json"}\n{"key":"s","value":"x"}\n'
      const told = '2 imported, 1 of them as strings instead of JSON: the server has no JSON type\n'
      assert.equal(outcome(await cli('import', { input })), [0, '', told])
      assert.equal(entries.get('n'), { value: Buffer.from('1'), ttlMs: null })
    },
    ([name, ...words], peer) => {
      const own = ['GETENTRY', 'SETJSON'].includes(String(name))
      behaves([own ? Buffer.from('NOSUCH') : (name as Buffer), ...words], peer)
    },
  )
})

test('a backup in a folder is restored', () =>
  scene(async ({ cli, entries, folder }) => {
    put(entries, { k: 'v' })
    assert.equal(outcome(await cli(`backup ${folder} --keep 2`)), [0, '', '1 exported\n'])
    assert.match((await readdir(folder)).join(), /^jackdaw-\d{8}T\d{6}Z\.jsonl\.zst$/)
    entries.clear()
    assert.equal(outcome(await cli(`restore ${folder}`)), [0, '', '1 imported\n'])
    assert.is(entries.size, 1)
    assert.match((await cli(`backup ${folder}/file --keep 2`)).stderr, 'ERROR: --keep needs a folder that exists')
  }))

test('a malformed line ends the import with its number and the number of stored entries', () =>
  scene(async ({ cli, entries, folder }) => {
    const file = join(folder, 'dump.jsonl')
    const lines = Array.from({ length: 300 }, (_, i) => `{"key":"k${i}","value":"v"}`)
    lines.splice(299, 0, '{"key":"half')
    await writeFile(file, lines.join('\n'))
    const untouched = '0 imported\nERROR: line 300: not JSON. Nothing was stored\n'
    assert.equal([outcome(await cli(`import ${file}`)), entries.size], [[2, '', untouched], 0])
    const told = '299 imported\nERROR: line 300: not JSON. The imported entries may be incomplete or wrong\n'
    assert.equal(outcome(await cli('import', { input: lines.join('\n') })), [2, '', told])
    assert.is(entries.size, 299)
  }))

test('an import repeats entries that no replica has confirmed', () => {
  const replies = ['-NOTCONFIRMED late', '-OUTCOMEUNKNOWN lost', '-NOREPLICAS none', '-NOREPLICAS none', '+OK']
  return scene(
    async ({ cli }) => {
      assert.equal(outcome(await cli('import --ack replica', { input: '{"key":"k","value":"v"}\n' })), [
        0,
        '',
        '1 imported\n',
      ])
      assert.equal(replies, [])
    },
    ([name], peer) => peer.send(`${String(name) === 'SET' ? replies.shift() : '+OK'}\r\n`),
  )
})

test('an import names an entry that the server rejects, goes on, and exits with 6', () =>
  scene(
    async ({ cli }) => {
      const input = Array.from({ length: 600 }, (_, i) => JSON.stringify({ key: `k${i}`, value: 'v' })).join('\n')
      const told = 'LOSS: key "k1": not stored: OOM full\n599 imported; not complete: see the loss above\n'
      assert.equal(outcome(await cli('import', { input })), [6, '', told])
      const loss = '{"loss":{"key":"k1","database":0,"reason":"not stored: OOM full"}}\n'
      assert.equal(outcome(await cli('import --json', { input })), [6, '{"imported":599,"losses":1}\n', loss])
    },
    ([, key], peer) => peer.send(String(key) === 'k1' ? '-OOM full\r\n' : '+OK\r\n'),
  ))

test('an error that no entry can pass ends the import', () =>
  scene(
    async ({ cli }) => {
      const ended = await cli('import', { input: '{"key":"k","value":"v"}' })
      assert.equal(outcome(ended), [3, '', '0 imported\nERROR: READONLY replica\n'])
    },
    (_, peer) => peer.send('-READONLY replica\r\n'),
  ))

test('a reader that closes the pipe ends a scan without an error', () =>
  scene(async ({ cli, entries }) => {
    for (let i = 0; i < 50_000; i++) entries.set(`key-${i}-${'x'.repeat(100)}`, { value: Buffer.from(''), ttlMs: null })
    const { code, stderr } = await cli('search', { readBytes: 1000 })
    assert.equal([code, stderr], [0, ''])
  }))

skipIf(NOT_LINUX, test)('a failed write to stdout exits with 2 and the cause', () =>
  scene(async ({ cli, entries }) => {
    put(entries, { k: 'v' })
    const full = openSync('/dev/full', 'w')
    assert.equal(outcome(await cli('get k', { stdout: full })), [
      2,
      '',
      'ERROR: ENOSPC: no space left on device, write\n',
    ])
    closeSync(full)
  }),
)

test('a closed stderr has no effect', () =>
  scene(async ({ cli, entries }) => {
    assert.is((await cli('import', { input: '{"key":"k","value":"v"}\n', deaf: true })).code, 0)
    assert.is(entries.size, 1)
    assert.is((await cli('get other', { deaf: true })).code, 1)
  }))

test('bench prints calls and latencies, and deletes its keys', () =>
  scene(async ({ cli, entries }) => {
    const ended = await cli('bench --requests 500 -c 2 -p 4 --keys 50 --value-bytes 10 --gets 0.5 --json')
    const report = JSON.parse(ended.stdout)
    assert.equal([ended.code, report.all.calls, report.errors], [0, 500, {}])
    assert.is(report.get.calls + report.set.calls, 500)
    assert.ok(report.all.perSecond > 0 && report.all.p50Ms > 0 && report.all.p50Ms <= report.all.maxMs)
    assert.is(entries.size, 0)
    const table = (await cli('bench --requests 20 --keys 5 --prefix mine: --keep')).stdout
    assert.match(table, /^ +calls +per s .*\nall +20 /)
    assert.equal([...entries.keys()].sort(), ['mine:0', 'mine:1', 'mine:2', 'mine:3', 'mine:4'])
  }))

test('bench counts failures by code, and exits like the first failure', () =>
  scene(
    async ({ cli }) => {
      const { code, stdout } = await cli('bench --requests 30 --keys 5 --gets 1')
      assert.is(code, 3)
      assert.match(stdout, '30 failed: OOM')
    },
    ([name], peer) =>
      peer.send(String(name) === 'GET' ? '-OOM full\r\n' : String(name) === 'DEL' ? ':5\r\n' : '+OK\r\n'),
  ))

test('without arguments, jackdaw shows six commands and redis-cli', async () => {
  const { code, stdout } = await jackdaw([])
  assert.equal([code, stdout.match(/^ {2}jackdaw /gm)?.length], [0, 6])
  assert.match(stdout, 'redis-cli')
})

test('--help and --version succeed, and start passes its options to the server', async () => {
  const help = await jackdaw(['--help'])
  assert.is(help.code, 0)
  for (const command of 'start dev get set delete|del search keys flush invalidate ping stats cluster bench export|backup import|restore'.split(
    ' ',
  )) {
    assert.match(help.stdout, new RegExp(`^  ${command.replace('|', '\\|')} `, 'm'))
  }
  assert.match((await jackdaw(['--version'])).stdout, /^\d+\.\d+\.\d+\n$/)
  const server = await jackdaw(['start', '--help'])
  assert.equal([server.code, server.stderr], [0, ''])
  assert.match(server.stdout, '--http-port, JACKDAW_HTTP_PORT')
  const wrong = await jackdaw(['start', '--nonsense', '1'])
  assert.is(wrong.code, 2)
  assert.match(wrong.stderr, '--nonsense')
})

test.run()
