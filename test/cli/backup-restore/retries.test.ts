import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ServerError } from '../../../packages/client/src/index.ts'
import { withRetries } from '../../../src/cli/backup-restore/retries.ts'

const test = suite('cli: retries')

test('a step outlasts a failing volume and a lagging replica', async () => {
  const replies = ['MISCONF The volume of the primary is full or failing', 'BACKLOGFULL The value does not fit']
  await withRetries(async () => {
    const reply = replies.shift()
    if (reply !== undefined) throw new ServerError(reply)
  })
  assert.equal(replies, [])
})

test.run()
