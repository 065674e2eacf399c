/** Evaluates queries and the alerts of the chart with `promtool test rules`. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as assert from 'uvu/assert'

/** The alerts of a release that is named `jackdaw` and has three pods. */
export const RULES: string = readFileSync(new URL('../../charts/jackdaw/alerts.yaml', import.meta.url), 'utf8')
  .replaceAll('<selector>', 'pod=~"jackdaw-[0-9]+"')
  .replaceAll('<backup>', 'cronjob="jackdaw-backup"')
  .replaceAll('<wanted>', '3')

/**
 * Asserts the results of queries. `series` is promtool's `input_series`, and `expectations` its
 * `promql_expr_test`.
 */
export function assertQueries(
  intervalSeconds: number,
  series: readonly object[],
  expectations: readonly object[],
): void {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-rules-'))
  const interval = `${intervalSeconds}s`
  const tests = [{ interval, input_series: series, promql_expr_test: expectations }]
  writeFileSync(join(folder, 'rules.yaml'), `groups:\n- name: jackdaw\n  rules:\n${RULES.replace(/^/gm, '  ')}`)
  writeFileSync(
    join(folder, 'test.json'),
    JSON.stringify({ rule_files: ['rules.yaml'], evaluation_interval: interval, tests }),
  )
  // By default, promtool spends half of its time on garbage collection.
  const options = { cwd: folder, env: { ...process.env, GOGC: '800' } }
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', 'test.json'], options)
  rmSync(folder, { recursive: true })
  assert.is(status, 0, `${stdout}${stderr}`)
}
