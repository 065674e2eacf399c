/**
 * The measured servers: Jackdaw as its image runs it, and others with options for an in-memory
 * cache.
 */
import { writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { MALLOC_VARIABLES, NODE_FLAGS } from '../src/launcher/node-flags.ts'
import { freePorts } from '../test/support/free-ports.ts'
import { runProgram } from './children.ts'
import { bundledMain } from './image.ts'
import { HOST, programPath } from './machine.ts'
import { ServerProcess, type Subject } from './server-process.ts'
import { temporaryFolder } from './temporary-folder.ts'

const GO_SOURCE = fileURLToPath(new URL('rivals/go-http', import.meta.url))
const GO_BUILD_MS = 300_000
/** Higher than any benchmark needs, so that no entries are evicted. */
const MAX_MEMORY_MIB = 4096

export type Flags = Readonly<Record<string, string | number>>
type MemberPorts = [http: number, resp: number, admin: number]

/** `client` selects the measured protocol. The other protocol servers also listen. */
export function jackdaw(client: 'resp' | 'http'): Subject {
  return {
    name: 'Jackdaw',
    async start() {
      const flags = { 'max-memory-bytes': `${MAX_MEMORY_MIB}MiB` }
      return startMember(client, (await freePorts(3)) as MemberPorts, flags)
    },
  }
}

export interface MemberPlan {
  /** For `taskset`. By default, all members share one core. */
  readonly cores?: string
  /** Each member has a data directory. */
  readonly isPersistent?: boolean
  /** Further flags of the first member. */
  readonly first?: Flags
  readonly nodeFlags?: readonly string[]
  /** The program. Default: the bundle. */
  readonly main?: string
}

/** The members of a cluster. Their `port` is that of RESP. */
export async function jackdawMembers(count: number, flags: Flags, plan: MemberPlan = {}): Promise<ServerProcess[]> {
  const { isPersistent = false, first = {} } = plan
  const ports = await freePorts(5 * count)
  const gossip = ports.splice(0, count)
  const peer = ports.splice(0, count)
  const seeds = gossip.map((port, i) => `jackdaw-${i}=${HOST}:${port}`).join(',')
  return Promise.all(
    gossip.map((port, i) => {
      const given = {
        name: `jackdaw-${i}`,
        seeds,
        'gossip-port': port,
        'peer-port': peer[i] as number,
        'max-memory-bytes': `${MAX_MEMORY_MIB}MiB`,
        ...(isPersistent ? { 'data-dir': temporaryFolder('data') } : {}),
        ...flags,
        ...(i === 0 ? first : {}),
      }
      return startMember('resp', ports.splice(0, 3) as MemberPorts, given, plan)
    }),
  )
}

async function startMember(
  client: 'resp' | 'http',
  [http, resp, admin]: MemberPorts,
  given: Flags,
  { cores, nodeFlags = [], main }: MemberPlan = {},
): Promise<ServerProcess> {
  const flags = {
    name: 'jackdaw-0',
    host: HOST,
    'advertise-host': HOST,
    'http-port': http,
    'resp-port': resp,
    'admin-port': admin,
    'cluster-port': 0,
    'text-port': 0,
    'grpc-port': 0,
    'gossip-port': 0,
    'peer-port': 0,
    'log-level': 'error',
    ...given,
  }
  return ServerProcess.start({
    name: 'Jackdaw',
    command: 'env',
    args: [
      ...MALLOC_VARIABLES,
      process.execPath,
      ...NODE_FLAGS,
      ...nodeFlags,
      main ?? (await bundledMain()),
      ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
    ],
    port: client === 'resp' ? resp : http,
    httpPort: http,
    adminPort: admin,
    cores,
    ready: () => answersOk(`http://${HOST}:${admin}/readyz`),
  })
}

export function valkeyServer(isPersistent: boolean = false, flags: readonly string[] = []): Subject {
  return {
    name: isPersistent ? 'valkey-server, on disk' : 'valkey-server',
    async start() {
      const [port] = (await freePorts(1)) as [number]
      return ServerProcess.start({
        name: 'valkey-server',
        command: programPath('valkey-server'),
        args: [
          '--port',
          String(port),
          '--bind',
          HOST,
          '--save',
          '',
          '--appendonly',
          isPersistent ? 'yes' : 'no',
          '--dir',
          temporaryFolder('valkey'),
          ...flags,
        ],
        port,
      })
    },
  }
}

export async function replicatedValkey(): Promise<[primary: ServerProcess, replica: ServerProcess]> {
  const primary = await valkeyServer(false, ['--repl-diskless-sync-delay', '0']).start()
  return [primary, await valkeyServer(false, ['--replicaof', HOST, String(primary.port)]).start()]
}

export function memcached(): Subject {
  return {
    name: 'memcached',
    async start() {
      const [port] = (await freePorts(1)) as [number]
      return ServerProcess.start({
        name: 'memcached',
        command: programPath('memcached'),
        // -M: a full memory is an error. -u: required for root.
        args: [
          '-l',
          HOST,
          '-p',
          String(port),
          '-U',
          '0',
          '-m',
          String(MAX_MEMORY_MIB),
          '-M',
          '-u',
          userInfo().username,
        ],
        port,
      })
    },
  }
}

/** Stores nothing and always returns `body`, which shows the cost of HTTP alone. */
export function nginx(body: string): Subject {
  return {
    name: 'nginx',
    async start() {
      const [port] = (await freePorts(1)) as [number]
      const folder = temporaryFolder('nginx')
      writeFileSync(join(folder, 'nginx.conf'), nginxConfiguration(port, body))
      return ServerProcess.start({
        name: 'nginx',
        command: programPath('nginx'),
        args: ['-p', folder, '-c', join(folder, 'nginx.conf'), '-e', 'stderr'],
        port,
      })
    },
  }
}

/** One process, no logs, persistent connections. All files are in its own folder. */
function nginxConfiguration(port: number, body: string): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `  ${name}_temp_path ${name};`)
  return `daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 1024; }
http {
${temporary.join('\n')}
  access_log off;
  keepalive_requests 1000000000;
  server {
    listen ${HOST}:${port};
    location / {
      default_type 'application/json; charset=utf-8';
      return 200 '${body}';
    }
  }
}
`
}

/** A map with a lock, on net/http. The program is built outside its source folder. */
export async function goServer(): Promise<Subject> {
  const program = join(temporaryFolder('go'), 'go-http')
  await runProgram(programPath('go'), ['build', '-o', program, '.'], GO_BUILD_MS, {
    cwd: GO_SOURCE,
    // Uses only the installed toolchain.
    env: { ...process.env, GOTOOLCHAIN: 'local', GOFLAGS: '', GOWORK: 'off' },
  })
  return {
    name: 'Go net/http',
    async start() {
      const [port] = (await freePorts(1)) as [number]
      return ServerProcess.start({ name: 'Go net/http', command: program, args: [`${HOST}:${port}`], port })
    },
  }
}

async function answersOk(url: string): Promise<boolean> {
  try {
    return (await fetch(url, { signal: AbortSignal.timeout(2_000) })).ok
  } catch {
    return false
  }
}
