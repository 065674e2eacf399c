#!/usr/bin/env node
/**
 * The command `jackdaw`. A checkout runs the TypeScript sources. The npm package has only the
 * bundle, because Node.js refuses to run TypeScript below `node_modules`. Both need Node.js 26, so
 * an older one runs this file again with that version.
 */
import { spawn } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { constants } from 'node:os'
import { fileURLToPath } from 'node:url'

const NEEDED = 26
const PARENT_CHECK_MS = 500

const inPackage = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url))
const isCheckout = existsSync(inPackage('src'))

if (process.argv[2] === 'dev') {
  endWithParent()
  // The members of a checkout then start without parsing TypeScript again.
  if (isCheckout) process.env.NODE_COMPILE_CACHE ??= inPackage('node_modules/.cache/node')
}
if (Number.parseInt(process.versions.node, 10) >= NEEDED) {
  await import(isCheckout ? '../src/cli/main.ts' : '../dist/jackdaw-cli.js')
} else if (isCheckout) {
  const node = inPackage('node_modules/node/bin/node')
  if (!existsSync(node)) await import('../scripts/require-node.js')
  runWith(node)
} else {
  const { cachedNode } = await import('./cached-node.js')
  runWith(cachedNode())
}

/** A test runner or `npx` that is killed cannot pass a signal on, and would leave the cluster. */
function endWithParent() {
  const first = parents()
  setInterval(() => parents() === first || process.kill(process.pid, 'SIGHUP'), PARENT_CHECK_MS).unref()
}

/** npm runs a command through `sh`. On Debian, that shell stays between them, and outlives npm. */
function parents() {
  const { env, ppid } = process
  try {
    const [, aboveShell] = /\(sh\) . (\d+)/.exec(readFileSync(`/proc/${ppid}/stat`, 'utf8')) ?? []
    return `${ppid} ${env.npm_lifecycle_event && aboveShell}`
  } catch {
    return `${ppid}`
  }
}

function runWith(node) {
  const args = [inPackage('bin/jackdaw.js'), ...process.argv.slice(2)]
  const child = spawn(node, args, { stdio: 'inherit' })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGHUP', 'SIGUSR2'])
    process.on(signal, () => child.kill(signal))
  child.on('exit', (code, signal) => process.exit(code ?? 128 + (constants.signals[signal] ?? 0)))
}
