/** Limits a process as a container does, with control groups. Needs root. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { ServerProcess } from './server-process.ts'

const PREFIX = 'jackdaw-bench-'
const IS_V2 = existsSync('/sys/fs/cgroup/cgroup.controllers')

/** Moves a server into a new group with the memory limit of a pod, and returns the group. */
export function limitMemory(server: ServerProcess, limitBytes: number): string {
  // What the process has allocated so far is not counted in its new group.
  const bytes = limitBytes - server.anonymousBytes()
  // Version 1 counts sockets only if they have a limit of their own.
  const v1 = { 'memory.limit_in_bytes': bytes, 'memory.kmem.tcp.limit_in_bytes': 2 ** 36 }
  const group = joinGroup(server.pid, IS_V2 ? { 'memory.max': bytes } : v1)
  if (group === null) throw new Error('needs root, and control groups')
  return group
}

/** Returns the memory of a group as version 2 counts it, and the part of it that is in sockets. */
export function memoryOf(group: string): { readonly bytes: number; readonly socketBytes: number } {
  const read = (file: string): string => readFileSync(`${group}/memory.${file}`, 'latin1')
  if (IS_V2) return { bytes: Number(read('current')), socketBytes: Number(/^sock (\d+)/m.exec(read('stat'))?.[1]) }
  const socketBytes = Number(read('kmem.tcp.usage_in_bytes'))
  return { bytes: Number(read('usage_in_bytes')) + socketBytes, socketBytes }
}

/** Returns the most memory that a group has had. Version 1 leaves out its sockets. */
export function peakOf(group: string): number {
  return Number(readFileSync(`${group}/memory.${IS_V2 ? 'peak' : 'max_usage_in_bytes'}`, 'latin1'))
}

/**
 * Moves a process into a new group with these settings. Returns the folder of the group, or `null`
 * if this machine does not allow it.
 */
function joinGroup(pid: number, settings: Record<string, number>): string | null {
  const root = IS_V2 ? '/sys/fs/cgroup' : '/sys/fs/cgroup/memory'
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
