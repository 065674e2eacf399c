#!/usr/bin/env node
/**
 * The command `jackdaw`. The program is TypeScript, which a new enough Node.js runs by itself. An
 * older one starts the one that came as a dependency. `jackdaw start` needs Node.js 26.
 */
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import { fileURLToPath } from 'node:url'

const main = new URL('../src/cli/main.ts', import.meta.url)
const isNewEnough =
  process.argv[2] === 'start' ? Number.parseInt(process.versions.node, 10) >= 26 : process.features.typescript

if (isNewEnough) {
  await import(main.href)
} else {
  const node = fileURLToPath(new URL('../node_modules/node/bin/node', import.meta.url))
  if (!existsSync(node)) await import('../scripts/require-node.js')
  const child = spawn(node, [fileURLToPath(main), ...process.argv.slice(2)], { stdio: 'inherit' })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGHUP', 'SIGUSR2'])
    process.on(signal, () => child.kill(signal))
  child.on('exit', (code, signal) => process.exit(code ?? 128 + (constants.signals[signal] ?? 0)))
}
