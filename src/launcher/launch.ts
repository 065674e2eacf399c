/**
 * Starts the server with its Node.js flags, for `npm start`, `npm run cluster` and `jackdaw start`.
 *
 * V8 reads the flags only when a process starts. So the process replaces itself by one that runs
 * `main.ts`, and keeps its ID, its environment and its standard streams. Windows has no `execve`,
 * and runs the server without the flags.
 */
import { fileURLToPath } from 'node:url'
import { NODE_FLAGS } from './node-flags.ts'

/** In the image, this code is in the bundle of the command line, beside that of the server. */
const MAIN = new URL(import.meta.url.endsWith('.ts') ? '../main.ts' : 'main.js', import.meta.url)

/** Turns this process into a server. Flags on Node's command line override `NODE_FLAGS`. */
export async function launch(serverArguments: readonly string[]): Promise<void> {
  const { execPath, execArgv, env } = process
  const program = [fileURLToPath(MAIN), ...serverArguments]
  if (process.platform !== 'win32') process.execve?.(execPath, [execPath, ...NODE_FLAGS, ...execArgv, ...program], env)
  process.argv = [execPath, ...program]
  await import(MAIN.href)
}
