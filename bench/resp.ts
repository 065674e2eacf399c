/**
 * Compares RESP with valkey-server: GET and SET, with and without pipelines and of large values,
 * changes of collections with up to 100,000 items, and a script, with redis-benchmark as the load.
 */
import { hash } from 'node:crypto'
import { loadScript, type RespLoad, redisBenchmark, type Sample } from './load.ts'
import { Loader, REDIS } from './loader.ts'
import { decimals, ratioText, type Section, thousands } from './report.ts'
import { measureInTurn, type Plan, Samples } from './rounds.ts'
import type { ServerProcess, Subject } from './server-process.ts'
import { throughputChart } from './throughput-chart.ts'

const CONNECTIONS = 50
const KEYS = 100_000
const VALUE_BYTES = 100
const LARGE_VALUES = { keys: 20, valueBytes: 1_000_000 }
const WARM_SHARE = 0.25

interface Kind {
  readonly name: string
  readonly command: Parameters<typeof redisBenchmark>[1]['command']
  readonly pipeline: number
  /** Takes about 4 seconds, or 1 if `quick`. */
  readonly requests: number
  readonly quickRequests: number
}

/** Lock libraries release a lock with it. Here, another client has the lock. */
const UNLOCK = 'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end'
const UNLOCK_COMMAND = ['evalsha', hash('sha1', UNLOCK), '1', 'key:__rand_int__', 'other']

const KINDS: readonly Kind[] = [
  { name: 'SET, pipeline 16', command: 'SET', pipeline: 16, requests: 3_000_000, quickRequests: 500_000 },
  { name: 'GET, pipeline 16', command: 'GET', pipeline: 16, requests: 3_000_000, quickRequests: 500_000 },
  { name: 'SET, no pipeline', command: 'SET', pipeline: 1, requests: 350_000, quickRequests: 80_000 },
  { name: 'GET, no pipeline', command: 'GET', pipeline: 1, requests: 350_000, quickRequests: 80_000 },
  ...[
    ['hset', 'hash', 'field:__rand_int__', 'value'],
    ['hget', 'hash', 'field:__rand_int__'],
    ['sadd', 'set', 'member:__rand_int__'],
    ['zadd', 'sorted-set', '__rand_int__', 'member:__rand_int__'],
    ['lpush', 'list', 'element'],
  ].map((command) => ({
    name: `${command[0]?.toUpperCase()}, pipeline 16`,
    command,
    pipeline: 16,
    requests: 1_000_000,
    quickRequests: 200_000,
  })),
  { name: 'EVALSHA, pipeline 16', command: UNLOCK_COMMAND, pipeline: 16, requests: 350_000, quickRequests: 80_000 },
]

/** Measured last, because they overwrite some of the small values. */
const LARGE_KINDS: readonly Kind[] = ['SET', 'GET'].map((command) => ({
  name: `${command} of 1 MB`,
  command,
  pipeline: 1,
  requests: 4_000,
  quickRequests: 1_000,
}))

/** The first subject is compared with the second one, if there is one. */
export async function measureResp(
  plan: Plan,
  subjects: readonly [Subject, ...Subject[]],
  leftOut: readonly string[],
): Promise<Section> {
  const samples = new Samples<Sample>()
  const requestsOf = (kind: Kind): number => (plan.quick ? kind.quickRequests : kind.requests)
  await measureInTurn('RESP', plan, subjects, async (server, { name }) => {
    const measure = async (kinds: readonly Kind[], values: Pick<RespLoad, 'keys' | 'valueBytes'>): Promise<void> => {
      const run = ({ command, pipeline }: Kind, requests: number): Promise<Sample> =>
        redisBenchmark(server, { command, pipeline, requests, connections: CONNECTIONS, ...values })
      for (const kind of kinds) await run(kind, Math.ceil(requestsOf(kind) * WARM_SHARE))
      for (const kind of kinds) samples.add(kind.name, name, await run(kind, requestsOf(kind)))
    }
    await fill(server)
    await loadScript(server, UNLOCK)
    await measure(KINDS, { keys: KEYS, valueBytes: VALUE_BYTES })
    await measure(LARGE_KINDS, LARGE_VALUES)
  })
  const [subject, rival] = subjects.map(({ name }) => name) as [string, string?]
  const names = rival === undefined ? [subject] : [rival, subject]
  const perSecond = (sample: Sample): number => sample.perSecond
  const p99 = (sample: Sample): number => sample.p99Ms
  const cpu = (sample: Sample): number => sample.cpuMicros
  const each = (figure: (name: string) => string): string[] => names.map(figure)
  return {
    title: 'One member: RESP',
    text:
      `redis-benchmark, ${CONNECTIONS} connections, ${KEYS.toLocaleString('en')} keys, values of ${VALUE_BYTES} B. ` +
      'Requests per second, the ratio of both servers (median, minimum and maximum of the rounds), p99 in ms, ' +
      'and CPU time of the server in µs per request. EVALSHA runs the script with which lock libraries release a lock. ' +
      'HSET to LPUSH use one collection with up to 100,000 items. ' +
      `The rows for 1 MB use ${LARGE_VALUES.keys} keys.`,
    head: [
      '',
      ...each((name) => `${name}, requests/s`),
      ...(rival === undefined ? [] : ['ratio']),
      ...each((name) => `p99, ${name}`),
      ...each((name) => `CPU, ${name}`),
    ],
    rows: [...KINDS, ...LARGE_KINDS].map(({ name: what }) => [
      what,
      ...each((name) => thousands(samples.median(what, name, perSecond))),
      ...(rival === undefined ? [] : [ratioText(samples.ratio(what, subject, rival, perSecond))]),
      ...each((name) => decimals(samples.median(what, name, p99), 2)),
      ...each((name) => decimals(samples.median(what, name, cpu), 2)),
    ]),
    leftOut,
    notes: [],
    chart: {
      name: 'Requests per second over RESP',
      file: 'throughput-resp.svg',
      svg: throughputChart(
        names.toReversed(),
        [...KINDS, ...LARGE_KINDS].map(({ name: title }) => ({
          title,
          perSecond: names.toReversed().map((name) => samples.median(title, name, perSecond)),
        })),
      ),
    },
  }
}

/** Sets all keys, so that every GET finds a value. */
async function fill(server: ServerProcess): Promise<void> {
  const loader = await Loader.connect(server.port, REDIS)
  try {
    await loader.set(KEYS, redisBenchmarkKey, 'x'.repeat(VALUE_BYTES))
    await loader.expect(KEYS)
  } finally {
    loader.close()
  }
}

/** The keys of redis-benchmark with `-r`. */
function redisBenchmarkKey(i: number): string {
  return `key:${String(i).padStart(12, '0')}`
}
