/**
 * What the number of members costs, in the simulation with all 16,384 slots. Prints the table of
 * docs/concepts/scaling.md, and fails if a request fails or an entry is lost.
 *
 *     npm run bench:scale -- [--members 3,10,30,100] [--roll COUNT]
 *
 * The rolling update replaces `--roll` members, by default 5. Each size runs in a process of its
 * own. A turn is one event of one member. Its CPU time leaves out the pauses of the garbage
 * collector, which works on the heap of all members here.
 */
import { spawnSync } from 'node:child_process'
import { PerformanceObserver } from 'node:perf_hooks'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { FakeClock } from '../test/support/fake-clock.ts'
import { LargeCluster } from '../test/support/large-cluster.ts'

/** Without these flags, a part of the collector's work is outside the pauses that it reports. */
const NODE_FLAGS = ['--no-incremental-marking', '--no-concurrent-array-buffer-sweeping', '--no-concurrent-sweeping']
/** The CPU time is read at most this often, because most turns take less time than reading it. */
const SAMPLE_MS = 1

interface Span {
  readonly fromMs: number
  readonly toMs: number
}

/** Measures the turns of a clock. A result may include up to `SAMPLE_MS` of earlier turns. */
class Turns {
  #turns: (Span & { readonly cpuMs: number })[] = []
  #collections: Span[] = []
  #fromMs = 0
  #cpuMs = 0

  constructor(clock: FakeClock) {
    new PerformanceObserver((list) => {
      for (const { startTime, duration } of list.getEntries())
        this.#collections.push({ fromMs: startTime, toMs: startTime + duration })
    }).observe({ entryTypes: ['gc'] })
    const after = clock.after.bind(clock)
    clock.after = (ms, fn) =>
      after(ms, () => {
        if (performance.now() - this.#fromMs > SAMPLE_MS) this.#sample()
        fn()
        const [fromMs, cpuMs] = [this.#fromMs, this.#cpuMs]
        if (performance.now() - fromMs <= SAMPLE_MS) return
        this.#sample()
        this.#turns.push({ fromMs, toMs: this.#fromMs, cpuMs: this.#cpuMs - cpuMs })
      })
  }

  /** The CPU time of the longest turn since the last call, in ms. */
  async longestMs(): Promise<number> {
    // The observer is called in a later turn of the real event loop.
    await pause(10)
    await pause(10)
    let longestMs = 0
    for (const { fromMs, toMs, cpuMs } of this.#turns) {
      if (cpuMs <= longestMs) continue
      let collectingMs = 0
      for (const other of this.#collections)
        collectingMs += Math.max(0, Math.min(toMs, other.toMs) - Math.max(fromMs, other.fromMs))
      longestMs = Math.max(longestMs, cpuMs * (1 - collectingMs / (toMs - fromMs)))
    }
    this.#turns = []
    this.#collections = []
    return longestMs
  }

  #sample(): void {
    const { user, system } = process.threadCpuUsage()
    this.#cpuMs = (user + system) / 1000
    this.#fromMs = performance.now()
  }
}

/** Prints one row of the table. Each step also reports its longest turn on stderr. */
async function measure(members: number, rolled: number): Promise<void> {
  const emptyBytes = process.memoryUsage.rss()
  const large = new LargeCluster(members, 1)
  const turns = new Turns(large.run.clock)
  let turnMs = 0
  const step = async <T>(name: string, run: () => T): Promise<T> => {
    const result = run()
    const longestMs = await turns.longestMs()
    turnMs = Math.max(turnMs, longestMs)
    console.error(`${members} members, ${name}: longest turn ${longestMs.toFixed(0)} ms`)
    return result
  }
  const readyMs = await step('start', () => large.start())
  const messages = await step('idle', () => large.idle())
  const memberBytes = (process.memoryUsage.rss() - emptyBytes) / members
  const failoverMs = await step('failover', () => large.failOver())
  await step(`rolling update of ${rolled}`, () => large.roll(rolled))
  const cells = [
    members,
    `${(readyMs / 1000).toFixed(1)} s`,
    `${turnMs.toFixed(0)} ms`,
    messages.toFixed(0),
    `${(memberBytes / 2 ** 20).toFixed(0)} MiB`,
    `${(failoverMs / 1000).toFixed(1)} s`,
  ]
  console.log(`| ${cells.join(' | ')} |`)
}

const { values } = parseArgs({
  options: {
    members: { type: 'string', default: '3,10,30,100' },
    roll: { type: 'string', default: '5' },
    // For the process of one size.
    row: { type: 'string' },
  },
})
if (values.row !== undefined) await measure(Number(values.row), Math.min(Number(values.row), Number(values.roll)))
else {
  console.log('| members | ready after | longest turn | idle messages a second | memory of a member | failover |')
  console.log('|---|---|---|---|---|---|')
  for (const size of values.members.split(',')) {
    const parameters = [...NODE_FLAGS, import.meta.filename, ...process.argv.slice(2), `--row=${size}`]
    if (spawnSync(process.execPath, parameters, { stdio: 'inherit' }).status !== 0) process.exitCode = 1
  }
}
