import { closeSync, openSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LogOutput } from '../../src/observability/log-output.ts'
import { FullPipe } from '../support/full-pipe.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = suite('log output')

test('lines that do not fit into memory are counted, and reported after the others were written', async () => {
  const pipe = new FullPipe()
  const reports: number[] = []
  const output = new LogOutput(pipe.fd, (lostLines) => reports.push(lostLines))
  const lines = Array.from({ length: 30_000 }, (_, i) => `${i}: ${'x'.repeat(100)}\n`)
  for (const line of lines) output.write(line)
  const lost = output.lostLinesTotal
  assert.ok(lost > 0 && lost < lines.length)
  assert.equal(reports, [])
  let written = ''
  await until(() => {
    written += pipe.read()
    return reports.length > 0
  }, 'the lines to be written')
  written += pipe.read()
  assert.equal(reports, [lost])
  assert.is(written.trimStart(), lines.slice(0, lines.length - lost).join(''))
  pipe.close()
})

skipIf(NOT_LINUX, test)('a full disk does not delay the exit of a process', () => {
  const full = openSync('/dev/full', 'w')
  const output = new LogOutput(full, () => {})
  output.write('a line\n')
  output.write('another\n')
  const { wait } = Atomics
  let waits = 0
  Atomics.wait = () => {
    waits++
    return 'timed-out'
  }
  try {
    output.flush()
  } finally {
    Atomics.wait = wait
    closeSync(full)
  }
  assert.is(waits, 0)
})

test.run()
