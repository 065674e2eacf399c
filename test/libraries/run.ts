/**
 * `npm run test:libraries`: tests the libraries that applications use with Redis, against one
 * member and against three. Each new connection goes to the next member, as with a Kubernetes
 * Service.
 *
 * Most ecosystems have an example, which docs/start/clients.md shows. It prints what its comments
 * say. Some ecosystems also have a test program, for their usual test framework. All run in
 * `~/.cache/jackdaw-libraries`. An ecosystem whose tool is missing is skipped.
 *
 * The libraries that follow the notification MOVING then run through rolling updates (`roll/`).
 *
 * At the end, the client for Node.js is tested with the oldest version that it supports. The last
 * line is `N passed, N failed`. Arguments such as `Python Node.js` select ecosystems.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { homedir } from 'node:os'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import manifest from '../../packages/client/package.json' with { type: 'json' }
import { type Process, Processes } from '../support/processes.ts'
import { reportSkip } from '../support/skip.ts'
import {
  djangoSite,
  expressSessions,
  monitoring,
  nextCacheHandler,
  oneRelease,
  Programs,
  rateLimiter,
} from './applications.ts'
import { type Callers, ROLLS, rollUnderCalls } from './roll/roll.ts'
import { openService } from './service.ts'
import { type Command, UPSTASH_FOR_NODE, UPSTASH_FOR_PYTHON, upstashVariables } from './upstash/programs.ts'

type Application = (programs: Programs) => Promise<void>

interface Ecosystem {
  readonly name: string
  /** The libraries. They are installed again after a change of this file. */
  readonly lockFile: string
  readonly install: readonly [Command, ...Command[]]
  /** The last argument is a file in the folder `examples`. */
  readonly example?: Command
  /** Where the example finds its libraries. Default: `examples`. */
  readonly exampleFolder?: string
  readonly tests?: Tests
  readonly callers?: Callers
  /** Checks of the applications in `examples`. They run against three members only. */
  readonly applications?: readonly Application[]
}

interface Tests {
  readonly command: Command
  /** Match one line of the output for each test. */
  readonly passed: RegExp
  readonly failed: RegExp
}

const SOURCE = fileURLToPath(new URL('.', import.meta.url))
const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const CACHE = `${process.env['XDG_CACHE_HOME'] || `${homedir()}/.cache`}/jackdaw-libraries`
/**
 * Limit for each command. Longer than that of `go test`, which is 10 minutes and also ends the test
 * process.
 */
const TIMEOUT_MS = 900_000

const ECOSYSTEMS: readonly Ecosystem[] = [
  {
    name: 'Python',
    lockFile: 'requirements.txt',
    install: [
      ['python3', '-m', 'venv', '--clear', 'venv'],
      ['venv/bin/python', '-m', 'pip', 'install', '--quiet', '--requirement', 'requirements.txt'],
    ],
    example: ['venv/bin/python', 'python.py'],
    applications: [djangoSite],
    callers: { command: ['venv/bin/python', 'roll/callers.py'], libraries: ['redis-py', 'redis-py-asyncio'] },
    tests: {
      command: ['venv/bin/python', 'libraries_test.py'],
      passed: /\.\.\. ok$/gm,
      failed: /\.\.\. (?:FAIL|ERROR)$/gm,
    },
  },
  {
    name: 'Node.js',
    lockFile: 'package-lock.json',
    install: [['npm', 'ci', '--no-audit', '--no-fund', '--loglevel=error']],
    applications: [expressSessions, oneRelease, rateLimiter, nextCacheHandler],
    callers: { command: [process.execPath, 'roll/callers.mjs'], libraries: ['node-redis', 'ioredis'] },
    tests: {
      command: [process.execPath, '--test-reporter=tap', '--test-force-exit', 'libraries.test.mjs'],
      passed: /^ok /gm,
      failed: /^not ok /gm,
    },
  },
  {
    name: 'Upstash for Node.js',
    lockFile: 'upstash/package-lock.json',
    install: UPSTASH_FOR_NODE.install,
    example: [process.execPath, 'upstash.mjs'],
    exampleFolder: 'upstash',
    tests: { command: UPSTASH_FOR_NODE.tests, passed: /^ok /gm, failed: /^not ok /gm },
  },
  {
    name: 'Upstash for Python',
    lockFile: 'upstash/requirements.txt',
    install: UPSTASH_FOR_PYTHON.install,
    tests: { command: UPSTASH_FOR_PYTHON.tests, passed: /\.\.\. ok$/gm, failed: /\.\.\. (?:FAIL|ERROR)$/gm },
  },
  {
    name: 'Go',
    lockFile: 'go.sum',
    // Compiles the libraries.
    install: [['go', 'test', '-run=^$']],
    example: ['go', 'run', 'go.go'],
    callers: { command: ['go', 'run', 'roll/callers.go'], libraries: ['go-redis'] },
    tests: { command: ['go', 'test', '-v', '-count=1'], passed: /^--- PASS/gm, failed: /^--- FAIL/gm },
  },
  {
    name: 'Java',
    lockFile: 'pom.xml',
    install: [['mvn', '-q', '-B', 'dependency:copy-dependencies', '-DoutputDirectory=lib']],
    example: ['java', '-cp', 'lib/*', 'Java.java'],
    callers: { command: ['java', '-cp', 'lib/*', 'roll/Callers.java'], libraries: ['Lettuce'] },
  },
  {
    name: 'curl',
    lockFile: 'curl-packages.txt',
    install: [debianPackages('curl-packages.txt')],
    example: ['sh', 'curl.sh'],
  },
  {
    name: 'PHP',
    lockFile: 'php-packages.txt',
    install: [debianPackages('php-packages.txt')],
    example: ['php', 'php.php'],
  },
  {
    name: 'Ruby',
    lockFile: 'ruby-packages.txt',
    install: [debianPackages('ruby-packages.txt')],
    example: ['ruby', 'ruby.rb'],
  },
  {
    name: 'Prometheus',
    lockFile: 'prometheus-packages.txt',
    // An installation would also start a service on port 9090.
    install: [
      ['apt-get', 'download', 'prometheus'],
      ['sh', '-c', 'dpkg --extract prometheus_*.deb prometheus && rm prometheus_*.deb'],
    ],
    applications: [monitoring],
  },
]

const total = { passed: 0, failed: 0, skipped: 0 }
const ready: Ecosystem[] = []
const only = process.argv.slice(2)
const chosen = ECOSYSTEMS.filter(({ name }) => only.length === 0 || only.includes(name))
for (const ecosystem of chosen) if (await install(ecosystem)) ready.push(ecosystem)
for (const names of [['jackdaw-0'], ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']]) {
  const processes = new Processes(names)
  try {
    await processes.startAll()
    const members = [...processes.members.values()]
    const service = await openService(() => members.map(({ respPort }) => respPort))
    const { port } = service.address() as AddressInfo
    const httpService = await openService(() => members.map(({ url }) => Number(new URL(url).port)))
    const httpUrl = `http://127.0.0.1:${(httpService.address() as AddressInfo).port}`
    const variables = { REDIS_PORT: String(port), ...upstashVariables(httpUrl) }
    for (const { name, example, exampleFolder = 'examples', tests, applications = [] } of ready) {
      if (example !== undefined) await testExample(name, example, exampleFolder, members, port)
      if (tests !== undefined) await test(name, tests, names.length, variables)
      if (members.length === 3)
        for (const check of applications) await testApplication(check, new Programs(CACHE, members, port))
    }
    await testPatterns(members, port)
    service.close()
    httpService.close()
  } finally {
    await processes.close()
  }
}
await testRolls(ready.flatMap(({ callers }) => callers ?? []))
if (only.length === 0) await testOldestNode()
console.log(`${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`)
process.exitCode = total.failed === 0 ? 0 : 1

/** Returns whether the libraries are available. A failed installation counts as a failed test. */
async function install({ name, lockFile, install }: Ecosystem): Promise<boolean> {
  const [[tool]] = install
  if (spawnSync(tool, ['--help']).error !== undefined) {
    reportSkip(name, `${tool} is not installed`)
    total.skipped++
    return false
  }
  if (tool === 'apt-get' && process.getuid?.() !== 0) {
    reportSkip(name, 'only root can install its packages')
    total.skipped++
    return false
  }
  const installed = `${CACHE}/installed/${lockFile}`
  if (existsSync(installed) && readFileSync(installed).equals(readFileSync(`${SOURCE}/${lockFile}`))) return true
  console.log(`installing the libraries for ${name}`)
  cpSync(SOURCE, CACHE, { recursive: true })
  for (const command of install) {
    const { succeeded, output } = await run(command)
    if (succeeded) continue
    console.log(`FAIL  ${command.join(' ')}\n${output}`)
    total.failed++
    return false
  }
  cpSync(`${SOURCE}/${lockFile}`, installed)
  return true
}

/** Runs the example with the ports of the members, and compares its output with its comments. */
async function testExample(
  name: string,
  example: Command,
  folder: string,
  members: readonly Process[],
  port: number,
): Promise<void> {
  const url = (members[0] as Process).url
  await fetch(`${url}/flush`, { method: 'POST' })
  const file = example.at(-1) as string
  const program = readFileSync(`${ROOT}/examples/${file}`, 'utf8')
  mkdirSync(`${CACHE}/${folder}`, { recursive: true })
  const adapted = program.replaceAll('6379', String(port)).replaceAll('localhost:8080', new URL(url).host)
  writeFileSync(`${CACHE}/${folder}/${file}`, adapted)
  const { succeeded, output } = await run([...example.slice(0, -1), `${folder}/${file}`] as unknown as Command)
  const printed = output.replace(/^SLF4J.*\n/gm, '')
  const promised = [...program.matchAll(/(?:#|\/\/) (.*)$/gm)].map(([, text]) => `${text}\n`).join('')
  const isRight = succeeded && printed === promised
  total[isRight ? 'passed' : 'failed']++
  console.log(
    `${isRight ? 'ok   ' : 'FAIL '} example for ${name}, cluster of ${members.length}${isRight ? '' : `\n${output}`}`,
  )
}

async function testPatterns(members: readonly Process[], port: number): Promise<void> {
  const { succeeded, output } = await run([
    process.execPath,
    `${ROOT}/test/integration/caching-patterns.test.ts`,
    (members[0] as Process).url,
    String(port),
    'venv/bin/python',
  ])
  total[succeeded ? 'passed' : 'failed']++
  console.log(
    `${succeeded ? 'ok   ' : 'FAIL '} caching patterns, cluster of ${members.length}${succeeded ? '' : `\n${output}`}`,
  )
}

async function testApplication(check: Application, programs: Programs): Promise<void> {
  try {
    await check(programs)
    total.passed++
    console.log(`ok    example ${check.name}`)
  } catch (error) {
    total.failed++
    console.log(`FAIL  example ${check.name}\n${error}\n${programs.output}`)
  } finally {
    await programs.close()
  }
}

async function testRolls(callers: readonly Callers[]): Promise<void> {
  if (callers.length === 0) return
  cpSync(SOURCE, CACHE, { recursive: true })
  for (const [name, roll] of Object.entries(ROLLS)) {
    for (const { library, acknowledged, counter, errors } of await rollUnderCalls(roll, callers, CACHE)) {
      const isRight = errors.length === 0 && counter === acknowledged
      total[isRight ? 'passed' : 'failed']++
      const figures = `${acknowledged} calls acknowledged, ${counter} counted, ${errors.length} errors`
      console.log([`${isRight ? 'ok   ' : 'FAIL '} ${library}, ${name}: ${figures}`, ...new Set(errors)].join('\n'))
    }
  }
}

async function testOldestNode(): Promise<void> {
  const version = `${manifest.engines.node.replace('>=', '')}.0`
  const install = await run(['npm', 'install', '--no-audit', '--no-fund', '--prefix', 'oldest', `node@${version}`])
  process.env['README_NODE'] = `${CACHE}/oldest/node_modules/node/bin/node`
  const { succeeded, output } = install.succeeded
    ? await run([process.execPath, `${ROOT}/test/integration/client-readme.test.ts`])
    : install
  total[succeeded ? 'passed' : 'failed']++
  console.log(`${succeeded ? 'ok   ' : 'FAIL '} client for Node.js ${version}${succeeded ? '' : `\n${output}`}`)
}

/** Installs the packages that are listed in a file. */
function debianPackages(file: string): Command {
  const packages = readFileSync(`${SOURCE}/${file}`, 'utf8').trim().split(' ')
  return ['apt-get', 'install', '--yes', '--no-install-recommends', ...packages]
}

async function test(name: string, tests: Tests, members: number, variables: NodeJS.ProcessEnv): Promise<void> {
  const startedMs = performance.now()
  cpSync(SOURCE, CACHE, { recursive: true })
  const { succeeded, output } = await run(tests.command, variables)
  const passed = output.match(tests.passed)?.length ?? 0
  const failed = output.match(tests.failed)?.length ?? 0
  total.passed += passed
  // A program can also fail outside its tests.
  total.failed += succeeded && passed > 0 ? failed : Math.max(1, failed)
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
  const what = `${name}, cluster of ${members}: ${passed} passed, ${failed} failed, ${seconds} s`
  console.log(succeeded ? `ok    ${what}` : `FAIL  ${what}\n${output}`)
}

/** Runs a command in the cache folder and returns all that it prints. */
async function run(
  [program, ...args]: Command,
  variables: NodeJS.ProcessEnv = {},
): Promise<{ succeeded: boolean; output: string }> {
  const env = { ...process.env, ...variables }
  const child = spawn(program, args, { cwd: CACHE, env, stdio: ['ignore', 'pipe', 'pipe'], timeout: TIMEOUT_MS })
  const [[status], ...output] = await Promise.all([once(child, 'close'), text(child.stdout), text(child.stderr)])
  return { succeeded: status === 0, output: output.join('') }
}
