/**
 * Wave: divides the jobs that begin together into groups. A group locks its keys once and has one
 * commit, so its jobs share their messages, but also their waits.
 *
 * Jobs are **related** if one must follow the other. Related jobs form a group. Groups that need
 * exactly the same primaries are then **merged**. So a silent member delays no job that could do
 * without it. If a merged group must wait for a lock, its jobs start again unmerged.
 */
import { MAX_GROUP_BYTES, MAX_GROUP_KEYS } from '../../options.ts'
import type { Job } from './job.ts'

export interface Group {
  /** Related jobs are in the order of their arrival. */
  readonly jobs: Job[]
  /** For each job: the primary of each of its `slots`. */
  readonly primaries: (readonly string[])[]
  /** The share of the limit for a group. */
  size: number
  isMerged: boolean
}

export class Wave {
  readonly #groups = new Set<Group>()
  readonly #groupOf = new Map<Job, Group>()

  /** Whether the job can be in one group with these jobs of the wave. */
  takes(job: Job, related: readonly Job[]): boolean {
    if (related.length === 0) return true
    if (job.joins === 'none' || related.some(({ joins, kind }) => joins === 'none' || kind !== job.kind)) return false
    return this.#groupsOf(related).reduce((sum, { size }) => sum + size, sizeOf(job)) <= 1
  }

  add(job: Job, related: readonly Job[], primaries: readonly string[]): void {
    const [group = { jobs: [], primaries: [], size: 0, isMerged: false }, ...others] = this.#groupsOf(related)
    for (const other of others) this.#join(group, other)
    group.jobs.push(job)
    group.primaries.push(primaries)
    group.size += sizeOf(job)
    this.#groups.add(group)
    this.#groupOf.set(job, group)
  }

  /** Merges the groups, and returns them. */
  finish(): Group[] {
    const latest = new Map<string, Group>()
    for (const group of this.#groups.size > 1 ? this.#groups : []) {
      if (group.jobs.some(({ joins }) => joins !== 'any')) continue
      const names = new Set<string>()
      for (const primaries of group.primaries) for (const name of primaries) names.add(name)
      const signature = `${group.jobs[0]?.kind} ${[...names].sort()}`
      const same = latest.get(signature)
      if (same === undefined || same.size + group.size > 1) latest.set(signature, group)
      else {
        this.#join(same, group)
        same.isMerged = true
      }
    }
    return [...this.#groups]
  }

  #groupsOf(jobs: readonly Job[]): Group[] {
    return jobs.length === 0 ? [] : [...new Set(jobs.map((job) => this.#groupOf.get(job) as Group))]
  }

  #join(group: Group, other: Group): void {
    for (const job of other.jobs) this.#groupOf.set(job, group)
    group.jobs.push(...other.jobs)
    group.primaries.push(...other.primaries)
    group.size += other.size
    this.#groups.delete(other)
  }
}

function sizeOf({ parts, keys, bytes }: Job): number {
  return parts === null ? keys.length / MAX_GROUP_KEYS : bytes / MAX_GROUP_BYTES
}
