/**
 * `npm run cluster`: starts a cluster of three members on this machine, each in its own process,
 * for development. Ctrl-C ends all of them, and so does closing the terminal. SIGUSR2 starts the
 * members that have ended. If a member ends before the cluster is ready, all are stopped.
 *
 * `--nodes N` changes the number of members. Member i uses the ports in `DEFAULT_PORTS` plus i, so
 * HTTP is on 8080, 8081 and 8082. With another `--base-port P`, all ports lie in the 160 ports from
 * P: each protocol has 20, and HTTP comes first. Other options are passed to every member.
 *
 * Each member keeps its entries in a folder of its own in `data/N-nodes`, or in `--data-dir`. If
 * this option is empty, the entries are lost when the members end.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

/** Of the first member. */
const DEFAULT_PORTS = {
  http: 8080,
  resp: 6379,
  cluster: 6479,
  text: 31_337,
  grpc: 50_051,
  gossip: 8180,
  peer: 8280,
  admin: 8380,
}
type Protocol = keyof typeof DEFAULT_PORTS
const PROTOCOLS = Object.keys(DEFAULT_PORTS) as Protocol[]
const PORTS_PER_PROTOCOL = 20
const BLOCK_PORTS = PROTOCOLS.length * PORTS_PER_PROTOCOL
const MIN_PORT = 1024
const MAX_PORT = 65_535

const { values, tokens } = parseArgs({
  strict: false,
  tokens: true,
  options: {
    nodes: { type: 'string', default: '3' },
    'base-port': { type: 'string', default: String(DEFAULT_PORTS.http) },
    'data-dir': { type: 'string' },
    profile: { type: 'string' },
  },
})
if (values['help'] === true) {
  console.log(`Usage: npm run cluster -- [options]

  --nodes N        number of members (default: 3)
  --profile NAME   cache (default), read-heavy or store
  --base-port P    HTTP port of the first member; the other ports follow within ${BLOCK_PORTS} (default: ${DEFAULT_PORTS.http},
                   with the usual port of each protocol)
  --data-dir DIR   each member keeps its entries in a folder of DIR; empty: memory only (default: data/N-nodes)

Other options are passed to every member. "npm start -- -h" lists the common ones.`)
  process.exit()
}
const nodes = wholeNumber('nodes', values['nodes'], 1, 15)
const basePort = wholeNumber('base-port', values['base-port'], MIN_PORT, MAX_PORT + 1 - BLOCK_PORTS)
const OWN = new Set(['nodes', 'base-port', 'data-dir'])
const passedOn = tokens.flatMap((token) => {
  if (token.kind === 'positional') return [token.value]
  if (token.kind !== 'option' || OWN.has(token.name)) return []
  return [token.value === undefined ? token.rawName : `${token.rawName}=${token.value}`]
})

const HOST = '127.0.0.1'
/**
 * Each size has its own folder, and so has a store. A smaller cluster would wait for the other
 * members, and a store cannot read the sharded data of a cache.
 */
const DATA_DIR =
  values['data-dir'] ??
  process.env['JACKDAW_DATA_DIR'] ??
  `data/${values.nodes}-nodes${values.profile === 'store' ? '-store' : ''}`
const names = Array.from({ length: nodes }, (_, i) => `jackdaw-${i}`)
const seeds = names.map((name, i) => `${name}=${HOST}:${firstPort('gossip') + i}`).join(',')
const OTHER_PORTS = `npm run cluster -- --base-port ${basePort === 9000 ? 9200 : 9000}`
// The members of another cluster would answer the readiness checks in place of these.
if (await answers(firstPort('admin'))) {
  console.error(`A cluster is already running on these ports. To start another one: ${OTHER_PORTS} --data-dir DIR`)
  process.exit(1)
}
const children = names.map(startNode)
let isReady = false
let ending = false

for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGHUP'] as const) process.on(signal, stopAll)
process.on('SIGUSR2', () => {
  for (const [i, name] of names.entries()) {
    if (ending || !hasEnded(children[i] as ChildProcess)) continue
    children[i] = startNode(name, i)
    console.log(`${name} restarted with process ID ${children[i].pid}`)
  }
})
await ready()

function startNode(name: string, i: number): ChildProcess {
  const flags = {
    name,
    seeds,
    host: HOST,
    'advertise-host': HOST,
    ...Object.fromEntries(PROTOCOLS.map((protocol) => [`${protocol}-port`, firstPort(protocol) + i])),
    ...(DATA_DIR === '' ? {} : { 'data-dir': `${DATA_DIR}/${name}` }),
    'drain-ms': 500,
    'stop-timeout-ms': 10_000,
    'log-level': 'warn',
  }
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  const child = spawn(process.execPath, [fileURLToPath(new URL('start.js', import.meta.url)), ...args, ...passedOn], {
    stdio: ['ignore', 'inherit', 'inherit'],
    // The terminal sends Ctrl-C to its process group. A second signal would end a member at once.
    detached: true,
  })
  child.on('exit', (code, signal) => {
    console.error(`${name} ended (${signal ?? code})`)
    if (ending) return
    if (!isReady) {
      process.exitCode = 1
      process.once('exit', () => console.error(`The cluster did not start. To use other ports: ${OTHER_PORTS}`))
      stopAll()
    } else if (children.every(hasEnded)) process.exit(1)
    else console.error(`To start it again: kill -USR2 ${process.pid}`)
  })
  return child
}

function stopAll(): void {
  ending = true
  for (const child of children) child.kill('SIGTERM')
}

function hasEnded({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null
}

/** Returns the port of a protocol for the first member. */
function firstPort(protocol: Protocol): number {
  if (basePort === DEFAULT_PORTS.http) return DEFAULT_PORTS[protocol]
  return basePort + PROTOCOLS.indexOf(protocol) * PORTS_PER_PROTOCOL
}

async function ready(): Promise<void> {
  for (const i of names.keys()) {
    while (!(await answers(firstPort('admin') + i))) {
      if (ending) return
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
  }
  if (ending) return
  isReady = true
  console.log(`
${nodes} members are ready. Try these in another terminal:

  curl -w '\\n' -d '{"abc-1":1,"abc-2":2,"xyz-1":"three","xyz-2":4}' http://${HOST}:${basePort}/set
${names.map((_, i) => `  curl -w '\\n' http://${HOST}:${basePort + i}/get/xyz-1`).join('\n')}
  curl -w '\\n' 'http://${HOST}:${basePort}/search?prefix=abc'
  curl -w '\\n' http://${HOST}:${basePort}/
  redis-cli -p ${firstPort('resp')} GET xyz-1
  redis-cli -c -p ${firstPort('cluster')} GET xyz-1
  telnet ${HOST} ${firstPort('text')}

Console: http://${HOST}:${basePort}/console. Ports increase by one for each member.
Process IDs, to stop or kill a member: ${names.map((name, i) => `${name} ${children[i]?.pid}`).join(', ')}.
Metrics: http://${HOST}:${firstPort('admin')}/metrics. Ctrl-C stops all members.`)
}

async function answers(port: number): Promise<boolean> {
  try {
    return (await fetch(`http://${HOST}:${port}/readyz`)).ok
  } catch {
    return false
  }
}

function wholeNumber(flag: string, given: unknown, min: number, max: number): number {
  const number = Number(given)
  if (Number.isInteger(number) && number >= min && number <= max) return number
  console.error(`--${flag} must be a whole number from ${min} to ${max}, not ${String(given)}`)
  process.exit(2)
}
