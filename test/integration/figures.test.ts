/** The counters of real members, as `INFO` and `/metrics` report them. */
import { Redis } from 'ioredis'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Process, Processes, setPairs } from '../support/processes.ts'
import { until } from '../support/until.ts'

const test = suite('integration: figures')

const KEYS = Array.from({ length: 100 }, (_, i) => `key-${i}`)
/** The fields of `INFO` that begin like this are current values, and all others in Stats count. */
const GAUGES = /^(instantaneous|pubsub|tracking|latest)/

/** Reads the counters of one member, and remembers each one that has fallen or vanished. */
class Counters {
  readonly redis: Redis
  readonly fallen: string[] = []
  values = new Map<string, number>()
  readonly #member: Process

  constructor(member: Process) {
    this.#member = member
    this.redis = new Redis(member.respPort, member.host)
  }

  async read(): Promise<void> {
    const info = await this.redis.info('stats', 'commandstats', 'errorstats')
    const metrics = await (await fetch(`${this.#member.adminUrl}/metrics`)).text()
    const now = new Map<string, number>()
    for (const [, name = '', value] of info.matchAll(/^(\w+):(?:calls=|count=)?(\d+)/gm))
      if (!GAUGES.test(name)) now.set(name, Number(value))
    const counters = new Set(Array.from(metrics.matchAll(/^# TYPE (\w+) (?:counter|histogram)/gm), ([, name]) => name))
    for (const [, name = '', labels, value] of metrics.matchAll(/^(\w+)(.*) (\S+)$/gm))
      if (counters.has(name.replace(/_(bucket|sum|count)$/, ''))) now.set(name + labels, Number(value))
    for (const [name, before] of this.values)
      if ((now.get(name) ?? -1) < before) this.fallen.push(`${name}: ${before} to ${now.get(name)}`)
    this.values = now
  }
}

test('no counter falls, and no waiting read is a miss, while a member is paused, killed and replaced', async () => {
  const processes = new Processes(['jackdaw-0', 'jackdaw-1', 'jackdaw-2'], { 'log-level': 'error' })
  const all: Counters[] = []
  const member = (name: string): Process => processes.members.get(name) as Process
  try {
    await processes.startAll()
    await setPairs(member('jackdaw-0').url, Object.fromEntries(KEYS.map((key) => [key, 1])))
    await processes.replicated(KEYS.length)
    all.push(new Counters(member('jackdaw-0')), new Counters(member('jackdaw-1')))
    const readers = all.map(({ redis }) => redis.duplicate())
    /** Reads all keys at both members, and their counters until the reads have ended. */
    const load = async (): Promise<void> => {
      let hasEnded = false
      const reads = readers.flatMap((redis) => KEYS.map((key) => redis.get(key)))
      void Promise.allSettled(reads).then(() => {
        hasEnded = true
      })
      await until(async () => {
        const isLast = hasEnded
        for (const counters of all) await counters.read()
        return isLast
      }, 'the reads to end')
    }
    try {
      await load()
      member('jackdaw-2').child.kill('SIGSTOP')
      await load()
      member('jackdaw-2').child.kill('SIGCONT')
      await load()
      await processes.replicated(KEYS.length)
      await processes.end('jackdaw-2', 'SIGKILL')
      await load()
      processes.start('jackdaw-2')
      await processes.ready('jackdaw-2')
      await load()
    } finally {
      for (const redis of readers) redis.disconnect()
    }
    for (const { fallen, values } of all) {
      assert.equal(fallen, [])
      assert.is(values.get('keyspace_misses'), 0)
      assert.ok((values.get('jackdaw_hits_total') ?? 0) >= KEYS.length)
    }
  } finally {
    for (const { redis } of all) redis.disconnect()
    await processes.close()
  }
})

test.run()
