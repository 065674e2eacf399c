/**
 * Starts the server with its Node.js flags, for `npm start` and `jackdaw start`.
 *
 * V8 reads the flags only when a process starts. So the process replaces itself by one that runs
 * `main.ts`, and keeps its ID, its environment and its standard streams.
 */
import { fileURLToPath } from 'node:url'
import { NODE_FLAGS } from './node-flags.ts'

/** In the image and the package, this code is in a bundle beside that of the server. */
export const MAIN = fileURLToPath(new URL(import.meta.url.endsWith('.ts') ? '../main.ts' : 'main.js', import.meta.url))

/** Turns this process into a server. Flags on Node's command line override `NODE_FLAGS`. */
export function launch(serverArguments: readonly string[]): void {
  const { execPath, execArgv, env } = process
  process.execve?.(execPath, [execPath, ...NODE_FLAGS, ...execArgv, MAIN, ...serverArguments], env)
}
