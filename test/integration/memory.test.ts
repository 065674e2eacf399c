/** A real member gives memory back, and says what more of it would bring. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MALLOC_VARIABLES } from '../../src/launcher/node-flags.ts'
import { kill, type LoneMember, startLoneMember } from '../support/lone-member.ts'
import { RawClient } from '../support/raw-resp.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'
import { jackdaw } from './cli/command-line.ts'

const env = Object.fromEntries(MALLOC_VARIABLES.map((variable) => variable.split('=')))
/** The dynamic linker complains if it does not find the library. */
const NO_JEMALLOC = spawnSync(process.execPath, ['--version'], { env }).stderr.length > 0 ? 'needs jemalloc' : null
const test = skipIf(NOT_LINUX ?? NO_JEMALLOC, suite('integration: memory'))

function statusMib({ child }: LoneMember, field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${child.pid}/status`, 'latin1')
  return Number(new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(status)?.[1]) / 1024
}

async function withMember(size: string, use: (member: LoneMember, client: RawClient) => Promise<void>): Promise<void> {
  const member = await startLoneMember({ env, options: { 'max-memory-bytes': size } })
  const client = await RawClient.connect({ host: '127.0.0.1', port: member.ports.resp })
  try {
    await use(member, client)
  } finally {
    client.close()
    await kill(member)
  }
}

test('memory goes back to the system after a lower limit, and after FLUSHALL', () =>
  withMember('300MiB', async (member, client) => {
    const value = Buffer.alloc(300_000, 'x')
    for (let i = 0; i < 1000; i++) await client.ask('SET', `k${i}`, value)
    const fullMib = statusMib(member, 'VmRSS')
    await client.ask('CONFIG', 'SET', 'maxmemory', '150mb')
    await until(() => statusMib(member, 'VmRSS') < fullMib - 100, 'the memory above the limit')
    await client.ask('FLUSHALL')
    await until(() => statusMib(member, 'VmRSS') < fullMib - 230, 'the memory of the entries')
  }))

test('the memory of stopped scripts does not add up', () =>
  withMember('64MiB', async (member, client) => {
    const startMib = statusMib(member, 'VmHWM')
    const script = "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 1e6) .. i end"
    for (let i = 0; i < 8; i++) assert.match((await client.ask('EVAL', script, '1', 'k')).toString(), /^-/)
    const grownMib = statusMib(member, 'VmHWM') - startMib
    assert.ok(grownMib < 160, `${grownMib} MiB`)
  }))

test('jackdaw top and the metrics say what more memory would bring', () =>
  withMember('4MiB', async ({ ports }, client) => {
    const value = Buffer.alloc(20_000, 'x')
    // A loop over more keys than fit, and fewer than fit into twice the memory.
    for (let i = 0; i < 2400; i++)
      if ((await client.ask('GET', `k${i % 240}`)).length < value.length) await client.ask('SET', `k${i % 240}`, value)
    const { stdout } = await jackdaw(['top'], { addresses: `127.0.0.1:${ports.resp}` })
    assert.match(stdout, /^2 times +10\.0 %$/m)
    assert.match(stdout, /^With twice the memory, misses would fall from [3-9]\d\.\d % to 10\.0 %\.$/m)
    assert.match(stdout, /%\.\n {2}jackdaw start --max-memory-bytes=8MiB\b/)
    const metrics = await (await fetch(`http://127.0.0.1:${ports.admin}/metrics`)).text()
    assert.match(metrics, /^jackdaw_projected_miss_ratio\{memory="2"\} 0\.(1|0999)/m)
  }))

test.run()
