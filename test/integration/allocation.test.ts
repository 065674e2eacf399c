/**
 * The hot paths of a real member allocate little. Garbage is the first sign of a slower request
 * path, and unlike time it does not depend on the machine.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, type LoneMember, startLoneMember } from '../support/lone-member.ts'
import { setPairs } from '../support/processes.ts'
import { encodeCommand } from '../support/raw-resp.ts'

const test = suite('integration: allocation')

/** Bytes on the heap for each request, once V8 has optimized the code. */
const MAX_HTTP_GET_BYTES = 4000
const MAX_PIPELINED_SET_BYTES = 220
/** V8 optimizes in the background, so a round may come too early. The best round counts. */
const MAX_ROUNDS = 30

const REPORT = new URL('../support/fixtures/allocation-report.fixture.ts', import.meta.url).href
const VALUE = 'x'.repeat(100)

let member: LoneMember
let reports: AsyncIterator<string>

test.before(async () => {
  member = await startLoneMember({
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { NODE_OPTIONS: `--import=${REPORT}`, NODE_V8_COVERAGE: '' },
    options: { 'log-level': 'error' },
  })
  assert.ok(member.child.stdout)
  reports = createInterface(member.child.stdout)[Symbol.asyncIterator]()
})

test.after(() => kill(member))

async function allocatedBytes(): Promise<number> {
  member.child.kill('SIGUSR2')
  for (;;) {
    const [, bytes] = /^allocated (\d+)$/.exec((await reports.next()).value) ?? []
    if (bytes !== undefined) return Number(bytes)
  }
}

interface Load {
  readonly port: number
  /** One write, and the number of requests in it. */
  readonly input: Buffer
  readonly requests: number
  /** The end of the last response. */
  readonly ending: string
  readonly writesPerRound: number
}

async function assertAllocatesAtMost(maxBytes: number, load: Load): Promise<void> {
  const socket = connect({ port: load.port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1')
  let least = Number.POSITIVE_INFINITY
  for (let round = 0; round < MAX_ROUNDS && least > maxBytes; round++) {
    const before = await allocatedBytes()
    for (let i = 0; i < load.writesPerRound; i++) {
      socket.write(load.input)
      for (let output = ''; !output.endsWith(load.ending); ) output += (await once(socket, 'data'))[0]
    }
    least = Math.min(least, ((await allocatedBytes()) - before) / (load.writesPerRound * load.requests))
  }
  socket.destroy()
  assert.ok(least <= maxBytes, `${Math.round(least)} bytes for each request, ${maxBytes} allowed`)
}

test(`an HTTP GET allocates at most ${MAX_HTTP_GET_BYTES} bytes`, async () => {
  await setPairs(`http://127.0.0.1:${member.ports.http}`, { 'user:1': VALUE })
  const headers = 'Host: localhost\r\nUser-Agent: curl/8.5.0\r\nAccept: */*\r\nX-Forwarded-For: 10.1.2.3\r\n'
  await assertAllocatesAtMost(MAX_HTTP_GET_BYTES, {
    port: member.ports.http,
    input: Buffer.from(`GET /get/user:1 HTTP/1.1\r\n${headers}\r\n`),
    requests: 1,
    ending: `"${VALUE}"`,
    writesPerRound: 3000,
  })
})

test(`a pipelined SET allocates at most ${MAX_PIPELINED_SET_BYTES} bytes`, async () => {
  const commands = Array.from({ length: 16 }, (_, i) => encodeCommand(['SET', `key:${i}`, VALUE]))
  await assertAllocatesAtMost(MAX_PIPELINED_SET_BYTES, {
    port: member.ports.resp,
    input: Buffer.concat(commands),
    requests: commands.length,
    ending: '+OK\r\n'.repeat(commands.length),
    writesPerRound: 2000,
  })
})

test.run()
