/**
 * `npm run cluster`: starts a cluster of three members on this machine, each in its own process,
 * for development. Ctrl-C ends all of them, and so does closing the terminal. SIGUSR2 starts the
 * members that have ended.
 *
 * `--nodes N` and `--base-port P` change the defaults. Member i uses the HTTP port P+i, gossip
 * P+100+i, peers P+200+i and admin P+300+i. P is 8080 by default, so HTTP is on 8080, 8081 and
 * 8082. The other protocols use their default port plus i, shifted by the same amount as P. RESP
 * for cluster clients is 100 above plain RESP. Other options are passed to every member.
 *
 * Each member keeps its entries in a folder of its own in `data`, or in `--data-dir`. If this
 * option is empty, the entries are lost when the members end.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { parseArgs } from 'node:util'
import { NODE_FLAGS } from './node-flags.ts'

const BASE_PORT = 8080
const RESP_PORT = 6379
const GRPC_PORT = 50_051
const MIN_PORT = 1024
const MAX_PORT = 65_535

const { values, tokens } = parseArgs({
  strict: false,
  tokens: true,
  options: {
    nodes: { type: 'string', default: '3' },
    'base-port': { type: 'string', default: String(BASE_PORT) },
    'data-dir': { type: 'string', default: process.env['JACKDAW_DATA_DIR'] ?? 'data' },
  },
})
if (values['help'] === true) {
  console.log(`Usage: npm run cluster -- [options]

  --nodes N        number of nodes (default: 3)
  --base-port P    HTTP port of the first node; all other ports shift with it (default: ${BASE_PORT})
  --data-dir DIR   each node keeps its entries in a folder of DIR; empty: memory only (default: data)

Other options are passed to every node. "npm start -- --help" lists them.`)
  process.exit()
}
const nodes = wholeNumber('nodes', values['nodes'], 1, 15)
// All ports shift with HTTP. RESP has the lowest one, and gRPC of the last member the highest.
const basePort = wholeNumber(
  'base-port',
  values['base-port'],
  MIN_PORT + BASE_PORT - RESP_PORT,
  MAX_PORT + BASE_PORT - GRPC_PORT - (nodes - 1),
  `. The ports of the other protocols shift with it: RESP is ${BASE_PORT - RESP_PORT} below, gRPC ${GRPC_PORT - BASE_PORT} above`,
)
const OWN = new Set(['nodes', 'base-port', 'data-dir'])
const passedOn = tokens.flatMap((token) => {
  if (token.kind === 'positional') return [token.value]
  if (token.kind !== 'option' || OWN.has(token.name)) return []
  return [token.value === undefined ? token.rawName : `${token.rawName}=${token.value}`]
})

const HOST = '127.0.0.1'
const DATA_DIR = values['data-dir']
const names = Array.from({ length: nodes }, (_, i) => `jackdaw-${i}`)
const seeds = names.map((name, i) => `${name}=${HOST}:${basePort + 100 + i}`).join(',')
const children = names.map(startNode)
let ending = false

for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGHUP'] as const) {
  process.on(signal, () => {
    ending = true
    for (const child of children) child.kill('SIGTERM')
  })
}
process.on('SIGUSR2', () => {
  for (const [i, name] of names.entries()) {
    if (ending || !hasEnded(children[i] as ChildProcess)) continue
    children[i] = startNode(name, i)
    console.log(`${name} starts again with the process ID ${children[i].pid}`)
  }
})
await ready()

function startNode(name: string, i: number): ChildProcess {
  const flags = {
    name,
    seeds,
    host: HOST,
    'advertise-host': HOST,
    'http-port': basePort + i,
    'resp-port': firstPort(RESP_PORT) + i,
    'cluster-port': firstPort(RESP_PORT) + 100 + i,
    'text-port': firstPort(31_337) + i,
    'grpc-port': firstPort(GRPC_PORT) + i,
    'gossip-port': basePort + 100 + i,
    'peer-port': basePort + 200 + i,
    'admin-port': basePort + 300 + i,
    ...(DATA_DIR === '' ? {} : { 'data-dir': `${DATA_DIR}/${name}` }),
    'drain-ms': 500,
    'stop-timeout-ms': 10_000,
    'log-level': 'warn',
  }
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  const child = spawn(
    process.execPath,
    [...NODE_FLAGS, new URL('../src/main.ts', import.meta.url).pathname, ...args, ...passedOn],
    {
      stdio: ['ignore', 'inherit', 'inherit'],
      // The terminal sends Ctrl-C to its process group. A second signal would end a member at once.
      detached: true,
    },
  )
  child.on('exit', (code, signal) => {
    console.error(`${name} ended (${signal ?? code})`)
    if (ending) return
    if (children.every(hasEnded)) process.exit(1)
    console.error(`To start it again: kill -USR2 ${process.pid}`)
  })
  return child
}

function hasEnded({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null
}

/** Returns the port of a protocol for the first member. */
function firstPort(defaultPort: number): number {
  return defaultPort + basePort - BASE_PORT
}

async function ready(): Promise<void> {
  for (const i of names.keys()) {
    while (!(await answers(basePort + 300 + i))) {
      if (hasEnded(children[i] as ChildProcess)) return
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
  }
  console.log(`
${nodes} nodes of one cache are ready. Try in another terminal:

  curl -d '{"abc-1":1,"abc-2":2,"xyz-1":"three","xyz-2":4}' http://${HOST}:${basePort}/set
${names.map((_, i) => `  curl http://${HOST}:${basePort + i}/get/xyz-1`).join('\n')}
  curl 'http://${HOST}:${basePort}/search?prefix=abc'
  curl http://${HOST}:${basePort}/
  redis-cli -p ${firstPort(RESP_PORT)} GET xyz-1
  redis-cli -c -p ${firstPort(RESP_PORT) + 100} GET xyz-1
  telnet ${HOST} ${firstPort(31_337)}

Console: http://${HOST}:${basePort}/console. Each further node uses the next port of each protocol.
Process IDs, to stop or kill a node: ${names.map((name, i) => `${name} ${children[i]?.pid}`).join(', ')}.
Metrics: http://${HOST}:${basePort + 300}/metrics. Ctrl-C stops all nodes.`)
}

async function answers(port: number): Promise<boolean> {
  try {
    return (await fetch(`http://${HOST}:${port}/readyz`)).ok
  } catch {
    return false
  }
}

function wholeNumber(flag: string, given: unknown, min: number, max: number, reason: string = ''): number {
  const number = Number(given)
  if (Number.isInteger(number) && number >= min && number <= max) return number
  console.error(`--${flag} is a whole number from ${min} to ${max}, not ${String(given)}${reason}`)
  process.exit(2)
}
