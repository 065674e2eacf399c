/** The memory and the checksum of a batch. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Entry } from '../../src/model/entry.ts'
import { BATCH_HEADER_BYTES, BatchWriter, batchBytes, isIntact } from '../../src/persistence/records.ts'

const test = suite('persistence: records')

test('a large batch is intact, and needs little more memory than its size', () => {
  const batch = new BatchWriter()
  for (const valueBytes of [1_000_000, 2 ** 20, 300_000, 1000]) {
    const entry = new Entry().setKey(Buffer.from('k')).setVersion(1, 0, 'm').setValue(Buffer.alloc(valueBytes, 'v'))
    while (batch.bytes < 33 * 2 ** 20) batch.entry(entry)
    const parts = batch.finish()
    const memoryBytes = parts.reduce((sum, { buffer }) => sum + buffer.byteLength, 0)
    assert.ok(memoryBytes < 1.2 * batch.bytes, `${memoryBytes} bytes for values of ${valueBytes}`)
    const bytes = Buffer.concat(parts)
    assert.is(batchBytes(bytes, 0), bytes.length - BATCH_HEADER_BYTES)
    assert.ok(isIntact(bytes, 0, batch.bytes))
    batch.reset()
  }
})

test.run()
