import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { warnOfRedisFiles } from '../../src/server/redis-files.ts'

const test = suite('files of Redis')

test('each file of Redis in a data directory gets a sentence that names the import', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-'))
  try {
    for (const name of ['dump.rdb', 'appendonly.aof', 'appendonlydir', 'other']) writeFileSync(join(folder, name), '')
    const warnings: string[] = []
    await warnOfRedisFiles(folder, { ...SILENT, warn: (_fields, message) => void warnings.push(message) })
    assert.equal(
      warnings.map((warning) => warning.includes('jackdaw import')),
      [true, true, true],
    )
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test.run()
