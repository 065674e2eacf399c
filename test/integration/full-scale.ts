/**
 * Takes a full cluster of real members under writes from three members to five, back to three, and
 * through a crash. Fails if a write is refused for lack of memory, or if a store is above its limit
 * in any sample. Other requests may fail only after the crash, until the copies are complete.
 *
 *     npm run test:full-scale
 */
import assert from 'node:assert/strict'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { repeatDuring } from '../support/full-cache.ts'
import type { Process } from '../support/processes.ts'
import { until } from '../support/until.ts'
import { FullCluster } from './full-cluster.ts'

const ADDED = ['jackdaw-3', 'jackdaw-4']
/** New keys after each change. The cluster with five members is full again before they end. */
const KEYS_AFTER_CHANGE = 6000
const OUT_OF_MEMORY = '507 '

// A full cache evicts keys to replace the copies of a crashed member only after `maxAbsenceMs`.
const cluster = new FullCluster({ 'max-absence-ms': '30000' })
const { cache, processes } = cluster
const clients = new Map<Process, JackdawClient>()
/** By member: the highest ratio of allocated memory to the limit in this phase. */
const peaks = new Map<string, number>()
const problems: string[] = []

async function sampleMemory(member: Process): Promise<void> {
  const client = clients.get(member) ?? new JackdawClient({ addresses: [`127.0.0.1:${member.respPort}`] })
  clients.set(member, client)
  // A member that starts or stops does not respond.
  const info = await client.stats().catch(() => null)
  if (info === null || info['server']?.['node_name'] !== member.name) return
  const ratio = Number(info['memory']?.['allocator_resident']) / Number(info['memory']?.['maxmemory'])
  assert.ok(ratio > 0, 'INFO has the allocated memory and the limit')
  peaks.set(member.name, Math.max(peaks.get(member.name) ?? 0, ratio))
}

/** Runs `change` under writes, and goes on writing when the copies are complete again. */
async function phase(name: string, change: () => Promise<void>, requests: 'succeed' | 'may fail' = 'succeed') {
  const [beganMs, writtenBefore] = [performance.now(), cache.written]
  let excused = 0
  const event = async (): Promise<void> => {
    await change()
    await cluster.settled()
    if (requests === 'may fail') excused = cache.failures.length
    const wanted = cache.written + KEYS_AFTER_CHANGE
    await until(() => cache.written >= wanted, 'more writes')
  }
  const samples = new Map<Process, Promise<void>>()
  // A member that does not respond must not delay the samples of the others.
  const sampleAll = async (): Promise<void> => {
    for (const member of processes.members.values()) {
      if (samples.has(member)) continue
      samples.set(
        member,
        sampleMemory(member).finally(() => samples.delete(member)),
      )
    }
  }
  peaks.clear()
  await repeatDuring(() => cache.writeDuring(event), sampleAll)

  const failures = cache.failures.splice(0)
  const wrong = failures.filter((failure, i) => i >= excused || failure.startsWith(OUT_OF_MEMORY))
  const refused = failures.filter((failure) => failure.startsWith(OUT_OF_MEMORY)).length
  if (wrong.length > 0) problems.push(`${name}: ${wrong.length} requests failed, first: ${wrong[0]}`)
  for (const member of processes.members.keys())
    if (!peaks.has(member)) problems.push(`${name}: there is no sample of the memory of ${member}`)
  for (const [member, ratio] of peaks)
    if (ratio > 1) problems.push(`${name}: ${member} has allocated ${ratio} times its limit`)
  console.log(
    `${name}: ${((performance.now() - beganMs) / 1000).toFixed(1)} s, ${cache.written - writtenBefore} new keys, ` +
      `${failures.length} failed requests, ${refused} of them for lack of memory, ` +
      `at most ${(100 * Math.max(...peaks.values())).toFixed(1)} % of the limit allocated`,
  )
}

try {
  await cluster.start()
  await phase('from three members to five', () => cluster.add(ADDED))
  await phase('back to three', async () => {
    for (const name of ADDED.toReversed()) await cluster.remove(name)
  })
  await phase('a crash', () => cluster.end('jackdaw-1', 'SIGKILL'), 'may fail')
  await phase('the return of the crashed member', () => cluster.restart('jackdaw-1'))
  assert.deepEqual(problems, [])
  console.log('no write was refused, and every store stayed within its limit')
} finally {
  for (const client of clients.values()) client.destroy()
  await processes.close()
}
