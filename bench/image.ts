/** The server as the image runs it. From the source, a start needs much more CPU time. */
import { join } from 'node:path'
import { MALLOC_VARIABLES, NODE_FLAGS } from '../src/launcher/node-flags.ts'
import { runProgram } from './children.ts'
import { temporaryFolder } from './temporary-folder.ts'

const BUILD_MS = 60_000

let built: Promise<string> | undefined

/** Builds the bundle once, and returns the path of the server in it. */
export function bundledMain(): Promise<string> {
  built ??= build()
  return built
}

async function build(): Promise<string> {
  const folder = temporaryFolder('bundle')
  await runProgram(process.execPath, [join(import.meta.dirname, '../scripts/bundle.ts'), folder], BUILD_MS)
  return join(folder, 'dist/main.js')
}

/** Returns a command that runs the bundle with jemalloc and a filled compile cache. */
export async function imageCommand(): Promise<string[]> {
  const cache = `NODE_COMPILE_CACHE=${temporaryFolder('compile-cache')}`
  const words = [...MALLOC_VARIABLES, cache, process.execPath, ...NODE_FLAGS, await bundledMain()]
  await runProgram('env', [...words, '--version'], BUILD_MS)
  return ['env', ...words]
}
