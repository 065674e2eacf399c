/** Histories of clients, and the checker for them: `main.go`, which uses Porcupine. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { PATIENCE_MS } from '../support/until.ts'

const run = promisify(execFile)

export interface Operation {
  /** A key, or the hash tag of a queue. */
  readonly key: string
  /** The member that got the request. */
  readonly member: string
  /** A command of the model in `main.go`. */
  readonly command: string
  readonly argument: string
  /**
   * Empty for nil, and the elements of an array with spaces between them. `null` if the outcome is
   * unknown: the operation may take effect at any later time, or never.
   */
  reply: string | null
  readonly sentUs: number
  repliedUs: number
}

/** The time in which a member was lost: from SIGKILL to its end, or while its links were cut. */
export interface Loss {
  readonly fromUs: number
  readonly toUs: number
}

const READS: ReadonlySet<string> = new Set(['GET', 'HGET', 'LRANGE', 'inspect'])

export function nowUs(): number {
  return Math.round(performance.now() * 1000)
}

/** Whether the operation has changed nothing, and has not waited for a replica. */
export function isRead({ command, reply }: Pick<Operation, 'command' | 'reply'>): boolean {
  return READS.has(command) || reply === 'WRONGTYPE'
}

/**
 * A read does not wait for replicas, so it can see a write that a failover then undoes. Removes the
 * reads that were sent before the end of the loss and may have seen a write of their key that was
 * not acknowledged at its start. All other operations stay.
 */
export function withoutUnconfirmedReads(history: readonly Operation[], { fromUs, toUs }: Loss): Operation[] {
  const unconfirmed = history.filter(
    (write) => !isRead(write) && write.sentUs <= toUs && (write.reply === null || write.repliedUs >= fromUs),
  )
  const mayHaveSeen = (read: Operation): boolean =>
    read.sentUs <= toUs && unconfirmed.some(({ key, sentUs }) => key === read.key && sentUs <= read.repliedUs)
  return history.filter((operation) => !isRead(operation) || !mayHaveSeen(operation))
}

export class Checker {
  /** Has the program, and a page for each key that was not linearizable. */
  readonly folder: string

  constructor(folder: string) {
    this.folder = folder
  }

  async build(): Promise<void> {
    await run('go', ['build', '-buildvcs=false', '-o', `${this.folder}/check`, '.'], { cwd: import.meta.dirname })
  }

  /** The keys whose operations are not linearizable. */
  async refusedKeys(history: readonly Operation[]): Promise<string[]> {
    const checked = run(`${this.folder}/check`, [this.folder], { timeout: PATIENCE_MS })
    checked.child.stdin?.end(JSON.stringify(history.toSorted((a, b) => a.sentUs - b.sentUs)))
    return (await checked).stdout.split('\n').filter(Boolean).sort()
  }
}
