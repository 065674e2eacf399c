/**
 * Runs the command line on the Node.js that `jackdaw.js` has chosen. A checkout runs the TypeScript
 * sources. The npm package has only the bundle, because Node.js refuses to run TypeScript below
 * `node_modules`.
 */
import './end-with-parent.js'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const isCheckout = existsSync(new URL('../src', import.meta.url))

// The members of a checkout then start without parsing TypeScript again.
if (isCheckout && process.argv[2] === 'dev')
  process.env.NODE_COMPILE_CACHE ??= fileURLToPath(new URL('../node_modules/.cache/node', import.meta.url))
await import(isCheckout ? '../src/cli/main.ts' : '../dist/jackdaw-cli.js')
