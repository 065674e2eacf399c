/**
 * `npm start` and the members of `npm run cluster`: the server with Node's compile cache. This file
 * is JavaScript, so that a start with a full cache does not load Node's TypeScript parser.
 */
import './require-node.js'
// A named import that an old Node.js lacks would fail before that check.
import module from 'node:module'

module.enableCompileCache(`${import.meta.dirname}/../node_modules/.cache/node`)
await import('../src/main.ts')
