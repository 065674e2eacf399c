/**
 * `npm run test:generated`: generates clients from `/openapi.json` (TypeScript,
 * Python) and from `proto/` (Python, Go) with the usual generators, and calls every route and
 * method of a member with them.
 *
 * The generators and the clients are in `~/.cache/jackdaw-generated`. The last line is
 * `N passed, N failed`.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { fileURLToPath } from 'node:url'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { reportSkip } from '../support/skip.ts'

interface Client {
  readonly name: string
  readonly tool: string
  /** The generators. They are installed again after a change of this file. */
  readonly lockFile: string
  readonly install: string
  readonly test: string
}

const SOURCE = fileURLToPath(new URL('.', import.meta.url))
const PROTO = fileURLToPath(new URL('../../proto', import.meta.url))
const CACHE = `${process.env['XDG_CACHE_HOME'] || `${homedir()}/.cache`}/jackdaw-generated`
const TIMEOUT_MS = 600_000

/** Python has `protoc` as a package, so it comes first. */
const CLIENTS: readonly Client[] = [
  {
    name: 'Python',
    tool: 'python3',
    lockFile: 'requirements.txt',
    install: 'python3 -m venv --clear venv && venv/bin/python -m pip install --quiet --requirement requirements.txt',
    test: `rm -rf http_client grpc_client && mkdir grpc_client
      PATH="$PWD/venv/bin:$PATH" openapi-python-client generate --url "$URL/openapi.json" --meta none --output-path http_client --fail-on-warning
      venv/bin/python -m grpc_tools.protoc -I "$PROTO" --python_out=grpc_client --grpc_python_out=grpc_client $(cd "$PROTO" && find jackdaw -name '*.proto')
      PYTHONPATH=grpc_client venv/bin/python clients_test.py`,
  },
  {
    name: 'TypeScript',
    tool: 'npm',
    lockFile: 'package-lock.json',
    install: 'npm ci --no-audit --no-fund --loglevel=error',
    test: `npx openapi-typescript "$URL/openapi.json" --output api.d.ts
      npx tsc --noEmit --strict --allowJs --checkJs --skipLibCheck --target esnext --module nodenext --types node client.mjs
      node client.mjs`,
  },
  {
    name: 'Go',
    tool: 'go',
    lockFile: 'go.sum',
    install:
      'GOBIN="$PWD/bin" go install google.golang.org/protobuf/cmd/protoc-gen-go google.golang.org/grpc/cmd/protoc-gen-go-grpc',
    test: `rm -rf cache
      PATH="$PWD/bin:$PATH" venv/bin/python -m grpc_tools.protoc -I "$PROTO" --go_out=. --go_opt=module=jackdaw --go-grpc_out=. --go-grpc_opt=module=jackdaw jackdaw/cache/v1/cache.proto
      go test -count=1 .`,
  },
]

mkdirSync(`${CACHE}/installed`, { recursive: true })
const member = await startLoneMember()
const env = {
  ...process.env,
  PROTO,
  URL: `http://127.0.0.1:${member.ports.http}`,
  GRPC: `127.0.0.1:${member.ports.grpc}`,
}
let passed = 0
let failed = 0
let skipped = 0
try {
  for (const client of CLIENTS) {
    if (spawnSync(client.tool, ['--help']).error !== undefined) {
      reportSkip(client.name, `${client.tool} is not installed`)
      skipped++
      continue
    }
    const startedMs = performance.now()
    const output = install(client) ?? run(client.test)
    if (output === null) passed++
    else failed++
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
    console.log(
      `${output === null ? 'ok   ' : 'FAIL '} generated clients for ${client.name}, ${seconds} s${output === null ? '' : `\n${output}`}`,
    )
  }
} finally {
  await kill(member)
}
console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`)
process.exitCode = failed === 0 ? 0 : 1

/** Returns `null`, or the output if the installation fails. */
function install({ lockFile, install }: Client): string | null {
  const installed = `${CACHE}/installed/${lockFile}`
  const isCurrent = existsSync(installed) && readFileSync(installed).equals(readFileSync(`${SOURCE}/${lockFile}`))
  cpSync(SOURCE, CACHE, { recursive: true })
  if (isCurrent) return null
  rmSync(installed, { force: true })
  const output = run(install)
  if (output === null) cpSync(`${SOURCE}/${lockFile}`, installed)
  return output
}

/** Runs shell commands until one fails. Returns `null`, or the output after a failure. */
function run(commands: string): string | null {
  const { status, stdout, stderr } = spawnSync('sh', ['-ec', commands], {
    cwd: CACHE,
    env,
    encoding: 'utf8',
    timeout: TIMEOUT_MS,
  })
  return status === 0 ? null : `${stdout}${stderr}`
}
