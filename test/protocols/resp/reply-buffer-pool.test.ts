/** The pool of reply slabs. Replies leave at the end of the turn, or when all slabs are in use. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ReplySink, ReplyWriter } from '../../../src/commands/reply-writer.ts'
import { type BufferUser, ReplyBufferPool } from '../../../src/protocols/resp/reply-buffer-pool.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('resp: writer pool')

/** A connection, as the pool sees it. */
class Client implements BufferUser, ReplySink {
  readonly sent: string[] = []
  isWriting = false
  writer: ReplyWriter | null = null
  readonly #pool: ReplyBufferPool

  constructor(pool: ReplyBufferPool) {
    this.#pool = pool
  }

  write(text: string): void {
    this.writer ??= this.#pool.borrow(this, 2)
    this.writer.simple(text)
    this.#pool.sendLater(this)
  }

  sendReplies(): void {
    if (this.writer === null || this.isWriting) return
    this.writer.flush()
    this.#pool.giveBack(this.writer, this)
    this.writer = null
  }

  take(buffer: Buffer, end: number): boolean {
    this.sent.push(buffer.toString('latin1', 0, end))
    return true
  }
}

test('the replies of one turn leave in one write at its end', () => {
  const clock = new FakeClock()
  const client = new Client(new ReplyBufferPool(clock))
  client.write('one')
  client.write('two')
  assert.equal(client.sent, [])
  clock.advance(0)
  assert.equal(client.sent, ['+one\r\n+two\r\n'])
})

test('many clients share 64 slabs, and their replies stay intact and in order', () => {
  const clock = new FakeClock()
  const pool = new ReplyBufferPool(clock)
  const clients = Array.from({ length: 300 }, () => new Client(pool))
  const slabs = new Set<ReplyWriter | null>()
  for (const word of ['one', 'two']) {
    for (const client of clients) {
      client.write(word)
      slabs.add(client.writer)
    }
  }
  assert.is(slabs.size, 64)
  clock.advance(0)
  for (const { sent } of clients) assert.is(sent.join(''), '+one\r\n+two\r\n')
})

test('a slab is not lent to another client while its client writes to it', () => {
  const pool = new ReplyBufferPool(new FakeClock())
  const clients = Array.from({ length: 100 }, () => new Client(pool))
  for (const client of clients) {
    client.write('half')
    client.isWriting = true
  }
  assert.is(new Set(clients.map(({ writer }) => writer)).size, 100)
})

test.run()
