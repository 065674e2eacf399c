/**
 * Checks that a slow member is not declared dead: one of five members has a fifth of a core, with
 * two million keys and clients that read. The CPU quota of the kernel limits the process (cgroups
 * version 1). If it is not available, the process is stopped and resumed ten times per second.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import type { NetworkedMembers } from '../../test/support/networked-members.ts'
import { RESP_PORT } from '../../test/support/networked-members.ts'
import { RawClient } from '../../test/support/raw-resp.ts'
import { joinGroup, removeGroup } from '../control-group.ts'
import { mixedKey } from '../loader.ts'
import type { Figure } from './figure.ts'
import { fillMembers } from './loading.ts'
import { withMembers } from './members.ts'

const HOSTS = 5
const SLOW = 0
const KEYS = 2_000_000
const QUICK_KEYS = 200_000
const MINUTES = 10
const QUICK_MINUTES = 1
const PERIOD_MS = 100
const SHARE = 0.2
const VALUE = 'x'.repeat(32)
const READ_EVERY_MS = 5
const ANSWER_MS = 10_000

export async function measureThrottled(quick: boolean): Promise<Figure[]> {
  const [keys, minutes] = quick ? [QUICK_KEYS, QUICK_MINUTES] : [KEYS, MINUTES]
  return withMembers({ hosts: HOSTS }, async (members) => {
    await fillMembers(members, HOSTS, keys, mixedKey, VALUE)
    const before = await changes(members)
    const throttle = new Throttle(members.pid(SLOW))
    let reads = 0
    let failed = 0
    try {
      const random = new SeededRandom(1)
      const open = (host: number): Promise<RawClient> =>
        RawClient.connect({ host: members.network.address(host), port: RESP_PORT }, ANSWER_MS)
      const lines = await Promise.all(members.running.map(open))
      const untilMs = performance.now() + minutes * 60_000
      for (let turn = 0; performance.now() < untilMs; turn++) {
        const host = turn % HOSTS
        const key = mixedKey(randomBelow(random, keys))
        const reply = await (lines[host] as RawClient).ask('GET', key).catch(() => null)
        reads++
        if (reply === null) {
          lines[host]?.close()
          lines[host] = await open(host)
        }
        if (reply === null || reply[0] !== 0x24 || reply[1] === 0x2d) failed++
        await pause(READ_EVERY_MS)
      }
      for (const line of lines) line.close()
    } finally {
      throttle.close()
    }
    const after = await changes(members)
    const deaths = after.deaths - before.deaths
    return [
      {
        what: `members declared dead in ${minutes} minutes, with one of ${HOSTS} members at ${SHARE * 100} % of a core (${throttle.how}), ${keys.toLocaleString('en')} keys`,
        measured: `${deaths} (${after.suspicions - before.suspicions} suspicions, ${after.failedOver - before.failedOver} slots failed over; ${failed} of ${reads.toLocaleString('en')} reads failed)`,
      },
    ]
  })
}

interface Changes {
  readonly deaths: number
  readonly suspicions: number
  readonly failedOver: number
}

async function changes(members: NetworkedMembers): Promise<Changes> {
  const sum = async (name: string): Promise<number> => {
    const figures = await Promise.all(members.running.map((host) => members.metric(host, name)))
    return figures.reduce((all, figure) => all + figure, 0)
  }
  return {
    deaths: members.said('"state":"dead"').length,
    suspicions: await sum('jackdaw_gossip_suspicions_total'),
    failedOver: await sum('jackdaw_slots_failed_over_total'),
  }
}

/** Limits a process to a share of one core. */
class Throttle {
  readonly how: string
  readonly #pid: number
  readonly #group: string | null
  readonly #timers: NodeJS.Timeout[] = []
  readonly #closeAtExit = (): void => this.close()

  constructor(pid: number) {
    this.#pid = pid
    const periodMicros = PERIOD_MS * 1_000
    this.#group = joinGroup('cpu', pid, { 'cpu.cfs_period_us': periodMicros, 'cpu.cfs_quota_us': periodMicros * SHARE })
    this.how = this.#group === null ? 'stopped and resumed' : 'CPU quota'
    if (this.#group === null) this.#cycle()
    process.on('exit', this.#closeAtExit)
  }

  close(): void {
    process.off('exit', this.#closeAtExit)
    for (const timer of this.#timers) clearInterval(timer)
    if (this.#group === null) process.kill(this.#pid, 'SIGCONT')
    else removeGroup(this.#group)
  }

  #cycle(): void {
    this.#timers.push(
      setInterval(() => {
        process.kill(this.#pid, 'SIGSTOP')
        setTimeout(() => process.kill(this.#pid, 'SIGCONT'), PERIOD_MS * (1 - SHARE))
      }, PERIOD_MS),
    )
  }
}
