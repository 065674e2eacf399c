import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { JackdawClient } from '../../../packages/client/src/index.ts'
import { openExport } from '../../../src/cli/backup-restore/backup.ts'

const test = suite('cli: backup')

test('a store that version 0.3.0 exports in several pages counts as a loss', async () => {
  const reported: string[] = []
  for (const cursor of ['0', '273', '4096', '00000000010000000001']) {
    const client = { command: async () => [Buffer.from(cursor), []] } as unknown as JackdawClient
    const onLoss = (): void => void reported.push(cursor)
    await openExport(client, () => client, onLoss)
  }
  assert.equal(reported, ['273'])
})

test.run()
