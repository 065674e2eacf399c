/** Reads from the headers of old data directories how their members were started. */
import { closeSync, openSync, readdirSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { UsageError } from '../../src/cli/exit-code.ts'
import { ByteReader, MalformedError } from '../../src/lib/bytes.ts'
import { fileNumberOf } from '../../src/persistence/file-names.ts'
import { hasMagic, type Owner } from '../../src/persistence/records.ts'

export interface OldDirectory extends Required<Owner> {
  readonly format: number
  readonly path: string
  /** The names of the files with data, without the lock. */
  readonly files: readonly string[]
}

const MAGIC_BYTES = 7
const MAX_HEADER_BYTES = 1024
const FIRST_FORMAT_WITH_UNSHARDED_DATABASES = 4

/** Throws `UsageError` unless the directories belong to different members of one cluster. */
export function readDirectories(paths: readonly string[]): { format: number; directories: OldDirectory[] } {
  const directories = paths.map(readDirectory)
  const { format, clusterId, path } = directories[0] as OldDirectory
  for (const each of directories) {
    if (each.format !== format || each.clusterId !== clusterId)
      throw new UsageError(`${path} and ${each.path} belong to different clusters or releases`)
    if (directories.some((other) => other !== each && other.name === each.name))
      throw new UsageError(`two directories belong to the member ${each.name}`)
  }
  return { format, directories }
}

function readDirectory(path: string): OldDirectory {
  const files = readdirSync(path).filter((name) => fileNumberOf(name) >= 0)
  for (const name of files) {
    const header = readHeader(join(path, name))
    if (header !== null) return { ...header, path, files }
  }
  throw new UsageError(`${path} is not a data directory: it has no log or snapshot of Jackdaw`)
}

/** Returns `null` for a file without an intact header, as a power cut can leave it. */
function readHeader(path: string): Omit<OldDirectory, 'path' | 'files'> | null {
  const start = Buffer.alloc(MAX_HEADER_BYTES)
  const fd = openSync(path, 'r')
  const length = readSync(fd, start)
  closeSync(fd)
  if (!hasMagic(start)) return null
  try {
    const reader = new ByteReader(start, MAGIC_BYTES, length)
    const [format, clusterId, name] = [reader.u8(), reader.text(), reader.text()]
    const unshardedDatabases = format < FIRST_FORMAT_WITH_UNSHARDED_DATABASES ? 0 : reader.u16()
    return { format, clusterId, name, unshardedDatabases }
  } catch (error) {
    if (error instanceof MalformedError) return null
    throw error
  }
}
