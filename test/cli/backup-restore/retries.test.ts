import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ServerError } from '../../../packages/client/src/index.ts'
import { withRetries } from '../../../src/cli/backup-restore/retries.ts'

const test = suite('cli: retries')

test('a step outlasts the transfer from a primary with a failing volume', async () => {
  let attempts = 0
  await withRetries(async () => {
    if (++attempts === 1) throw new ServerError('MISCONF The volume of the primary is full or failing')
  })
  assert.is(attempts, 2)
})

test.run()
