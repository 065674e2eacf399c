/**
 * `npm start` and the members of `npm run cluster`: the server with Node's compile cache. This file
 * is JavaScript, so that a start with a full cache does not load Node's TypeScript parser.
 */
import './require-node.js'
// A named import that an old Node.js lacks would fail before that check.
import module from 'node:module'

// The variable passes the folder on to the process of the server.
process.env.NODE_COMPILE_CACHE ??= `${import.meta.dirname}/../node_modules/.cache/node`
module.enableCompileCache()
const { launch } = await import('../src/launcher/launch.ts')
await launch(process.argv.slice(2))
