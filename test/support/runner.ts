/**
 * `npm test`: runs every test file under `test/` in its own process, except the scenarios of
 * `test/e2e`, which need a Kubernetes cluster.
 *
 * uvu alone reports success if a file forgets `.run()`, if a `before` hook throws, if `.only` is
 * left in, if a test rejects with `undefined`, or if no file matches. It also never ends while a
 * handle is open. So a file passes only if it calls `.run()` for each suite, prints exactly one
 * summary with Total > 0, Passed = Total and Skipped = 0, and exits with 0 in time: within 15
 * minutes, and within 5 s after the summary. Afterwards its whole process group is killed.
 *
 * `npm test -- ring` runs the files whose path contains `ring`. The last line is `N passed, N
 * failed`. A file that fails outside its tests counts as one failure. Two files run at a time.
 */
import { spawn } from 'node:child_process'
import { globSync, readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'

export interface Outcome {
  readonly passed: number
  readonly failed: number
  /** Why the run as a whole failed, or `null`. */
  readonly complaint: string | null
  readonly output: string
}

export interface Deadlines {
  readonly fileMs: number
  /** Time from the summary to the exit. */
  readonly exitMs: number
}

interface Summary {
  readonly total: number
  readonly passed: number
  readonly skipped: number
}

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const AT_A_TIME = 2
/** The deadlines end a file that hangs. They must be long enough for a slow machine. */
const DEADLINES: Deadlines = { fileMs: 900_000, exitMs: 5_000 }
/** Tests start hundreds of processes. With the cache, a server loads in less than half the time. */
const COMPILE_CACHE = `${ROOT}node_modules/.cache/node`
const SUMMARY = /^ {2}Total: +(\d+)\n {2}Passed: +(\d+)\n {2}Skipped: +(\d+)\n/gm

/** Running process groups, which end with this process. */
const groups = new Set<number>()

/** Runs one test file. Never rejects. */
export async function runFile(path: string, deadlines: Deadlines): Promise<Outcome> {
  const source = readFileSync(path, 'utf8')
  const missingRun = complaintAboutSource(source)
  if (missingRun !== null) return { passed: 0, failed: 1, complaint: missingRun, output: '' }
  const { output, ending } = await runProcess([path], deadlines)
  return judge(output, ending)
}

/** Each suite must be run, so both must occur equally often. */
function complaintAboutSource(source: string): string | null {
  const code = source.replace(/^\s*(?:\/\/|\/?\*).*$/gm, '')
  const suites = code.match(/\bsuite\s*(?:<[^>]*>)?\(/g)?.length ?? 0
  const runs = code.match(/\.run\(\)/g)?.length ?? 0
  return runs < Math.max(1, suites) ? `${Math.max(1, suites)} suite(s), but .run() is called ${runs} time(s)` : null
}

/** `ending` describes an abnormal end of the process. `null`: exit code 0. */
function judge(output: string, ending: string | null): Outcome {
  const summaries = [...output.matchAll(SUMMARY)].map((match): Summary => {
    return { total: Number(match[1]), passed: Number(match[2]), skipped: Number(match[3]) }
  })
  const summary = summaries[0]
  if (summary === undefined)
    return { passed: 0, failed: 1, complaint: `no summary: ${ending ?? 'nothing ran'}`, output }
  const { total, passed, skipped } = summary
  const complaints: string[] = []
  if (summaries.length > 1) complaints.push(`${summaries.length} summaries: the suites did not run as one`)
  if (total === 0) complaints.push('no test ran')
  if (passed !== total) complaints.push(`${total - passed} of ${total} did not pass`)
  if (skipped !== 0) complaints.push(`${skipped} skipped, by .skip or by an .only elsewhere`)
  if (ending !== null) complaints.push(ending)
  if (complaints.length === 0) return { passed, failed: 0, complaint: null, output }
  return { passed, failed: Math.max(1, total - passed), complaint: complaints.join('; '), output }
}

function runProcess(args: readonly string[], deadlines: Deadlines): Promise<{ output: string; ending: string | null }> {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, args, {
      cwd: ROOT,
      env: { ...process.env, NO_COLOR: '1', FORCE_COLOR: '0', NODE_OPTIONS: '', NODE_COMPILE_CACHE: COMPILE_CACHE },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    })
    const group = child.pid
    if (group !== undefined) groups.add(group)
    let output = ''
    let overdue: string | null = null
    let summed = false
    const expire = (why: string) => {
      overdue = why
      killGroup(group)
    }
    let deadline = setTimeout(() => expire(`not done after ${deadlines.fileMs} ms`), deadlines.fileMs)
    const take = (chunk: string) => {
      output += chunk
      if (summed || output.search(SUMMARY) === -1) return
      summed = true
      clearTimeout(deadline)
      deadline = setTimeout(
        () => expire(`still alive ${deadlines.exitMs} ms after its summary: something is left open`),
        deadlines.exitMs,
      )
    }
    child.stdout.setEncoding('utf8').on('data', take)
    child.stderr.setEncoding('utf8').on('data', take)
    child.on('error', (error) => {
      output += `${error.message}\n`
    })
    // Child processes may keep the pipes open, so the whole group is killed.
    child.on('exit', () => killGroup(group))
    child.on('close', (status, signal) => {
      clearTimeout(deadline)
      if (group !== undefined) groups.delete(group)
      resolve({ output, ending: overdue ?? (status === 0 ? null : `exit ${signal ?? status}`) })
    })
  })
}

function killGroup(group: number | undefined): void {
  if (group === undefined) return
  try {
    process.kill(-group, 'SIGKILL')
  } catch {
    // All processes have ended.
  }
}

async function runAll(files: readonly string[]): Promise<{ passed: number; failed: number }> {
  const sum = { passed: 0, failed: 0 }
  const queue = [...files]
  const worker = async () => {
    for (let file = queue.shift(); file !== undefined; file = queue.shift()) {
      const startedAt = performance.now()
      const outcome = await runFile(file, DEADLINES)
      report(relative(ROOT, file), outcome, performance.now() - startedAt)
      sum.passed += outcome.passed
      sum.failed += outcome.failed
    }
  }
  await Promise.all(Array.from({ length: AT_A_TIME }, worker))
  return sum
}

function report(name: string, outcome: Outcome, ms: number): void {
  const took = `${Math.round(ms)} ms`
  if (outcome.complaint === null) console.log(`ok    ${name}  ${outcome.passed} tests, ${took}`)
  else console.log(`FAIL  ${name}  ${outcome.complaint}; ${took}\n${outcome.output}`)
}

async function main(filter: string): Promise<void> {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      for (const group of groups) killGroup(group)
      process.exit(1)
    })
  }
  const files = globSync('test/**/*.test.ts', { cwd: ROOT })
    .filter((file) => file.includes(filter))
    .sort()
    .map((file) => `${ROOT}/${file}`)
  if (files.length === 0) console.log(`no test file has ${JSON.stringify(filter)} in its path`)
  const { passed, failed } = files.length === 0 ? { passed: 0, failed: 1 } : await runAll(files)
  console.log(`${passed} passed, ${failed} failed`)
  if (failed > 0) process.exitCode = 1
}

if (import.meta.main) await main(process.argv[2] ?? '')
