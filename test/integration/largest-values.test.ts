import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { suite } from 'uvu'

const test = suite('largest values')

test('no command of the table ends a member with a small heap', () => {
  const walk = join(import.meta.dirname, '../../bench/largest-values.ts')
  // Several members would depose each other on a busy machine.
  const { status, stdout, stderr } = spawnSync(process.execPath, [walk, '--small', '--members=1'], { encoding: 'utf8' })
  assert.equal(status, 0, `${stdout.match(/^FAIL.*/gm)?.join('\n')}\n${stderr}`)
})

test.run()
