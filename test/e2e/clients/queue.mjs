/**
 * A BullMQ application, which `scenarios/queue.ts` bundles and runs in a pod.
 *
 * - `work HOST` adds the jobs 0, 1, 2 and so on, and processes them, until the key `stop` exists.
 *   The key `added` has the number of acknowledged jobs, and so has the output.
 * - `count HOST` prints the number of jobs. It fails unless they are consecutive, and each is in
 *   exactly one state.
 */
import { strict as assert } from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import { Queue, Worker } from 'bullmq'
import Redis from 'ioredis'

const [task, host] = process.argv.slice(2)
const connection = new Redis({ host, maxRetriesPerRequest: null }).on('error', console.error)

async function work() {
  // With these keys, a backup takes many pages.
  for (let part = 0; part < 50; part++)
    await connection.mset(Array.from({ length: 1000 }, (_, i) => [`other:${part}:${i}`, 'x'.repeat(100)]).flat())
  const queue = new Queue('jobs', { connection }).on('error', console.error)
  const worker = new Worker('jobs', () => sleep(100), { connection, concurrency: 3 }).on('error', console.error)
  let added = 0
  while (!(await connection.exists('stop'))) {
    await queue.add('job', added, { jobId: `job-${added}` })
    await connection.set('added', ++added)
    await sleep(10)
  }
  await worker.close()
  return added
}

async function count() {
  const completed = await connection.zrange('bull:jobs:completed', 0, -1)
  const open = await Promise.all(['wait', 'active'].map((state) => connection.lrange(`bull:jobs:${state}`, 0, -1)))
  const ids = new Set([...completed, ...open.flat()])
  assert.ok(completed.length > 0, 'no job was completed')
  assert.equal(ids.size, completed.length + open.flat().length, 'a job is there twice')
  assert.equal((await connection.keys('bull:jobs:job-*[0-9]')).length, ids.size, 'jobs and their states differ')
  const check = async (_, i) => {
    const [data, finishedOn] = await connection.hmget(`bull:jobs:job-${i}`, 'data', 'finishedOn')
    assert.ok(ids.has(`job-${i}`) && data === String(i), `job ${i} is lost`)
    assert.equal(finishedOn !== null, completed.includes(`job-${i}`), `job ${i} is in the wrong state`)
  }
  await Promise.all(Array.from(ids, check))
  return ids.size
}

const TASKS = { work, count }
void TASKS[task]().then((jobs) => process.stdout.write(String(jobs), () => process.exit()))
