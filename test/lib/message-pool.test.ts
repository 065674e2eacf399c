/** The message pool reuses memory only when all messages in it are free. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MESSAGE_HEADROOM } from '../../src/lib/bytes.ts'
import { MessagePool } from '../../src/lib/message-pool.ts'

const test = suite('message pool')

function filled(memory: MessagePool, length: number, byte: number): Buffer {
  return memory.allocate(length).fill(byte)
}

test('messages and their headroom do not overlap', () => {
  const memory = new MessagePool()
  const messages = Array.from({ length: 2000 }, (_, i) => filled(memory, 1 + ((i * 37) % 900), i % 251))
  for (const message of messages)
    Buffer.from(message.buffer, message.byteOffset - MESSAGE_HEADROOM, MESSAGE_HEADROOM).fill(0xee)
  for (const [i, message] of messages.entries()) {
    assert.is(message.length, 1 + ((i * 37) % 900))
    assert.ok(message.every((byte) => byte === i % 251))
  }
})

test('if each message is freed before the next one, all use the same memory', () => {
  const memory = new MessagePool()
  const first = memory.allocate(1000)
  memory.free(first)
  for (let i = 0; i < 1000; i++) {
    const message = memory.allocate(50_000)
    assert.is(message.buffer, first.buffer)
    assert.is(message.byteOffset, first.byteOffset)
    memory.free(message)
  }
})

test('a message that is not freed does not change', () => {
  const memory = new MessagePool()
  const kept = filled(memory, 100, 7)
  for (let i = 0; i < 100; i++) memory.free(filled(memory, 60_000, 1))
  assert.ok(kept.every((byte) => byte === 7))
  memory.free(kept)
})

test('a full chunk is reused when all its messages are free', () => {
  const memory = new MessagePool()
  const seen = new Set<ArrayBufferLike>()
  for (let i = 0; i < 50; i++) {
    const messages = Array.from({ length: 10 }, () => memory.allocate(60_000))
    for (const message of messages) {
      seen.add(message.buffer)
      memory.free(message)
    }
  }
  assert.ok(seen.size <= 4, `${seen.size} chunks`)
})

test('a large message has its own memory', () => {
  const memory = new MessagePool()
  const small = filled(memory, 10, 1)
  const large = filled(memory, 1_000_000, 2)
  assert.is.not(large.buffer, small.buffer)
  memory.free(large)
  assert.ok(large.byteOffset >= MESSAGE_HEADROOM)
})

test('the memory of a large message is reused after it is freed, but not after a broken link', () => {
  const memory = new MessagePool()
  const first = memory.allocate(500_000)
  assert.ok(memory.allocate(500_000).buffer !== first.buffer)
  memory.free(first)
  const second = memory.allocate(500_001)
  assert.ok(second.buffer === first.buffer)
  assert.is(second.length, 500_001)
  memory.detach()
  memory.free(second)
  assert.ok(memory.allocate(500_000).buffer !== first.buffer)
})

test('after a broken link, memory that it may refer to is not reused', () => {
  const memory = new MessagePool()
  const held = filled(memory, 100, 9)
  memory.detach()
  memory.free(held)
  for (let i = 0; i < 20; i++) memory.free(filled(memory, 60_000, 1))
  assert.ok(held.every((byte) => byte === 9))
})

test.run()
