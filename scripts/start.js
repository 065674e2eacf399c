/**
 * `npm start`: the server with Node's compile cache. This file
 * is JavaScript, so that a start with a full cache does not load Node's TypeScript parser.
 */
import './require-node.js'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
// A named import that an old Node.js lacks would fail before that check.
import module from 'node:module'
import { hostname } from 'node:os'

// Entries on disk belong to the member's name, which defaults to the host name. A laptop changes
// its host name with the network, so the default folder records the first one.
if (process.env.JACKDAW_DATA_DIR === 'data') {
  const file = 'data/member-name'
  mkdirSync('data', { recursive: true, mode: 0o700 })
  if (!existsSync(file)) writeFileSync(file, hostname())
  process.env.JACKDAW_NAME ??= readFileSync(file, 'utf8').trim()
}

// The variable passes the folder on to the process of the server.
process.env.NODE_COMPILE_CACHE ??= `${import.meta.dirname}/../node_modules/.cache/node`
module.enableCompileCache()
const { launch } = await import('../src/launcher/launch.ts')
launch(process.argv.slice(2))
