/**
 * The machine of a benchmark: its cores, the installed programs, and a description for the report.
 */
import { spawnSync } from 'node:child_process'
import { accessSync, constants, readFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { join } from 'node:path'

export const HOST = '127.0.0.1'
export const SERVER_CORE = 0
const LOAD_CORE = 1
export const BOTH_CORES: string = `${SERVER_CORE},${LOAD_CORE}`

interface ProgramRow {
  /** Debian package. */
  readonly package: string
  readonly versionFlag: string
  /** The version in the output. */
  readonly version: RegExp
}

export type Program =
  | 'redis-benchmark'
  | 'valkey-server'
  | 'memcached'
  | 'nginx'
  | 'wrk'
  | 'go'
  | 'java'
  | 'javac'
  | 'mvn'

const PROGRAMS: Readonly<Record<Program, ProgramRow>> = {
  'redis-benchmark': { package: 'redis-tools', versionFlag: '--version', version: /redis-benchmark (\S+)/ },
  'valkey-server': { package: 'valkey-server', versionFlag: '--version', version: /v=(\S+)/ },
  memcached: { package: 'memcached', versionFlag: '--version', version: /memcached (\S+)/ },
  nginx: { package: 'nginx-light', versionFlag: '-v', version: /nginx\/(\S+)/ },
  wrk: { package: 'wrk', versionFlag: '-v', version: /wrk (?:debian\/)?(\S+)/ },
  go: { package: 'golang-go', versionFlag: 'version', version: /go version go(\S+)/ },
  java: { package: 'default-jdk-headless', versionFlag: '-version', version: /version "(\S+)"/ },
  javac: { package: 'default-jdk-headless', versionFlag: '-version', version: /javac (\S+)/ },
  mvn: { package: 'maven', versionFlag: '--version', version: /Apache Maven ([\d.]+)/ },
}

/** Debian installs servers here. The PATH of normal users may not contain these folders. */
const SYSTEM_FOLDERS = ['/usr/local/sbin', '/usr/sbin', '/sbin']

/** Returns the path of a program, or `null` if it is not installed. */
function findProgram(name: string): string | null {
  for (const folder of [...(process.env['PATH'] ?? '').split(':'), ...SYSTEM_FOLDERS]) {
    const path = join(folder, name)
    try {
      accessSync(path, constants.X_OK)
      return path
    } catch {
      // Try the next folder.
    }
  }
  return null
}

/** Throws if the program is not installed. */
export function programPath(name: Program): string {
  const path = findProgram(name)
  if (path === null) throw new Error(missingMessage(name))
  return path
}

export function isInstalled(name: Program): boolean {
  return findProgram(name) !== null
}

export function missingMessage(name: Program): string {
  return `${name} is not installed (Debian package ${PROGRAMS[name].package})`
}

/** Returns names and versions of the installed programs. */
export function describePrograms(programs: readonly Program[]): string {
  const known = programs.filter(isInstalled)
  return known.map((name) => `${name} ${versionOf(name)}`).join(', ')
}

function versionOf(name: Program): string {
  const { versionFlag, version } = PROGRAMS[name]
  // Some programs print the version to stderr, and wrk exits with an error code.
  const { stdout, stderr } = spawnSync(programPath(name), [versionFlag], { encoding: 'utf8', timeout: 10_000 })
  return version.exec(`${stdout}${stderr}`)?.[1] ?? 'of unknown version'
}

export function describeMachine(): string {
  const model = cpus()[0]?.model.trim() ?? 'unknown CPU'
  return `${model}, ${cpus().length} cores, Node.js ${process.versions.node}`
}

/** The time for which the host has kept this virtual machine waiting, in ms of all cores. */
export function stolenMs(): number {
  return 10 * Number(readFileSync('/proc/stat', 'utf8').split(/\s+/)[8])
}

/** Returns why benchmarks cannot run on this machine, or `null`. */
export function whyUnsuitable(): string | null {
  if (process.platform !== 'linux') return 'the benchmarks need Linux'
  if (findProgram('taskset') === null) return 'taskset is not installed (Debian package util-linux)'
  if (availableParallelism() < 2) return 'server and load need one core each'
  return null
}

/** Moves this process, all its threads and its future children. */
export function moveToLoadCore(): void {
  moveToCores(process.pid, String(LOAD_CORE))
}

/** `cores` is a list for `taskset`. */
export function moveToCores(pid: number, cores: string): void {
  const args = ['--all-tasks', '--cpu-list', '--pid', cores, String(pid)]
  const { status, stderr } = spawnSync('taskset', args, { encoding: 'utf8' })
  if (status !== 0) throw new Error(`cannot move to core ${cores}: ${stderr.trim()}`)
}
