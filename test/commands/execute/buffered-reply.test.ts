/** Buffered reply: it is collected separately and moved as a whole, and its buffer is reused. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BufferedReply } from '../../../src/commands/execute/buffered-reply.ts'
import { type ReplySink, ReplyWriter } from '../../../src/commands/reply-writer.ts'

const test = suite('collector')

function target(): { readonly writer: ReplyWriter; readonly text: () => string } {
  const chunks: Buffer[] = []
  const sink: ReplySink = {
    take: (buffer, end) => {
      chunks.push(Buffer.from(buffer.subarray(0, end)))
      return true
    },
  }
  const writer = new ReplyWriter(sink, 1024)
  const text = (): string => {
    writer.flush()
    return Buffer.concat(chunks).toString()
  }
  return { writer, text }
}

test('a reused buffer has nothing of its previous reply, long or short', () => {
  const collector = new BufferedReply()
  const { writer, text } = target()
  let expected = ''
  for (const length of [3, 5000, 0, 511, 512, 513, 20]) {
    const value = 'v'.repeat(length)
    collector.open(2).reply.bulk(Buffer.from(value))
    assert.ok(collector.bytes >= length)
    collector.moveTo(writer)
    assert.is(collector.bytes, 0)
    expected += `$${length}\r\n${value}\r\n`
  }
  assert.is(text(), expected)
})

test.run()
