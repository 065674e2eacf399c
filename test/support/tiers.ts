/**
 * Which test files run in which tier.
 *
 * - `quick` (`npm test`): unit tests, and the files of `ALSO_QUICK`. It needs only Node.js.
 * - `all` (`npm run test:all`): every file, with the full number of seeds (`rounds.ts`).
 * - `added`: what `all` adds to `quick`, for a run that has done `quick` already.
 *
 * Scenarios for Kubernetes and other programs with the name `run.ts` have their own commands.
 */
import { globSync, readFileSync } from 'node:fs'

export type Tier = 'quick' | 'all' | 'added'

/** Files in these folders take seconds to minutes. They start first, in this order. */
const SLOW = [
  'test/simulation/mutants',
  'test/simulation/chaos',
  'test/namespaces/',
  'test/integration/',
  'test/simulation/',
]

/** The slow files that belong to `quick` all the same, so that it covers every part. */
const ALSO_QUICK = ['test/integration/processes.test.ts']

/**
 * Returns paths below `root`, the slowest first. If there are filters, the result has the files of
 * all tiers whose path contains one of them.
 */
export function testFiles(root: string, tier: Tier, filters: readonly string[]): string[] {
  const rank = (file: string): number => [...SLOW, ''].findIndex((prefix) => file.startsWith(prefix))
  const isQuick = (file: string): boolean => rank(file) === SLOW.length || ALSO_QUICK.includes(file)
  const hasRounds = (file: string): boolean => readFileSync(`${root}${file}`, 'utf8').includes('/support/rounds.ts')
  const isChosen = (file: string): boolean => {
    if (filters.length > 0) return filters.some((filter) => file.includes(filter))
    return tier === 'all' || (tier === 'quick' ? isQuick(file) : !isQuick(file) || hasRounds(file))
  }
  return globSync('test/**/*.test.ts', { cwd: root })
    .filter(isChosen)
    .sort((a, b) => rank(a) - rank(b) || a.localeCompare(b))
}
