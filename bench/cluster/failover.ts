/**
 * Measures the duration of a failover: the time from a crash or a network cut to the first accepted
 * write through another member. Of several slots, the longest time counts. Each member fails in
 * turn, returns, and receives its data again.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Network } from '../../test/support/namespaces.ts'
import type { NetworkedMembers } from '../../test/support/networked-members.ts'
import { until } from '../../test/support/until.ts'
import { type Figure, milliseconds, quantile } from './figure.ts'
import { keysOf, lineTo, slotsOf, withMembers } from './members.ts'

const HOSTS = 5
/** Number of slots that are measured. */
const SLOTS = 8
const KILLS = 30
const QUICK_KILLS = 3
const ASK_AGAIN_MS = 5
const GIVE_UP_MS = 30_000
const RETURN_MS = 30_000

export async function measureFailover(quick: boolean): Promise<Figure[]> {
  const times = quick ? QUICK_KILLS : KILLS
  return withMembers({ hosts: HOSTS }, async (members, network) => {
    const killed = await outages(members, times, (host) => kill(members, host))
    const half = Math.ceil(times / 2)
    const stopped = await outages(members, half, (host) => suspend(members, host))
    const cut = await outages(members, half, (host) => disconnect(network, members, host))
    return [
      figure(
        `time from SIGKILL of one of ${HOSTS} members to the first accepted write, longest of ${SLOTS} slots, ${times} times`,
        killed,
      ),
      figure(`the same for an unresponsive member: SIGSTOP ${half} times, network cut ${half} times`, [
        ...stopped,
        ...cut,
      ]),
      figure('only SIGSTOP', stopped),
      figure('only network cut', cut),
    ]
  })
}

function figure(what: string, outagesMs: readonly number[]): Figure {
  const p99 = quantile(outagesMs, 0.99)
  return {
    what,
    measured: `p50 ${milliseconds(quantile(outagesMs, 0.5))}, p99 ${milliseconds(p99)}`,
  }
}

/** Resolves with a function that ends the failure. */
type Fault = (host: number) => Promise<() => Promise<void>>

async function outages(members: NetworkedMembers, times: number, fault: Fault): Promise<number[]> {
  const found: number[] = []
  for (let i = 0; i < times; i++) {
    const victim = i % HOSTS
    const through = (victim + 1) % HOSTS
    await until(
      async () => (await slotsOf(members, victim, through)) > 0,
      `${members.name(victim)} to serve slots again`,
      RETURN_MS,
    )
    const keys = await keysOf(members, victim, through, SLOTS, `failover-${i}-`)
    const survivors = keys.map((_, n) => (victim + 1 + (n % (HOSTS - 1))) % HOSTS)
    const lines = await Promise.all(survivors.map((host) => lineTo(members, host)))
    try {
      for (const [n, line] of lines.entries()) await line.ask('SET', keys[n] as string, 'before')
      const since = performance.now()
      const recover = await fault(victim)
      const accepted = await Promise.all(lines.map((line, n) => firstAccepted(line, keys[n] as string)))
      const longest = Math.max(...accepted) - since
      console.error(`  ${members.name(victim)}: ${milliseconds(longest)}`)
      found.push(longest)
      await recover()
      await members.settled()
    } finally {
      for (const line of lines) line.close()
    }
  }
  return found
}

/** Returns the time of the first accepted write. */
async function firstAccepted(line: Awaited<ReturnType<typeof lineTo>>, key: string): Promise<number> {
  const untilMs = performance.now() + GIVE_UP_MS
  for (;;) {
    const reply = await line.ask('SET', key, 'after')
    const nowMs = performance.now()
    if (reply[0] === 0x2b) return nowMs
    if (nowMs > untilMs) throw new Error(`${key}: ${reply}`)
    await pause(ASK_AGAIN_MS)
  }
}

async function kill(members: NetworkedMembers, host: number): Promise<() => Promise<void>> {
  members.signal(host, 'SIGKILL')
  return async () => {
    await members.ended(host)
    members.start(host)
    await members.ready(host)
  }
}

async function suspend(members: NetworkedMembers, host: number): Promise<() => Promise<void>> {
  members.signal(host, 'SIGSTOP')
  return async () => members.signal(host, 'SIGCONT')
}

async function disconnect(network: Network, members: NetworkedMembers, host: number): Promise<() => Promise<void>> {
  network.cut(host)
  return async () => {
    network.reconnect(host)
    await members.ready(host)
  }
}
