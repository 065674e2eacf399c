/** Tests that need more than Node.js. If the machine lacks it, they are reported as skipped. */

import { spawnSync } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { delimiter, resolve } from 'node:path'
import type { Callback, Test } from 'uvu'

/** What test files use of a suite. */
export interface Suite<Context> {
  (name: string, test: Callback<Context>): void
  before(hook: Callback<Context>): void
  after(hook: Callback<Context>): void
  run(): void
}

/** Returns the path of a program on the `PATH`, or `null`. An absolute path is only checked. */
export function findProgram(name: string): string | null {
  const folders = (process.env['PATH'] ?? '').split(delimiter)
  return folders.map((folder) => resolve(folder, name)).find(isExecutable) ?? null
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

/** Returns a reason to skip if one of the programs is not installed, and otherwise `null`. */
export function missing(...programs: readonly string[]): string | null {
  const name = programs.find((program) => findProgram(program) === null)
  return name === undefined ? null : `${name} is not installed`
}

/**
 * Returns a reason to skip without OpenSSL 3. On macOS, `openssl` is LibreSSL, with other options.
 */
export function missingOpenssl(): string | null {
  const { stdout } = spawnSync('openssl', ['version'])
  return /^OpenSSL [3-9]/.test(String(stdout)) ? null : 'OpenSSL 3 is not installed'
}

/** A reason to skip tests that use `/proc` or `/dev/full`, or `null`. */
export const NOT_LINUX = process.platform === 'linux' ? null : 'needs Linux'

/** Prints the line that the runners count. */
export function reportSkip(name: string, reason: string): void {
  console.log(`SKIP  ${name}: ${reason}`)
}

/**
 * Returns the suite itself if `reason` is `null`. Otherwise, the result reports each test as
 * skipped and ignores hooks.
 */
export function skipIf<Context>(reason: string | null, suite: Test<Context>): Suite<Context> {
  if (reason === null) return suite
  const skip = (name: string): void => reportSkip(name, reason)
  return Object.assign(skip, { before() {}, after() {}, run: () => suite.run() })
}

export function whyNoIPv6(): string | null {
  const addresses = Object.values(networkInterfaces()).flat()
  return addresses.some((entry) => entry?.address === '::1') ? null : 'this machine has no IPv6'
}
