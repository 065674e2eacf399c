/**
 * The clients of Upstash through the ingress during a rolling update. Their tests from
 * `test:libraries` run again and again, without retries, until all pods are replaced.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type Command,
  UPSTASH_FOR_NODE,
  UPSTASH_FOR_PYTHON,
  upstashVariables,
} from '../../libraries/upstash/programs.ts'
import { run } from '../command.ts'
import type { Context, Scenario } from '../scenario.ts'

const PROGRAMS = { 'Node.js': UPSTASH_FOR_NODE, Python: UPSTASH_FOR_PYTHON }
const COMMAND_TIMEOUT_MS = 120_000
const ROLL_SECONDS = 300
/**
 * Shortens the clients' long value to 2 KB. Traefik occasionally truncates a large response to a
 * POST, whichever server sends it: https://github.com/traefik/traefik/issues/11767.
 */
const LONG_VALUE_LENGTH = '1000'

export const rolledUnderUpstashClients: Scenario = {
  name: 'the clients of Upstash pass their tests through the ingress during a rolling update',
  timeoutMs: 600_000,
  leftOut: () => (spawnSync('python3', ['--version']).error === undefined ? null : 'python3 is not installed'),
  async run(context) {
    const folder = mkdtempSync(join(tmpdir(), 'jackdaw-upstash-'))
    try {
      cpSync(new URL('../../libraries/upstash', import.meta.url), join(folder, 'upstash'), { recursive: true })
      await testDuringRoll(context, folder)
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  },
}

async function testDuringRoll({ kube, settings, signal, note }: Context, cwd: string): Promise<void> {
  const variables = { ...upstashVariables(settings.ingressUrl), LONG_VALUE_LENGTH }
  const execute = ([program, ...args]: Command): Promise<string> =>
    run(program, args, { cwd, variables, signal, timeoutMs: COMMAND_TIMEOUT_MS })
  for (const { install, tests } of Object.values(PROGRAMS)) {
    for (const command of [...install, tests]) await execute(command)
  }
  let isRolling = true
  const roll = kube.roll(ROLL_SECONDS).finally(() => {
    isRolling = false
  })
  const loops = Object.entries(PROGRAMS).map(async ([name, { tests }]) => {
    let runs = 0
    for (; isRolling; runs++) await execute(tests)
    note(`runs of the Upstash tests for ${name} during the rolling update`, runs)
  })
  // The update must end even after a failed test, because later scenarios use the same pods.
  for (const result of await Promise.allSettled([roll, ...loops])) if (result.status === 'rejected') throw result.reason
}
