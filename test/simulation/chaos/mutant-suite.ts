/**
 * Each mutant (mutants.ts) is found by its pinned seed or its test, so the simulation would
 * notice if the product lost that rule. Each mutant runs in its own process, because a rewrite
 * applies to everything that a process loads.
 */
import { type SpawnSyncReturns, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { suite, type Test } from 'uvu'
import * as assert from 'uvu/assert'
import { rounds } from '../../support/rounds.ts'
import { MUTANTS } from './mutants.ts'
import type { Outcome } from './verdict.ts'

/** The number of test files. One file with all mutants can exceed the runner's time limit. */
const PARTS = 3

/** Any change of timing changes what a seed of `--several-keys` does, so later seeds may help. */
const SPARE_SEEDS = 30

/** A mutant's test runs without the rest of its file. The control shows that it passes that way. */
const HAS_CONTROL = rounds(0, 1) > 0

const SEEDS = fileURLToPath(new URL('./seeds.ts', import.meta.url))
const MUTATED_TEST = fileURLToPath(new URL('./mutated-test.ts', import.meta.url))

/** A test that fails may leave servers behind, which keep its process running. */
const HANG_MS = 300_000

function run(...args: readonly string[]): SpawnSyncReturns<string> {
  return spawnSync(process.execPath, args, {
    encoding: 'utf8',
    env: { ...process.env, NO_COLOR: '1' },
    timeout: HANG_MS,
  })
}

/** Returns the tests of every `PARTS`th mutant. `part` counts from 1. */
export function mutantSuite(part: 1 | 2 | typeof PARTS): Test {
  const test = suite(`simulation: mutants, part ${part}`)
  for (const [name, mutant] of Object.entries(MUTANTS).filter((_, i) => i % PARTS === part - 1)) {
    if ('seed' in mutant) {
      const { consequence, seed } = mutant
      test(`seed ${seed} finds ${name}: ${consequence}`, () => {
        const last = mutant.severalKeys === undefined ? seed : seed + SPARE_SEEDS
        const { stdout, stderr, status } = run(SEEDS, String(seed), String(last), '1', '--mutant', name, '--stop')
        assert.is(status, 0, stderr)
        const outcome = JSON.parse(stdout.trim().split('\n').at(-1) as string) as Outcome
        assert.ok(outcome.failed, `${name} survives seed ${seed}: npm run simulate -- --mutant ${name} finds another`)
      })
    } else {
      test(`${mutant.file} finds ${name}: ${mutant.consequence}`, () => {
        const { stdout, stderr } = run(MUTATED_TEST, name)
        const isFound = stdout.split('\n').some((line) => line.includes('FAIL') && line.includes(mutant.test))
        assert.ok(isFound, `${name} survives "${mutant.test}" ${stderr}`)
        if (!HAS_CONTROL) return
        const control = run(MUTATED_TEST, name, '--control')
        assert.is(control.status, 0, control.stdout + control.stderr)
      })
    }
  }

  return test
}
