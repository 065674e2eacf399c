/** What the kernel holds for a client. Also the contract test of `node:ffi` and `_handle.fd`. */
import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { MemoryClient } from '../../src/connections/client-memory.ts'
import { clientMemory, NO_FLOW } from '../support/client-memory.ts'
import { kernelQueues } from '../support/kernel-queues.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(NOT_LINUX, suite('socket buffers'))
const KIB = 1024
const MIB = 1024 * KIB
const CLIENT = {} as MemoryClient

for (const grows of [false, true]) {
  test(`the kernel holds little output, and ${grows ? 'more input after a large request' : 'little input'}`, async () => {
    const memory = clientMemory({ totalBytes: 44 * MIB })
    await using server = memory.gate.watch(createServer()).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {})
    const [socket] = (await once(server, 'connection')) as [Socket]
    try {
      const account = memory.open(CLIENT, { ...NO_FLOW, socket })
      socket.on('data', () => {
        if (grows) account.update(1, 0)
        if (socket.bytesRead > 4 * MIB) socket.pause()
      })
      for (const end of [client, socket]) end.write(Buffer.alloc(32 * MIB))
      const queues = () => kernelQueues(socket.localPort, socket.remotePort) ?? { input: 0, output: 0 }
      await until(() => socket.isPaused() && queues().input > (grows ? 192 * KIB : 0), 'unread input')
      assert.ok(queues().input <= (grows ? 512 : 32) * KIB && queues().output <= 128 * KIB, JSON.stringify(queues()))
    } finally {
      for (const end of [client, socket]) end.destroy()
    }
  })
}

test('the module loads without a warning, also without FFI, and silences no other warning', () => {
  const module = new URL('../../src/connections/socket-buffers.ts', import.meta.url)
  const program = `import('${module}').then(() => process.emitWarning('other', 'ExperimentalWarning'))`
  for (const flags of [[], ['--no-experimental-ffi']]) {
    const { stderr } = spawnSync(process.execPath, [...flags, '--eval', program], { encoding: 'utf8' })
    assert.equal(stderr.match(/Warning: .*/g), ['Warning: other'])
  }
})

test('one warning is logged if the limits cannot be set, however many ports listen', () => {
  const program = `
    import { createServer } from 'node:net'
    import { ConnectionGate } from '${new URL('../../src/connections/connection-gate.ts', import.meta.url)}'
    const gate = new ConnectionGate(0, null, { warn: (_, message) => console.log(message) })
    for (const server of [createServer(), createServer()])
      gate.watch(server).listen(0, '127.0.0.1', () => server.close())`
  const logWith = (...flags: string[]): string =>
    String(execFileSync(process.execPath, [...flags, '--input-type=module', '--eval', program]))
  assert.is(logWith(), '')
  assert.match(logWith('--no-experimental-ffi'), /^socket buffers cannot be limited.*\n$/)
})

test.run()
