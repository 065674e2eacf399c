/**
 * Runs fortio: 50 connections, 500 calls per second. Its exit code does not depend on failed calls,
 * so its JSON report is evaluated.
 *
 * fortio loads a single URL. For a target with several URLs or bodies, several instances run with a
 * share of the connections and calls. Their histograms are added, and percentiles are computed from
 * the sum in the same way as in fortio.
 */
import { runWords } from './command.ts'
import type { Settings } from './settings.ts'

/** For a rolling update. */
const CONNECTIONS = 50
const CALLS_PER_SECOND = 500
/** For events of unknown duration, fortio runs repeatedly for this time. */
const ROUND_SECONDS = 15
/**
 * If fortio made fewer calls than this share, the load was not real. Each connection makes a call
 * every 100 ms and skips calls that are late (`-nocatchup`). On a busy machine with two cores, a
 * tenth of the calls is late. The report shows how long responses took.
 */
const LEAST_SHARE = 0.5

export interface LoadResult {
  readonly name: string
  readonly seconds: number
  /** Number of requested calls. */
  readonly wanted: number
  readonly calls: number
  readonly failures: number
  readonly codes: Readonly<Record<string, number>>
  readonly avgMs: number
  readonly p50Ms: number
  readonly p90Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
}

interface Bucket {
  readonly Start: number
  readonly End: number
  readonly Count: number
}

interface FortioReport {
  readonly DurationHistogram: {
    readonly Count: number
    readonly Sum: number
    readonly Max: number
    readonly Data: readonly Bucket[] | null
  }
  readonly ErrorsDurationHistogram: { readonly Count: number }
  readonly RetCodes: Readonly<Record<string, number>>
}

interface Part {
  readonly path: string
  /** JSON body for a POST. Without it, the path is read. */
  readonly body?: string
}

export interface Target {
  /** Name in the report. */
  readonly name: string
  readonly parts: readonly Part[]
  /** The `Host` header. Default: the host of the URL. */
  readonly host?: string
  /** `USER:PASSWORD`. Default: no login. */
  readonly login?: string | undefined
  /** For all URLs together. Default: the rate for a rolling update. */
  readonly callsPerSecond?: number
}

/** Loads the target for `seconds`. Rejects only if fortio could not run. */
export async function load(
  settings: Settings,
  target: Target,
  seconds: number,
  signal: AbortSignal,
): Promise<LoadResult> {
  return summed(target, seconds, await loadParts(settings, target, seconds, signal))
}

/** Loads the target in rounds until `over` returns true after one of them. */
export async function loadUntil(
  settings: Settings,
  target: Target,
  over: () => boolean,
  signal: AbortSignal,
): Promise<LoadResult> {
  const reports: FortioReport[] = []
  let seconds = 0
  do {
    reports.push(...(await loadParts(settings, target, ROUND_SECONDS, signal)))
    seconds += ROUND_SECONDS
  } while (!over() && !signal.aborted)
  return summed(target, seconds, reports)
}

/**
 * Posts `body` to each URL through `connections` connections, as fast as they are answered. Returns
 * the number of calls by status, which is -1 for a broken connection or a timeout.
 */
export async function flood(
  settings: Settings,
  urls: readonly string[],
  body: string,
  connections: number,
  seconds: number,
  signal: AbortSignal,
): Promise<LoadResult['codes']> {
  const args = ['load', '-quiet', '-c', `${connections}`, '-qps', '0', '-t', `${seconds}s`, '-timeout', `${seconds}s`]
  args.push('-allow-initial-errors', '-json', '-', '-content-type', 'application/json', '-payload', body)
  // The first call of each connection precedes the duration, and the last one can outlast it.
  const options = { timeoutMs: (3 * seconds + 30) * 1000, signal }
  const outputs = await Promise.all(
    urls.map((url) => runWords(`${settings.loadPrefix} fortio`, [...args, url], options)),
  )
  return codesOf(outputs.map((output) => JSON.parse(output) as FortioReport))
}

/** Throws unless every response was 200 and the number of calls is sufficient. */
export function requirePerfect(result: LoadResult): void {
  const { name, seconds, wanted, calls, failures, codes } = result
  const least = wanted * LEAST_SHARE
  if (failures > 0 || Object.keys(codes).join() !== '200') {
    throw new Error(`${failures} of ${calls} calls of ${name} failed: ${JSON.stringify(codes)}`)
  }
  if (calls < least) throw new Error(`${calls} calls of ${name} in ${seconds} s, but at least ${least} were expected`)
}

function loadParts(
  settings: Settings,
  target: Target,
  seconds: number,
  signal: AbortSignal,
): Promise<readonly FortioReport[]> {
  const { name, parts, host, login, callsPerSecond = CALLS_PER_SECOND } = target
  const share = (whole: number) => `${Math.ceil(whole / parts.length)}`
  return Promise.all(
    parts.map(async ({ path, body }) => {
      const args = [
        'load',
        '-quiet',
        '-c',
        share(CONNECTIONS),
        '-qps',
        share(callsPerSecond),
        '-t',
        `${seconds}s`,
        '-nocatchup',
        '-uniform',
      ]
      args.push('-timeout', '3s', '-labels', name, '-json', '-')
      if (host !== undefined) args.push('-H', `Host: ${host}`)
      if (login !== undefined) args.push('-user', login)
      if (body !== undefined) args.push('-content-type', 'application/json', '-payload', body)
      args.push(new URL(path, settings.loadUrl).href)
      return JSON.parse(
        await runWords(`${settings.loadPrefix} fortio`, args, { timeoutMs: (seconds + 30) * 1000, signal }),
      ) as FortioReport
    }),
  )
}

function summed(
  { name, callsPerSecond = CALLS_PER_SECOND }: Target,
  seconds: number,
  reports: readonly FortioReport[],
): LoadResult {
  const sum = (of: (report: FortioReport) => number) => reports.reduce((total, report) => total + of(report), 0)
  const codes = codesOf(reports)
  const buckets = reports.flatMap(({ DurationHistogram: { Data } }) => Data ?? [])
  const calls = sum(({ DurationHistogram: { Count } }) => Count)
  return {
    name,
    seconds,
    wanted: callsPerSecond * seconds,
    calls,
    failures: Math.max(
      sum(({ ErrorsDurationHistogram: { Count } }) => Count),
      calls - (codes['200'] ?? 0),
    ),
    codes,
    avgMs: milliseconds(sum(({ DurationHistogram: { Sum } }) => Sum) / calls),
    p50Ms: milliseconds(percentile(buckets, calls * 0.5)),
    p90Ms: milliseconds(percentile(buckets, calls * 0.9)),
    p99Ms: milliseconds(percentile(buckets, calls * 0.99)),
    p999Ms: milliseconds(percentile(buckets, calls * 0.999)),
    maxMs: milliseconds(Math.max(...reports.map(({ DurationHistogram: { Max } }) => Max))),
  }
}

function codesOf(reports: readonly FortioReport[]): LoadResult['codes'] {
  const codes: Record<string, number> = {}
  for (const { RetCodes } of reports)
    for (const [code, count] of Object.entries(RetCodes)) codes[code] = (codes[code] ?? 0) + count
  return codes
}

/** Returns the duration of the call with this rank, interpolated linearly within its bucket. */
function percentile(buckets: readonly Bucket[], rank: number): number {
  let before = 0
  for (const { Start, End, Count } of buckets.toSorted((a, b) => a.End - b.End)) {
    if (before + Count >= rank) return Start + ((rank - before) / Count) * (End - Start)
    before += Count
  }
  return Number.NaN
}

function milliseconds(seconds: number): number {
  return Math.round(seconds * 10_000) / 10
}
