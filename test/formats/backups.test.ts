/** The command line restores the committed backup of each format, with all its keys and values. */
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { jackdaw } from '../integration/cli/command-line.ts'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { checkContents, EARLY_LACKS } from './contents.ts'

const test = suite('formats: backups')

for (const [fixture, expectation] of [
  ['0.1.0-early.jsonl.gz', { lacks: EARLY_LACKS, hasTtls: true }],
  ['0.7.0.jsonl.zst', {}],
  ['checksum.jsonl.zst', {}],
  ['0.8.0.jsonl.zst', {}],
] as const) {
  test(`a restore has every key of the backup ${fixture}`, async () => {
    const member = await startLoneMember()
    try {
      const words = ['restore', join(import.meta.dirname, 'backups', fixture), '--timeout=1m']
      const { code, stderr } = await jackdaw(words, { addresses: `127.0.0.1:${member.ports.resp}` })
      assert.is(code, 0, stderr)
      await checkContents(member, expectation)
    } finally {
      await kill(member)
    }
  })
}

test.run()
