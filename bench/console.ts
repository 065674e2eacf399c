/**
 * How long the console takes to show its figures in Chromium, and what a survey for Top costs.
 *
 * `node bench/console.ts [--keys 1000000]`: one member. Each view is loaded five times. The time
 * runs from the start of the navigation to the first frame with data.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { TopReport } from '../src/observability/top/top-report.ts'
import { Browser } from '../test/support/browser.ts'
import { redisBenchmark } from './load.ts'
import { HOST } from './machine.ts'
import { printTable } from './report.ts'
import { jackdaw } from './servers.ts'

const LOADS = 5
/** An element of each view that needs data. */
const VIEWS = { overview: '.chart canvas', keys: '.list div', top: '[aria-label=Memory] td', 'explain/key': '.facts' }

const { values } = parseArgs({ options: { keys: { type: 'string', default: '1000000' } } })
const server = await jackdaw('resp').start()
const url = `http://${HOST}:${server.httpPort}`
// Random keys of so large a range are nearly all different.
await redisBenchmark(server, {
  command: 'SET',
  requests: Number(values.keys),
  keys: 2e9,
  pipeline: 50,
  connections: 4,
  valueBytes: 64,
})

const [beganMs, beganMicros] = [performance.now(), server.cpuMicros()]
while (((await (await fetch(`${url}/top`)).json()) as TopReport).examined < 1) await pause(500)
const survey = {
  'first, ms': Math.round(performance.now() - beganMs),
  'CPU time, ms': (server.cpuMicros() - beganMicros) / 1000,
}

const browser = await Browser.start()
const rows: Record<string, object> = {}
for (const [view, selector] of Object.entries(VIEWS)) {
  const times: number[] = []
  for (let i = 0; i < LOADS; i++) {
    await browser.open('about:blank')
    await browser.open(`${url}/console#${view}`)
    await browser.until(`document.querySelector('${selector}') !== null && (window.shownMs ??= performance.now())`)
    times.push(Math.round((await browser.evaluate('shownMs')) as number))
  }
  rows[view] = { 'first, ms': times[0], 'median, ms': times.toSorted((a, b) => a - b)[LOADS >> 1] }
}
printTable({ ...rows, 'scan for the memory by prefix': survey })
await Promise.all([browser.close(), server.end()])
