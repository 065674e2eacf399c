/** Real members with `--replicas=0`. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Processes, setPairs } from '../support/processes.ts'
import { assertResting, RESTING } from './resting-keys.ts'

const test = suite('integration: no replicas')

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']

test('a planned stop also transfers all entries without replicas', async () => {
  const processes = new Processes(NAMES, { replicas: 0 })
  try {
    await processes.startAll()
    await setPairs((processes.members.get('jackdaw-0') as { url: string }).url, RESTING)
    for (const name of ['jackdaw-2', 'jackdaw-1']) {
      assert.is(await processes.end(name, 'SIGTERM'), 0)
      await assertResting(processes)
    }
  } finally {
    await processes.close()
  }
})

test.run()
