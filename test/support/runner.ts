/**
 * Runs test files, each in its own process and one on each processor.
 *
 *     node test/support/runner.ts [--tier quick|ci|all|added] [FILTER...]
 *
 * `tiers.ts` selects the files. The last line is `N passed, N failed, N skipped`. A file that fails
 * outside its tests counts as one failure. A test is skipped if the machine lacks a program that it
 * needs (`skip.ts`). In the tier `ci`, that fails the run.
 *
 * uvu alone reports success if a file forgets `.run()`, if a `before` hook throws, if `.only` is
 * left in, if a test rejects with `undefined`, or if no file matches. It also never ends while a
 * handle is open. So a file passes only if it calls `.run()` for each suite, prints exactly one
 * summary in which all tests passed, and exits with 0 by itself. Afterwards its whole process group
 * is killed.
 */
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { TIERS, testFiles } from './tiers.ts'

export interface Outcome {
  readonly passed: number
  readonly failed: number
  /** One line for each skipped test. */
  readonly skips: readonly string[]
  /** Why the run as a whole failed, or `null`. */
  readonly complaint: string | null
  readonly output: string
}

export interface Deadlines {
  readonly fileMs: number
  /** Time from the summary to the exit. */
  readonly exitMs: number
}

interface Result extends Outcome {
  readonly file: string
  readonly seconds: number
}

interface Summary {
  readonly total: number
  readonly passed: number
  readonly skipped: number
}

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const SLOWEST_SHOWN = 5
/** The deadlines end a file that hangs. They must be long enough for a slow machine. */
const DEADLINES: Deadlines = { fileMs: 900_000, exitMs: 5_000 }
/**
 * Tests start hundreds of processes. With the cache, a server loads in less than half the time. V8
 * measures no exact coverage of cached code.
 */
const COMPILE_CACHE = 'NODE_V8_COVERAGE' in process.env ? {} : { NODE_COMPILE_CACHE: `${ROOT}node_modules/.cache/node` }
const SUMMARY = /^ {2}Total: +(\d+)\n {2}Passed: +(\d+)\n {2}Skipped: +(\d+)\n/gm

/** Running process groups, which end with this process. */
const groups = new Set<number>()

/** Runs one test file. Never rejects. */
export async function runFile(path: string, deadlines: Deadlines): Promise<Outcome> {
  const source = readFileSync(path, 'utf8')
  const missingRun = complaintAboutSource(source)
  if (missingRun !== null) return { passed: 0, failed: 1, skips: [], complaint: missingRun, output: '' }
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
  const skips = output.match(/^SKIP {2}.*/gm) ?? []
  if (summary === undefined)
    return { passed: 0, failed: 1, skips, complaint: `no summary: ${ending ?? 'nothing ran'}`, output }
  const { total, passed, skipped } = summary
  const complaints: string[] = []
  if (summaries.length > 1) complaints.push(`${summaries.length} summaries: the suites did not run as one`)
  if (total + skips.length === 0) complaints.push('no test ran')
  if (passed !== total) complaints.push(`${total - passed} of ${total} did not pass`)
  if (skipped !== 0) complaints.push(`${skipped} skipped, by .skip or by an .only elsewhere`)
  if (ending !== null) complaints.push(ending)
  if (complaints.length === 0) return { passed, failed: 0, skips, complaint: null, output }
  return { passed, failed: Math.max(1, total - passed), skips, complaint: complaints.join('; '), output }
}

function runProcess(args: readonly string[], deadlines: Deadlines): Promise<{ output: string; ending: string | null }> {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, args, {
      cwd: ROOT,
      env: { ...process.env, NO_COLOR: '1', FORCE_COLOR: '0', NODE_OPTIONS: '', ...COMPILE_CACHE },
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

async function runAll(files: readonly string[]): Promise<Result[]> {
  const results: Result[] = []
  const queue = [...files]
  const worker = async () => {
    for (let file = queue.shift(); file !== undefined; file = queue.shift()) {
      const startedMs = performance.now()
      const outcome = await runFile(`${ROOT}${file}`, DEADLINES)
      const result = { ...outcome, file, seconds: (performance.now() - startedMs) / 1000 }
      report(result)
      results.push(result)
    }
  }
  await Promise.all(Array.from({ length: availableParallelism() }, worker))
  return results
}

function report({ file, passed, skips, complaint, output, seconds }: Result): void {
  const took = `${seconds.toFixed(1)} s`
  if (complaint !== null) console.log(`FAIL  ${file}  ${complaint}; ${took}\n${output}`)
  else console.log([`ok    ${file}  ${passed} tests, ${took}`, ...skips].join('\n'))
}

async function main(): Promise<void> {
  const { values, positionals: filters } = parseArgs({
    allowPositionals: true,
    options: { tier: { type: 'string', default: 'quick' } },
  })
  const tier = TIERS.find((name) => name === values.tier)
  if (tier === undefined) throw new Error(`--tier is one of ${TIERS.join(', ')}`)
  if (tier === 'all' || tier === 'added') process.env['TEST_ROUNDS'] = 'full'
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      for (const group of groups) killGroup(group)
      process.exit(1)
    })
  }

  const files = testFiles(ROOT, tier, filters)
  if (files.length === 0) console.log(`no test file has ${filters.join(' or ')} in its path`)
  const results = await runAll(files)
  const slowest = results.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_SHOWN)
  if (results.length > SLOWEST_SHOWN) {
    console.log(`\nslowest: ${slowest.map(({ file, seconds }) => `${file} ${Math.round(seconds)} s`).join(', ')}`)
  }
  const sum = (count: (result: Result) => number): number => results.reduce((n, result) => n + count(result), 0)
  const failed = files.length === 0 ? 1 : sum(({ failed }) => failed)
  const skipped = sum(({ skips }) => skips.length)
  console.log(`${sum(({ passed }) => passed)} passed, ${failed} failed, ${skipped} skipped`)
  if (failed > 0 || (tier === 'ci' && skipped > 0)) process.exitCode = 1
}

if (import.meta.main) await main()
