/**
 * `npm run check` part: the table below allows every import in `src/` and `packages/`. The table is
 * the architecture: a part imports only parts that stand below it, and the npm packages of its row.
 * Node's own modules are always allowed. Biome finds cycles between files.
 */
import { globSync, readFileSync } from 'node:fs'
import { dirname, join, normalize, sep } from 'node:path'

/** For each part: the parts and the npm packages or scopes (`npm:`) that it may import. */
const ALLOWED: Readonly<Record<string, string>> = {
  cli: 'launcher client observability rdb model lib npm:commander npm:cli-progress',
  launcher: '',
  'main.ts': 'server observability config lib',
  console: 'requests observability placement model lib npm:preact npm:uplot',
  server:
    'node protocols commands connections requests observability cache replication persistence membership discovery store transport access config model lib',
  node: 'cache replication membership discovery store placement transport model generated lib',
  protocols:
    'commands connections requests observability cache collections access scripting model lib npm:@grpc npm:negotiator',
  commands: 'connections requests observability cache collections access scripting rdb model generated lib',
  connections: 'requests observability cache access model lib',
  requests: 'cache collections access model lib',
  observability: 'cache model generated lib npm:pino npm:prom-client npm:@opentelemetry',
  cache: 'store collections placement transport model generated lib',
  replication: 'store collections placement transport model generated lib',
  persistence: 'store collections model lib',
  membership: 'transport model lib',
  discovery: 'transport lib npm:@kubernetes/client-node',
  store: 'model lib',
  collections: 'model lib',
  placement: 'model generated lib npm:hashring',
  transport: 'model generated lib npm:@grpc',
  access: 'lib',
  scripting: 'model lib',
  config: 'lib',
  rdb: 'lib',
  model: 'generated lib',
  generated: 'npm:@bufbuild/protobuf',
  lib: 'npm:@bufbuild/protobuf',
  client: '',
}

/** The Redis layer. Outside these folders, only `server/` may import it. */
const REDIS_LAYER: readonly string[] = [
  'src/commands',
  'src/scripting',
  'src/protocols/resp',
  'src/protocols/http/commands',
]

const IMPORT = /^(?:import|export|\})(?:[^'\n]* from)? '([^']+)'|\bimport\('([^']+)'\)/gm

/** A part is a file or folder directly in `src/` or `packages/`. */
const partOf = (path: string): string => normalize(path).split(sep)[1] ?? ''

const isInRedisLayer = (path: string): boolean =>
  REDIS_LAYER.some((folder) => normalize(path).startsWith(normalize(`${folder}/`)))

/** Returns a message for each import of the file at `path` that the table does not allow. */
export function forbiddenImports(path: string, source: string): string[] {
  const part = partOf(path)
  const allowed = ALLOWED[part]?.split(' ')
  if (allowed === undefined) return [`${path}: ${part} has no row in scripts/imports.ts`]
  return [...source.matchAll(IMPORT)].flatMap(([, fixed, dynamic]) => {
    const specifier = fixed ?? dynamic ?? ''
    if (specifier.startsWith('node:') || specifier.endsWith('/package.json')) return []
    const file = specifier.startsWith('.') ? join(dirname(path), specifier) : null
    if (file !== null && isInRedisLayer(file) && !isInRedisLayer(path) && part !== 'server')
      return [`${path}: only server may import the Redis layer (${file}), see scripts/imports.ts`]
    const target = file === null ? `npm:${specifier}` : partOf(file)
    const isAllowed = [part, ...allowed].some((name) => target === name || target.startsWith(`${name}/`))
    return isAllowed ? [] : [`${path}: ${part} may not import ${target}, see scripts/imports.ts`]
  })
}

if (import.meta.main) {
  const files = globSync('{src,packages/*/src}/**/*.{ts,tsx}')
  const messages = files.flatMap((path) => forbiddenImports(path, readFileSync(path, 'utf8')))
  for (const message of messages) console.error(message)
  process.exitCode = messages.length === 0 ? 0 : 1
}
