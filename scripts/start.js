/**
 * `npm start` and the members of `npm run cluster`: the server with Node's compile cache. This file
 * is JavaScript, so that a start with a full cache does not load Node's TypeScript parser.
 *
 * npm prints the command that it runs, so `npm start` has no flags for V8. The process replaces
 * itself by one with the flags. Windows has no `execve`, and runs the server without them.
 */
import './require-node.js'
// A named import that an old Node.js lacks would fail before that check.
import module from 'node:module'

module.enableCompileCache(`${import.meta.dirname}/../node_modules/.cache/node`)
if (!process.execArgv.includes('--expose-gc') && process.platform !== 'win32') {
  const { NODE_FLAGS } = await import('./node-flags.ts')
  process.execve(process.execPath, [process.execPath, ...NODE_FLAGS, ...process.execArgv, ...process.argv.slice(1)])
}
await import('../src/main.ts')
