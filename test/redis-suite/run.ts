/**
 * `npm run test:redis -- FOLDER`: runs a part of Redis's own test suite against one node, and
 * compares the result with known-failures.md. FOLDER has the sources of Redis 7.2, for example from
 * `git clone --branch 7.2.6 https://github.com/redis/redis`. Needs `tclsh`. Takes some minutes.
 *
 * `--units multi,scan` runs some of the units, and `--verbose` prints the output of the suite.
 * `--cluster sharded` or `--cluster unsharded` starts three members and tests one that forwards.
 * The further failures that are expected then are in forwarded.md.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { text } from 'node:stream/consumers'
import { parseArgs } from 'node:util'
import { forwardingPort, threeMembers } from '../support/forwarding-member.ts'
import { Processes } from '../support/processes.ts'

/** `scripting` must come last, because one of its known failures leaves `maxmemory` at 1. */
const UNITS =
  'type/string type/incr type/list type/list-2 type/list-3 type/set type/hash type/zset type/stream type/stream-cgroups sort dump bitops bitfield keyspace expire scan protocol multi quit pubsub tracking info querybuf introspection scripting'.split(
    ' ',
  )

/** Tests that need replicas, DEBUG or much memory are not run. */
const SUITE_FLAGS = ['--durable', '--ignore-encoding', '--ignore-digest', '--dont-clean', '--timeout', '300']
const TAGS = '-needs:debug -needs:repl -needs:save -large-memory'
const SKIPPED = [
  // Leaves a client that still waits during the next tests.
  'SWAPDB awakes blocked client',
  // Scripts that run until SCRIPT KILL, and a user that stays logged in.
  '/.*(SCRIPT KILL|[Tt]imedout|SHUTDOWN NOSAVE).*',
  'Script ACL check',
  // Scripts end after 500 ms, and this one needs more on a busy machine.
  'EVAL - cmsgpack pack/unpack smoke test',
  // A race: blocked clients are served after the write has been answered, not before.
  'Circular BRPOPLPUSH',
]

/** In a cluster, these tests fail halfway and leave a state that breaks all later ones. */
const SKIPPED_IN_CLUSTER = [
  'EXEC fails if there are errors while queueing commands #2',
  'MONITOR can log commands issued by the scripting engine',
  'publish to self inside script',
  'DISCARD should not fail during OOM',
  'reject script do not cause a Lua stack leak',
  'flushdb tracking invalidation message is not interleaved with transaction response',
]

/**
 * Preparations of the suite that would end it: functions and parameters for encodings, which do not
 * exist here.
 */
const PATCHES: readonly (readonly [file: string, from: string, to: string])[] = [
  ['tests/support/server.tcl', '    r function flush', '    catch {r function flush}'],
  ['tests/support/server.tcl', '        r config set $param $val', '        catch {r config set $param $val}'],
  [
    'tests/support/util.tcl',
    'proc config_set {param value {options {}}}',
    'proc config_set {param value {options mayfail}}',
  ],
  [
    'tests/support/util.tcl',
    'proc config_get_set {param value {options {}}}',
    'proc config_get_set {param value {options mayfail}}',
  ],
  ['tests/unit/type/list.tcl', 'r config set list-', 'config_set list-'],
  ['tests/unit/type/hash.tcl', 'r config set', 'config_set'],
  ['tests/unit/keyspace.tcl', 'r config set', 'config_set'],
  ['tests/unit/type/zset.tcl', 'r config set ', 'config_set '],
  ['tests/unit/type/stream.tcl', 'r config set stream-', 'config_set stream-'],
  ['tests/unit/type/stream-cgroups.tcl', 'r config set stream-', 'config_set stream-'],
  ['tests/unit/querybuf.tcl', '    r config set hz 100', ''],
  // Without the same tests for functions.
  ['tests/unit/scripting.tcl', 'foreach is_eval {0 1}', 'foreach is_eval {1}'],
  // The error would leave the client in another database.
  [
    'tests/unit/scripting.tcl',
    "run_script {return redis.pcall('select','9')} 0",
    "catch {run_script {return redis.pcall('select','9')} 0}",
  ],
]

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { cluster: { type: 'string' }, units: { type: 'string' }, verbose: { type: 'boolean', default: false } },
})
const [source] = positionals
const { cluster } = values
if (source === undefined)
  throw new Error('usage: npm run test:redis -- FOLDER [--cluster sharded|unsharded] [--units multi,scan] [--verbose]')
const units = values.units?.split(',') ?? UNITS

const folder = mkdtempSync(`${tmpdir()}/jackdaw-redis-suite-`)
const flags = { 'eviction-policy': 'noeviction', 'max-value-bytes': '8MiB', 'max-key-bytes': '65535' }
const processes = cluster === undefined ? new Processes(['jackdaw-0'], flags) : threeMembers(cluster, flags)
try {
  cpSync(`${source}/tests`, `${folder}/tests`, { recursive: true })
  for (const [file, from, to] of PATCHES) {
    const path = `${folder}/${file}`
    writeFileSync(path, readFileSync(path, 'utf8').replaceAll(from, to))
  }
  await processes.startAll()
  const port = String(
    cluster === undefined ? processes.members.get('jackdaw-0')?.respPort : await forwardingPort(processes),
  )
  const passed = new Set<string>()
  const failed = new Set<string>()
  for (const unit of units) await runUnit(unit, port, passed, failed)
  report(passed, failed)
} finally {
  await processes.close()
  rmSync(folder, { recursive: true })
}

function listedIn(file: string): string[] {
  const page = readFileSync(new URL(file, import.meta.url), 'utf8')
  const sections = page.split(/^## /m).filter((each) => cluster === 'sharded' || !each.startsWith('In a sharded'))
  return [...sections.join('').matchAll(/^- `(.*)`$/gm)].map(([, test]) => test as string)
}

/** Adds `unit: test` to one of the sets for each test. A test that occurs twice must pass twice. */
async function runUnit(unit: string, port: string, passed: Set<string>, failed: Set<string>): Promise<void> {
  const skipped = [...SKIPPED, ...(cluster === undefined ? [] : SKIPPED_IN_CLUSTER)].flatMap((name) => [
    '--skiptest',
    name,
  ])
  const args = [
    'tests/test_helper.tcl',
    '--host',
    '127.0.0.1',
    '--port',
    port,
    ...SUITE_FLAGS,
    '--tags',
    TAGS,
    ...skipped,
  ]
  const child = spawn('tclsh', [...args, '--single', `unit/${unit}`], {
    cwd: folder,
    // Without colours.
    env: { ...process.env, TERM: 'dumb' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  if (values.verbose) child.stdout.on('data', (chunk) => process.stdout.write(chunk))
  const [output] = await Promise.all([text(child.stdout), once(child, 'exit')])
  for (const [, result, name] of output.matchAll(/^\[(ok|err|exception)\]: (.*?)(?: \(\d+ ms\)| in tests\/.*)?$/gm)) {
    const test = `${unit}: ${name}`
    if (result === 'ok') passed.add(test)
    else failed.add(test)
  }
  // After a timeout, the suite skips the rest of the unit without an error.
  if (!output.includes('[1/1 done]')) failed.add(`${unit}: the unit did not run to its end`)
  for (const test of failed) passed.delete(test)
}

function report(passed: ReadonlySet<string>, failed: ReadonlySet<string>): void {
  const known = listedIn('known-failures.md')
  const expected = new Set(cluster === undefined ? known : [...known, ...listedIn('forwarded.md')])
  const news = [...failed].filter((test) => !expected.has(test))
  const fixed = cluster === undefined ? known.filter((test) => passed.has(test)) : []
  for (const test of news) console.log(`- \`${test}\``)
  if (news.length > 0) console.log('These tests fail, but are not listed.\n')
  for (const test of fixed) console.log(`- \`${test}\``)
  if (fixed.length > 0) console.log('These tests pass: remove them from known-failures.md.\n')
  console.log(`${passed.size} passed, ${failed.size} failed, ${news.length} of them unexpectedly`)
  process.exitCode = news.length + fixed.length === 0 ? 0 : 1
}
