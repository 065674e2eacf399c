/**
 * Finds files that are installed with the code. During development, they are in the root of the
 * project, two folders above `src/lib/`. In the image, they are next to the bundle. Use this module
 * only while the process starts, because it reads the disk synchronously.
 */
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const FOLDERS = ['./', '../../']

/**
 * Returns the absolute path of an installed file, such as `cache.proto`. Looks in the folder of
 * `base` (by default the running file), and then two folders above it. Throws if the file is in
 * neither place.
 */
export function assetPath(name: string, base: string = import.meta.url): string {
  for (const folder of FOLDERS) {
    const path = fileURLToPath(new URL(folder + name, base))
    if (existsSync(path)) return path
  }
  throw new Error(
    `${name} is missing next to ${fileURLToPath(base)} and two folders above: the installation is incomplete`,
  )
}
