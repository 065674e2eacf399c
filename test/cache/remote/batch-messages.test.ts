import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Flag, OperationBatch } from '../../../src/cache/operation.ts'
import { readCommandBatch } from '../../../src/cache/remote/batch-messages.ts'
import { writeOperation } from '../../../src/cache/remote/operation-messages.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { getOf } from '../../support/operations.ts'

const test = suite('batch messages')

test('a read that accepts any type takes the fast path, and one with another flag does not', () => {
  const writer = new ByteWriter()
  for (const flags of [0, Flag.AnyType, Flag.AnyType | Flag.NoValue])
    writeOperation(writer.u16(slotOf(Buffer.from('k'))), getOf('k', { flags }))
  assert.is(readCommandBatch(writer.view(), 0, 3, new OperationBatch()), 2)
})

test.run()
