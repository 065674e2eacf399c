/**
 * Container limits: reads the limits for memory and CPU from the kernel's control groups.
 *
 * Control groups are nested folders, and each limit also applies to all groups below. So the lowest
 * limit between the root of the mount and the group of this process counts. /proc/self/cgroup names
 * the group of this process. In a container, that group is usually the root of the mount. Some
 * containers are shown the name that their group has on the host. No folder with that name exists
 * in the container, and the limit is then found at the root. A systemd service is in a deeper
 * group.
 *
 * Version 2 has `memory.max` and `cpu.max`. Version 1 has `memory.limit_in_bytes`,
 * `cpu.cfs_quota_us` and `cpu.cfs_period_us` in separate trees. "Unlimited" is `max`, -1, or the
 * largest multiple of a page below 2^63.
 */
const MOUNT = '/sys/fs/cgroup'
const GROUPS = '/proc/self/cgroup'
const LIMITS = '/proc/self/limits'

/**
 * Version 1 of control groups reports "unlimited" as a huge number, so a limit of this size or more
 * counts as none.
 */
const UNLIMITED_BYTES = 2 ** 60

/** Returns the content of the file at `path`, or `null` if it cannot be read. */
type ReadFile = (path: string) => string | null

/**
 * Returns the container's memory limit in bytes, or `null` if there is none or it cannot be read.
 */
export function readMemoryLimit(readFile: ReadFile): number | null {
  const bytes = smallest([
    ...foldersOf(readFile, null).map((folder) => wholeNumber(readFile(`${folder}/memory.max`))),
    ...foldersOf(readFile, 'memory').map((folder) => wholeNumber(readFile(`${folder}/memory.limit_in_bytes`))),
  ])
  return bytes !== null && bytes < UNLIMITED_BYTES ? bytes : null
}

/** Returns the bytes in socket buffers that count against the memory limit. 0 with cgroup v1. */
export function readSocketMemory(readFile: ReadFile): number {
  const stats = foldersOf(readFile, null).map((folder) => readFile(`${folder}/memory.stat`))
  return Number(/^sock (\d+)$/m.exec(stats.findLast((stat) => stat !== null) ?? '')?.[1] ?? 0)
}

/** Returns the limit in CPUs, such as 0.5, or `null` if there is none or it cannot be read. */
export function readCpuLimit(readFile: ReadFile): number | null {
  return smallest([
    ...foldersOf(readFile, null).map((folder) => {
      const [quota, period] = readFile(`${folder}/cpu.max`)?.trim().split(' ') ?? []
      return share(quota, period)
    }),
    ...foldersOf(readFile, 'cpu').map((folder) =>
      share(readFile(`${folder}/cpu.cfs_quota_us`), readFile(`${folder}/cpu.cfs_period_us`)),
    ),
  ])
}

/**
 * Returns the maximum number of open files and sockets, or `null` if it is unknown. Node.js has
 * already raised the soft limit to the hard limit.
 */
export function readOpenFilesLimit(readFile: ReadFile): number | null {
  return wholeNumber(/^Max open files +(\d+)/m.exec(readFile(LIMITS) ?? '')?.[1])
}

/**
 * Returns the cgroup folders from the root of the hierarchy down to the group of this process. With
 * cgroup v1, `controller` names the hierarchy, such as `memory`. With cgroup v2, it is `null`.
 */
function foldersOf(readFile: ReadFile, controller: string | null): string[] {
  const folders = [controller === null ? MOUNT : `${MOUNT}/${controller}`]
  // A line of /proc/self/cgroup is `4:cpu,cpuacct:/path` in version 1, and `0::/path` in version 2.
  const line = (readFile(GROUPS) ?? '').split('\n').find((one) => {
    const controllers = one.split(':')[1]
    return controller === null ? controllers === '' : controllers?.split(',').includes(controller)
  })
  const path = line?.split(':').slice(2).join(':') ?? ''
  for (const name of path.split('/').filter((part) => part !== '')) {
    // `..` means that the group is outside the mounted tree, so it has no folder.
    if (name === '..') break
    folders.push(`${folders.at(-1)}/${name}`)
  }
  return folders
}

function share(quota: string | null | undefined, period: string | null | undefined): number | null {
  const quotaUs = wholeNumber(quota)
  const periodUs = wholeNumber(period)
  return quotaUs === null || periodUs === null ? null : quotaUs / periodUs
}

function smallest(limits: readonly (number | null)[]): number | null {
  const known = limits.filter((limit) => limit !== null)
  return known.length === 0 ? null : Math.min(...known)
}

function wholeNumber(text: string | null | undefined): number | null {
  const trimmed = text?.trim() ?? ''
  return /^\d+$/.test(trimmed) && Number(trimmed) > 0 ? Number(trimmed) : null
}
