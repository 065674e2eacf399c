/**
 * Checks that the cost of `LMOVE` between two members does not depend on the length of the list.
 * One client moves jobs out of a queue and back, as a worker takes and returns them.
 */
import type { RawClient } from '../../test/support/raw-resp.ts'
import { ratioText } from '../report.ts'
import { median, spreadOf } from '../rounds.ts'
import type { Figure } from './figure.ts'
import { keysOf, lineTo, withMembers } from './members.ts'

const [FEW_JOBS, MANY_JOBS] = [100, 20_000]
const JOB = 'x'.repeat(300)
const MOVES = 1000
const ROUNDS = 5

export function measureQueue(quick: boolean): Promise<Figure[]> {
  return withMembers({ hosts: 3 }, async (members) => {
    const [short, long] = (await keysOf(members, 0, 0, 2, 'queue:')) as [string, string]
    const [taken] = (await keysOf(members, 1, 0, 1, 'taken:')) as [string]
    const line = await lineTo(members, 2)
    try {
      const jobs = Array.from({ length: FEW_JOBS }, () => JOB)
      await line.ask('RPUSH', short, ...jobs)
      for (let pushed = 0; pushed < MANY_JOBS; pushed += FEW_JOBS) await line.ask('RPUSH', long, ...jobs)
      await movesPerSecond(line, short, taken)
      const rounds: { few: number; many: number }[] = []
      while (rounds.length < (quick ? 1 : ROUNDS))
        rounds.push({ few: await movesPerSecond(line, short, taken), many: await movesPerSecond(line, long, taken) })
      const ratio = spreadOf(rounds.map(({ few, many }) => many / few))
      const rate = (size: 'few' | 'many'): string => `${median(rounds.map((round) => round[size])).toFixed(0)}/s`
      return [
        {
          what: `\`LMOVE\` between two members with ${MANY_JOBS.toLocaleString('en')} jobs waiting, compared with ${FEW_JOBS}; one client`,
          measured: `${ratioText(ratio)} x: ${rate('many')}, ${rate('few')}`,
        },
      ]
    } finally {
      line.close()
    }
  })
}

async function movesPerSecond(line: RawClient, queue: string, taken: string): Promise<number> {
  const startedMs = performance.now()
  for (let i = 0; i < MOVES; i++) {
    const reply = await line.ask('LMOVE', ...(i % 2 === 0 ? [queue, taken] : [taken, queue]), 'LEFT', 'RIGHT')
    if (!reply.includes(JOB)) throw new Error(`LMOVE returned ${reply}`)
  }
  return MOVES / ((performance.now() - startedMs) / 1000)
}
