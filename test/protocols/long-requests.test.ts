/** Each kind of long request continues in the request queue, so that short ones get their turns. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../src/lib/clock.ts'
import { type RequestQueue, RoundRobinQueue } from '../../src/lib/request-queue.ts'
import { accessWith } from '../support/access.ts'
import { clientMemory } from '../support/client-memory.ts'
import { localCache } from '../support/local-cache.ts'
import { type Request, startAllServers } from './all-servers.ts'
import { LineClient } from './text/line-client.ts'

const test = suite('long requests')

/** These modules queue steps for their callers. */
const HELPERS = ['error-boundary', 'time-slice', 'socket-flow']

/** Every time slice is over at once. A request passes several modules, so each one is recorded. */
class WatchedClock extends SystemClock {
  readonly modules = new Set<string>()
  readonly #queue = new RoundRobinQueue(this)
  override readonly queue: RequestQueue = {
    stepEndMs: Number.NEGATIVE_INFINITY,
    add: (step) => this.#noted().add(step),
    wait: () => this.#noted().wait(),
  }

  #noted(): RequestQueue {
    const callers = String(new Error().stack).matchAll(/\/src\/\S*?([\w-]+)\.ts:/g)
    this.modules.add(callers.map(([, name = '']) => name).find((name) => !HELPERS.includes(name)) ?? '')
    return this.#queue
  }
}

const names = (count: number, prefix: string = 'k'): string[] => Array.from({ length: count }, (_, i) => prefix + i)
const KEYS = names(600)
const SETS = KEYS.slice(0, 40).map((key) => `SET ${key} v`)
const PAIRS = JSON.stringify(Object.fromEntries(KEYS.map((key) => [key, 'v'.repeat(1000)])))
const PIPELINED =
  'GET /get/k0 HTTP/1.1\r\nHost: localhost\r\n\r\nGET /get/k0 HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n'

/** The requests, and the modules whose work for them must take steps in the queue. */
const REQUESTS: readonly (readonly [kind: string, request: Request | typeof PIPELINED, ...modules: string[]])[] = [
  ['an import', ['http', 'POST /set', PAIRS], 'pairs-routes', 'databases', 'many-operations'],
  ['a list of reads', ['http', 'POST /get', JSON.stringify(KEYS)], 'many-operations'],
  ['a list of deletes', ['grpc', 'DeleteMany', { keys: KEYS.map((key) => Buffer.from(key)) }], 'many-operations'],
  ['a search', ['http', 'GET /search?prefix=k'], 'ordered-scan'],
  ['a search over gRPC', ['grpc', 'Search', { values: true }], 'ordered-scan', 'search-stream'],
  ['a count', ['http', 'POST /invalidate?prefix=k&dryrun=true'], 'cluster-commands'],
  ['KEYS', ['resp', 'KEYS *'], 'ordered-scan', 'key-listing'],
  ['a pipeline of HTTP requests', PIPELINED, 'connection'],
  [
    'a pipeline over HTTP',
    ['http', 'POST /pipeline', JSON.stringify(SETS.map((set) => set.split(' ')))],
    'command-client',
  ],
  ['a pipeline of Redis commands', ['resp', SETS.join('\n')], 'connection'],
  ['a pipeline of text commands', ['text', SETS.join('\n')], 'text-session'],
  ['a transaction', ['resp', 'MULTI\nPING\nPING\nEXEC'], 'transaction'],
  ['a command with many keys', ['resp', `EXISTS ${names(4200).join(' ')}`], 'many-keys'],
  ['a script that lists keys', ['resp', `EVAL_RO "redis.call('SCAN', 0) for i = 1, 3e6 do end" 0`], 'sliced-script'],
]

for (const [kind, request, ...modules] of REQUESTS)
  test(`${kind} takes steps in the request queue`, async () => {
    const clock = new WatchedClock()
    const access = accessWith('user default on nopass ~* +@all\nuser app on >pw ~* &* +@all')
    const servers = await startAllServers(localCache({ clock }).cache, access, undefined, clientMemory(), clock)
    try {
      await servers.ask(['http', 'POST /set', PAIRS], 'app')
      clock.modules.clear()
      const response = await (typeof request === 'string'
        ? new LineClient(servers.ports.http).send(request).rest()
        : servers.ask(request, 'app'))
      assert.not.match(response, /^[45]\d\d |^-|^ERR|"error"|"code"/m)
      assert.equal([...new Set(modules).difference(clock.modules)], [], [...clock.modules].join())
    } finally {
      await servers.close()
    }
  })

test.run()
