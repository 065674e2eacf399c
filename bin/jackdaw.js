#!/usr/bin/env node
/**
 * The command `jackdaw`: chooses the Node.js that runs `command-line.js`. That is the program which
 * JACKDAW_NODE names, else the running one if it is supported, else Jackdaw's own.
 */
import './end-with-parent.js'
import { spawn, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import { fileURLToPath } from 'node:url'
import { runsOnSupportedNode } from './node-version.js'

const inPackage = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url))

const namedNode = process.env.JACKDAW_NODE
// The server would report the variable as an unknown option.
delete process.env.JACKDAW_NODE

if (namedNode) {
  runWith(namedNode)
} else if (runsOnSupportedNode()) {
  await import('./command-line.js')
} else if (existsSync(inPackage('src'))) {
  // The Node.js of a checkout is checked too, because it is outdated until the next `npm ci`.
  const node = inPackage('node_modules/node/bin/node')
  if (!existsSync(node)) await import('../scripts/require-node.js')
  if (spawnSync(node, [inPackage('scripts/require-node.js')], { stdio: 'inherit' }).status !== 0) process.exit(1)
  runWith(node)
} else {
  const { cachedNode } = await import('./cached-node.js')
  runWith(cachedNode())
}

function runWith(node) {
  const relays = process.argv[2] === 'dev' && process.send !== undefined
  const stdio = relays ? ['inherit', 'inherit', 'inherit', 'ipc'] : 'inherit'
  const child = spawn(node, [inPackage('bin/command-line.js'), ...process.argv.slice(2)], { stdio })
  if (relays) {
    // These are the messages of `startCluster`. Sending fails only if the other process has ended.
    process.on('message', (message) => child.send(message, () => {}))
    child.on('message', (message) => process.send(message, () => {}))
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGHUP', 'SIGUSR2'])
    process.on(signal, () => child.kill(signal))
  child.on('exit', (code, signal) => process.exit(code ?? 128 + (constants.signals[signal] ?? 0)))
  child.on('error', ({ code }) => {
    console.error(`jackdaw: cannot run ${node}${namedNode ? ', which JACKDAW_NODE names' : ''}: ${code}`)
    process.exit(1)
  })
}
