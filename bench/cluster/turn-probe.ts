/**
 * Turn probe: is loaded into a member with `--import`, and prints its long turns of the event loop.
 * It measures the CPU time of the main thread, because the members share the cores of one machine.
 * It begins when the port for clients opens, after the data directory was read.
 */
import { subscribe } from 'node:diagnostics_channel'
import type { AddressInfo, Server } from 'node:net'

/** A line of the output. `beganMs` is in ms since 1970. */
export interface LongTurn {
  readonly msg: 'long turn'
  readonly beganMs: number
  readonly cpuMs: number
}

const LONG_MS = 5
const RESP_PORT = 6379

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

function begin(): void {
  let last = { beganMs: Date.now(), cpuMs: cpuMs() }
  setInterval(() => {
    const turn: LongTurn = { msg: 'long turn', beganMs: last.beganMs, cpuMs: cpuMs() - last.cpuMs }
    if (turn.cpuMs >= LONG_MS) console.error(JSON.stringify(turn))
    last = { beganMs: Date.now(), cpuMs: cpuMs() }
  }, 1).unref()
}

subscribe('tracing:net.server.listen:asyncEnd', (message) => {
  if (((message as { readonly server: Server }).server.address() as AddressInfo).port === RESP_PORT) begin()
})
