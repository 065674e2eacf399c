/**
 * Starts the server with its Node.js flags, for `npm start` and `jackdaw start`.
 *
 * V8 reads the flags only when a process starts. So the process replaces itself by one that runs
 * `main.ts`, and keeps its ID, its environment and its standard streams. Windows has no `execve`,
 * and runs the server without the flags.
 */
import { fileURLToPath } from 'node:url'
import { NODE_FLAGS } from './node-flags.ts'

/** In the image and the package, this code is in a bundle beside that of the server. */
const MAIN_URL = new URL(import.meta.url.endsWith('.ts') ? '../main.ts' : 'main.js', import.meta.url)
export const MAIN = fileURLToPath(MAIN_URL)

/** Turns this process into a server. Flags on Node's command line override `NODE_FLAGS`. */
export async function launch(serverArguments: readonly string[]): Promise<void> {
  const { execPath, execArgv, env } = process
  const program = [MAIN, ...serverArguments]
  if (process.platform !== 'win32') process.execve?.(execPath, [execPath, ...NODE_FLAGS, ...execArgv, ...program], env)
  process.argv = [execPath, ...program]
  await import(MAIN_URL.href)
}
