/**
 * Members that forward and replicate values of 1 MB stay within the memory margin of
 * docs/operating/sizing.md. Few requests are in flight, and each write waits for its replica. So
 * the memory in use is small at any speed, and the rest of the growth is garbage.
 */
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Process, Processes } from '../support/processes.ts'
import { RawClient } from '../support/raw-resp.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'

const test = skipIf(NOT_LINUX, suite('integration: large values'))

const VALUE_BYTES = 1_000_000
const KEYS_EACH = 2
const ROUNDS = 60
/** Includes the stored values. The runtime needs the rest of the margin. */
const MAX_GROWTH_MIB = 50

/** The highest resident memory of the process so far. */
function peakMib({ child }: Process): number {
  return Number(/^VmHWM:\s+(\d+) kB/m.exec(readFileSync(`/proc/${child.pid}/status`, 'latin1'))?.[1]) / 1024
}

/** Each value is different, so that a buffer that is reused too early shows. */
async function writeAndRead({ name, respPort }: Process): Promise<void> {
  const client = await RawClient.connect({ host: '127.0.0.1', port: respPort })
  try {
    for (let round = 0; round < ROUNDS; round++) {
      const key = `${name}:${round % KEYS_EACH}`
      const value = Buffer.alloc(VALUE_BYTES, `${name} ${round} `)
      assert.is(String(await client.ask('SET', key, value)), '+OK\r\n')
      assert.is(String(await client.ask('WAIT', '1', '0')), ':1\r\n')
      const reply = await client.ask('GET', key)
      assert.ok(reply.subarray(-VALUE_BYTES - 2, -2).equals(value), `${key} has another value in round ${round}`)
    }
  } finally {
    client.close()
  }
}

test(`members that forward and replicate values of 1 MB grow by at most ${MAX_GROWTH_MIB} MiB`, async () => {
  const processes = new Processes(['a', 'b', 'c'], { 'forward-timeout-ms': 60_000 })
  try {
    await processes.startAll()
    await processes.replicated(0)
    const members = [...processes.members.values()]
    const before = members.map(peakMib)
    await Promise.all(members.map(writeAndRead))
    const growth = members.map((member, i) => Math.round(peakMib(member) - (before[i] as number)))
    assert.ok(Math.max(...growth) <= MAX_GROWTH_MIB, `growth in MiB: ${growth.join(', ')}`)
  } finally {
    await processes.close()
  }
})

test.run()
