/** Rolling updates of three real members that are full and evict. */
import { suite } from 'uvu'
import { FullCluster } from './full-cluster.ts'

const test = suite('integration: roll of a full cluster')

async function withFullCluster(run: (cluster: FullCluster) => Promise<unknown>): Promise<void> {
  const cluster = new FullCluster()
  try {
    await cluster.start()
    await run(cluster)
  } finally {
    await cluster.processes.close()
  }
}

test('without writes, a roll loses no key and brings back no deleted key', () =>
  withFullCluster((cluster) => cluster.cache.keepsAllKeys(() => cluster.roll())))

test('under writes, a roll keeps the keys that are read and brings back no deleted key', () =>
  withFullCluster((cluster) => cluster.cache.keepsHotKeys(() => cluster.roll())))

test.run()
