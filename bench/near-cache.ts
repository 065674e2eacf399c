/**
 * Reads of the Node.js client with and without its near cache, from three members on this machine.
 *
 * `node bench/near-cache.ts`: one caller reads 1,000 values of 100 bytes, one after the other. The
 * two clients take turns. Then one client writes, and the other one reads until it has the value.
 */
import { setImmediate } from 'node:timers/promises'
import { JackdawClient } from '../packages/client/src/index.ts'
import { Processes } from '../test/support/processes.ts'
import { printTable } from './report.ts'

const KEYS = Array.from({ length: 1000 }, (_, i) => `product:${i}`)
const ROUNDS = 9
/** Short enough for the near cache to confirm its connection in between. */
const ROUND_MS = 300

function quantile(figures: readonly number[], share: number): number {
  return Number(figures.toSorted((a, b) => a - b)[Math.floor(share * figures.length)]?.toFixed(2))
}

/** Returns the microseconds of one read. */
async function read(client: JackdawClient): Promise<number> {
  const begunMs = performance.now()
  let reads = 0
  for (; performance.now() - begunMs < ROUND_MS; reads += KEYS.length) {
    for (const key of KEYS) await client.get(key)
    await setImmediate()
  }
  return (1000 * (performance.now() - begunMs)) / reads
}

/** Returns the milliseconds from the start of a write until the reader has its value. */
async function change(writer: JackdawClient, reader: JackdawClient, key: string): Promise<number> {
  const begunMs = performance.now()
  await writer.set(key, 'new')
  while ((await reader.getText(key)) !== 'new') await setImmediate()
  return performance.now() - begunMs
}

const processes = new Processes(['a', 'b', 'c'])
try {
  await processes.startAll()
  const addresses = [...processes.members.values()].map(({ respPort }) => `127.0.0.1:${respPort}`)
  const [plain, near] = [new JackdawClient({ addresses }), new JackdawClient({ addresses, near: ['product:'] })]
  for (const key of KEYS) await plain.set(key, 'v'.repeat(100))
  const remote: number[] = []
  const local: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    remote.push(await read(plain))
    local.push(await read(near))
  }
  const delays: number[] = []
  for (const key of KEYS) delays.push(await change(plain, near, key))
  printTable({
    'read from the cluster, µs': quantile(remote, 0.5),
    'read from the near cache, µs': quantile(local, 0.5),
    'until a write is read, median, ms': quantile(delays, 0.5),
    'until a write is read, p99, ms': quantile(delays, 0.99),
  })
  await Promise.all([plain.close(), near.close()])
} finally {
  await processes.close()
}
