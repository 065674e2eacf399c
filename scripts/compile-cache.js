/**
 * Turns on Node's compile cache for `npm start` and `npm run cluster`, with `--import`. Node ignores
 * NODE_COMPILE_CACHE in an `--env-file`. This file is JavaScript, so that a start with a full cache
 * does not load Node's TypeScript parser.
 */
import { enableCompileCache } from 'node:module'

enableCompileCache(`${import.meta.dirname}/../node_modules/.cache/node`)
