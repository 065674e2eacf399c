/**
 * Wave: divides the jobs that begin together into groups. A group locks its keys once and has one
 * commit, so its jobs share their messages, but also their waits.
 *
 * Jobs are **related** if one must follow the other. Related jobs form a group. Groups that need
 * the same primaries are then **merged**. If a merged group must wait for a lock, its jobs start
 * again unmerged.
 *
 * Merged groups of parts may also be **mixed**: some of their jobs do not need every primary. A
 * silent primary must not hold up these jobs. So a mixed group has exactly two other primaries, of
 * which either can decide its commit, and neither has failed to answer.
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
  mixture: 'related' | 'merged' | 'mixed'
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
    const [group = { jobs: [], primaries: [], size: 0, mixture: 'related' as const }, ...others]: Group[] =
      this.#groupsOf(related)
    for (const other of others) this.#join(group, other)
    group.jobs.push(job)
    group.primaries.push(primaries)
    group.size += sizeOf(job)
    this.#groups.add(group)
    this.#groupOf.set(job, group)
  }

  /** Merges the groups, and returns them. */
  finish(self: string, isSilent: (name: string) => boolean): Group[] {
    if (this.#groups.size === 1) return [...this.#groups]
    const willing = [...this.#groups].filter(({ jobs }) => jobs.every(({ joins }) => joins === 'any'))
    const namesOf = (groups: readonly Group[]): string[] => {
      const names = new Set<string>()
      for (const group of groups) for (const primaries of group.primaries) for (const name of primaries) names.add(name)
      names.delete(self)
      return [...names].sort()
    }
    for (const ofKind of Map.groupBy(willing, ({ jobs }) => jobs[0]?.kind).values()) {
      const all = namesOf(ofKind)
      const fits = ofKind.reduce((sum, { size }) => sum + size, 0) <= 1
      const mayMix = ofKind[0]?.jobs[0]?.parts !== null && fits && all.length === 2 && !all.some(isSilent)
      const bySignature = Map.groupBy(ofKind, (group) => namesOf([group]).join())
      for (const groups of mayMix ? [ofKind] : bySignature.values()) this.#merge(groups, bySignature.size > 1 && mayMix)
    }
    return [...this.#groups]
  }

  #merge(groups: readonly Group[], isMixed: boolean): void {
    let latest = groups[0] as Group
    for (const group of groups.slice(1)) {
      if (latest.size + group.size > 1) latest = group
      else {
        this.#join(latest, group)
        latest.mixture = isMixed ? 'mixed' : 'merged'
      }
    }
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
