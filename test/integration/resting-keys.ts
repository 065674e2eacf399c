/** Keys that are written once, and that every member must return afterwards. */
import * as assert from 'uvu/assert'
import type { Processes } from '../support/processes.ts'

export const RESTING = Object.fromEntries(
  Array.from({ length: 500 }, (_, i) => [`resting-${i}`, { number: i, text: 'x'.repeat(i) }]),
)

export async function assertResting(processes: Processes): Promise<void> {
  for (const { url } of processes.members.values()) {
    const all = (await (await fetch(`${url}/search?prefix=resting-&values=true&limit=1000`)).json()) as Record<
      string,
      unknown
    >
    assert.equal(all, Object.fromEntries(Object.entries(RESTING).sort(([a], [b]) => (a < b ? -1 : 1))))
  }
}
