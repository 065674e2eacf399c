/** Limits a process as a container does, with control groups of version 1. Needs root. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

const PREFIX = 'jackdaw-bench-'

/**
 * Moves a process into a new group with these settings. Returns the folder of the group, or `null`
 * if this machine does not allow it.
 */
export function joinGroup(controller: 'cpu' | 'memory', pid: number, settings: Record<string, number>): string | null {
  const root = `/sys/fs/cgroup/${controller}`
  const group = `${root}/${PREFIX}${pid}`
  try {
    removeStaleGroups(root)
    mkdirSync(group)
    for (const [file, value] of Object.entries(settings)) writeFileSync(`${group}/${file}`, String(value))
    writeFileSync(`${group}/cgroup.procs`, String(pid))
    return group
  } catch {
    removeGroup(group)
    return null
  }
}

/** Moves all processes out of a group and deletes it. */
export function removeGroup(group: string): void {
  if (!existsSync(group)) return
  try {
    for (const pid of readFileSync(`${group}/cgroup.procs`, 'utf8').split('\n').filter(Boolean))
      writeFileSync(`${dirname(group)}/cgroup.procs`, pid)
    rmdirSync(group)
  } catch {
    // The group still has a process that is ending. The next run deletes it.
  }
}

/** Deletes empty groups of earlier runs that were killed. */
function removeStaleGroups(root: string): void {
  for (const name of readdirSync(root)) {
    const group = `${root}/${name}`
    if (name.startsWith(PREFIX) && readFileSync(`${group}/cgroup.procs`, 'utf8') === '') removeGroup(group)
  }
}
