/**
 * Checks of the applications in `examples/`. Each runs in two processes, which can share data only
 * through the cache.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { freePorts } from '../support/free-ports.ts'
import { kill } from '../support/lone-member.ts'
import { type Process, Processes } from '../support/processes.ts'
import { until } from '../support/until.ts'

const WAIT_MS = 120_000
const NEXT = 'node_modules/next/dist/bin/next'
const DASHBOARD = new URL('../../charts/jackdaw/dashboards/jackdaw.json', import.meta.url)

/** Runs programs in a fresh copy of `examples/`, next to the installed libraries. */
export class Programs {
  readonly folder: string
  readonly members: readonly Process[]
  /** All that the servers have printed. */
  output = ''
  readonly #env: NodeJS.ProcessEnv
  readonly #children: ChildProcess[] = []

  constructor(folder: string, members: readonly Process[], respPort: number) {
    this.folder = folder
    this.members = members
    this.#env = {
      ...process.env,
      CACHE_URL: `redis://127.0.0.1:${respPort}`,
      SESSION_SECRET: 'test',
      NEXT_TELEMETRY_DISABLED: '1',
    }
    rmSync(`${folder}/examples`, { recursive: true, force: true })
    cpSync(new URL('../../examples', import.meta.url), `${folder}/examples`, { recursive: true })
  }

  /** Rejects if the program fails. */
  async run(program: string, ...args: string[]): Promise<void> {
    await promisify(execFile)(program, args, { cwd: this.folder, env: this.#env, timeout: 5 * WAIT_MS })
  }

  /** Returns the URL of a server when it answers. `$PORT` is a free port, also in `args`. */
  async serve(program: string, ...args: string[]): Promise<string> {
    const port = String((await freePorts(1))[0])
    const child = spawn(
      program,
      args.map((arg) => arg.replace('$PORT', port)),
      { cwd: this.folder, env: { ...this.#env, PORT: port } },
    )
    this.#children.push(child)
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (this.output += chunk))
    const url = `http://127.0.0.1:${port}`
    await until(
      async () => child.exitCode !== null || (await fetch(`${url}/nothing`)).status > 0,
      `${args[0]} to listen`,
    )
    return url
  }

  async serveTwice(program: string, ...args: string[]): Promise<[string, string]> {
    return [await this.serve(program, ...args), await this.serve(program, ...args)]
  }

  async close(): Promise<void> {
    for (const child of this.#children) await kill({ child })
  }
}

/** Returns a client that keeps its cookie. It returns bodies, and rejects after an error. */
function browser(): (url: string, method?: string) => Promise<string> {
  let cookie = ''
  return async (url, method = 'GET') => {
    const response = await fetch(url, { method, headers: { cookie } })
    assert.ok(response.ok, `${method} ${url}: ${response.status}`)
    cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
    return response.text()
  }
}

export async function expressSessions(programs: Programs): Promise<void> {
  const [one, other] = await programs.serveTwice(process.execPath, 'examples/express-sessions.mjs')
  const ask = browser()
  assert.deepEqual([await ask(`${one}/visits`), await ask(`${other}/visits`)], ['1', '2'])
  await ask(`${one}/logout`, 'POST')
  assert.equal(await ask(`${other}/visits`), '1')
}

/** Starts a store of its own, and requests pages of five times its memory between orders. */
export async function oneRelease({ folder }: Programs): Promise<void> {
  const memoryBytes = 8 * 1024 * 1024
  const flags = { profile: 'store', 'evictable-databases': 1, 'max-memory-bytes': memoryBytes }
  const store = new Processes(['store-0', 'store-1', 'store-2'], flags)
  let programs: Programs | undefined
  try {
    await store.startAll()
    const members = [...store.members.values()]
    programs = new Programs(folder, members, (members[0] as Process).respPort)
    const [one, other] = await programs.serveTwice(process.execPath, 'examples/one-release.mjs')
    const ask = browser()
    const first = await ask(`${one}/products/first`)
    assert.equal(await ask(`${other}/products/first`), first)
    const states: string[] = []
    for (let bytes = 0; bytes < 5 * memoryBytes; states.push('completed')) {
      await ask(`${one}/orders`, 'POST')
      const pages = await Promise.all(Array.from({ length: 50 }, (_, i) => ask(`${other}/products/${bytes + i}`)))
      bytes += pages.join('').length
    }
    assert.notEqual(await ask(`${one}/products/first`), first, 'the first page was not evicted')
    await until(async () => (await ask(`${other}/orders`)) === JSON.stringify(states), 'all orders of the session')
    assert.equal(programs.output, '', 'BullMQ has warned about the eviction policy, or a request has failed')
  } finally {
    await programs?.close()
    await store.close()
  }
}

export async function rateLimiter(programs: Programs): Promise<void> {
  const urls = await programs.serveTwice(process.execPath, 'examples/rate-limiter.mjs')
  const responses = await Promise.all(urls.flatMap((url) => Array.from({ length: 15 }, () => fetch(url))))
  assert.deepEqual(responses.map(({ status }) => status).sort(), [...Array(10).fill(200), ...Array(20).fill(429)])
}

export async function nextCacheHandler(programs: Programs): Promise<void> {
  await programs.run(process.execPath, NEXT, 'build', 'examples/nextjs')
  const [one, other] = await programs.serveTwice(process.execPath, NEXT, 'start', 'examples/nextjs')
  const ask = browser()
  // Next.js writes entries and tags after its response.
  await until(async () => (await ask(`${one}/price`)) === (await ask(`${other}/price`)), 'a shared price')
  const price = await ask(`${other}/price`)
  await ask(`${one}/price`, 'POST')
  await until(async () => (await ask(`${other}/price`)) !== price, 'a new price')
}

export async function djangoSite(programs: Programs): Promise<void> {
  const [one, other] = await programs.serveTwice(
    'venv/bin/python',
    'examples/django_site.py',
    'runserver',
    '--noreload',
    '$PORT',
  )
  const ask = browser()
  assert.deepEqual([await ask(`${one}/visits`), await ask(`${other}/visits`)], ['1', '2'])
  assert.equal(await ask(`${one}/report`), await ask(`${one}/report`))
}

/**
 * Sends the queries of the dashboard to Prometheus, as Grafana would. The job for Kubernetes is not
 * checked, because Debian builds Prometheus without that discovery.
 */
export async function monitoring(programs: Programs): Promise<void> {
  const { folder, members } = programs
  const file = `${folder}/examples/monitoring/prometheus.yml`
  writeFileSync(
    file,
    readFileSync(file, 'utf8').replace(/838(\d)/g, (_, i) => new URL((members[i] as Process).adminUrl).port),
  )
  const flags = [`--config.file=${file}`, '--storage.tsdb.path=examples/data', '--web.listen-address=127.0.0.1:$PORT']
  const url = await programs.serve('prometheus/usr/bin/prometheus', ...flags)
  const variables: Record<string, string> = { $namespace: 'local', $release: 'jackdaw', $pod: '.*' }
  const ask = browser()
  const resultOf = async (expression: string): Promise<string | undefined> => {
    // The other variables are Grafana's intervals.
    const query = expression.replace(/\$[a-z_]+/g, (name) => variables[name] ?? '1m')
    return JSON.parse(await ask(`${url}/api/v1/query?${new URLSearchParams({ query })}`)).data.result[0]?.value[1]
  }
  const expressions: string[] = [...readFileSync(DASHBOARD, 'utf8').matchAll(/"expr": (".*")/g)].map(([, text = '']) =>
    JSON.parse(text),
  )
  const slots = expressions.find((expression) => expression.startsWith('sum(jackdaw_slots{role="primary"'))
  assert.ok(slots)
  await until(async () => (await resultOf(slots)) === '16384', 'the slots of all members')
  for (const expression of expressions) await resultOf(expression)
}
