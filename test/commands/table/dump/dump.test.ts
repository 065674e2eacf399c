import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../../../packages/client/src/index.ts'
import { loadValue } from '../../../../src/commands/table/dump/rdb-value.ts'
import { ByteWriter } from '../../../../src/lib/bytes.ts'
import { budget, MAX_COMMAND_NS, TOO_COSTLY } from '../../../../src/model/command-budget.ts'
import { ListpackWriter } from '../../../../src/rdb/compact-lists.ts'
import { writeRdbString } from '../../../../src/rdb/strings.ts'
import { bulks, type Client, serversOf, startServer } from '../../../protocols/resp/harness.ts'
import { clientMemory } from '../../../support/client-memory.ts'
import { localCache } from '../../../support/local-cache.ts'
import { PATIENT_CLIENT } from '../../../support/until.ts'
import { Speaker } from '../speaker.ts'

const test = suite('commands: DUMP and RESTORE')

const start = serversOf(test)

const MAX_VALUE_BYTES = 20_000
const VALUE = 'v'.repeat(MAX_VALUE_BYTES)

function cacheWith(maxValueBytes: number): ReturnType<typeof localCache>['cache'] {
  return localCache({ limits: { maxKeyBytes: 100, maxValueBytes } }).cache
}

/** The first line of the reply. */
function ask(client: Client, ...words: string[]): Promise<string> {
  client.send(bulks(...words))
  return client.readTo('\r\n')
}

async function dump(client: Client, key: string): Promise<string> {
  client.send(bulks('DUMP', key) + bulks('PING'))
  await client.readTo('\r\n')
  return (await client.readTo('\r\n+PONG\r\n')).slice(0, -'\r\n+PONG\r\n'.length)
}

test('a value of maxValueBytes is restored from its dump, also by the client for Node.js', async () => {
  const { port } = await start({ cache: cacheWith(MAX_VALUE_BYTES) })
  const client = new JackdawClient({ addresses: [`127.0.0.1:${port}`], ...PATIENT_CLIENT })
  try {
    await client.set('a', VALUE)
    await client.command(['RESTORE', 'b', 0, (await client.command(['DUMP', 'a'])) as Buffer])
    assert.ok((await client.getText('b')) === VALUE)
  } finally {
    await client.close()
  }
})

test('a collection may be larger than maxValueBytes, but a restored string or item may not', async () => {
  const source = await startServer({ cache: cacheWith(MAX_VALUE_BYTES + 1) })
  try {
    const from = await source.client()
    const to = await (await start({ cache: cacheWith(MAX_VALUE_BYTES) })).client()
    for (let i = 0; i < 3; i++) await ask(from, 'RPUSH', 'list', VALUE.slice(10))
    assert.is(await ask(to, 'restore', 'list', '0', await dump(from, 'list')), '+OK\r\n')
    await ask(from, 'SET', 'string', `${VALUE}v`)
    assert.match(await ask(to, 'RESTORE', 'k', '0', await dump(from, 'string')), 'over the limit of maxValueBytes')
    const strict = await startServer({ cache: cacheWith(MAX_VALUE_BYTES - 11) })
    const refusal = await ask(await strict.client(), 'RESTORE', 'k', '0', await dump(from, 'list'))
    await strict.close()
    assert.match(refusal, 'an item has 19990 bytes')
    assert.is(await ask(to, 'EXISTS', 'k'), ':0\r\n')
  } finally {
    await source.close()
  }
})

test('a payload that the memory of a connection cannot hold is refused by its length', async () => {
  const memory = clientMemory({ connectionBytes: 100_000 })
  const client = await (await start({ cache: cacheWith(MAX_VALUE_BYTES), clientMemory: memory })).client()
  assert.match(await ask(client, 'RESTORE', 'k', '0', 'p'.repeat(200_000)), 'the payload has 200000 bytes')
  assert.is(await ask(client, 'PING'), '+PONG\r\n')
})

/** A list in one compressed listpack. Each back reference of three bytes adds 132 items. */
function compressedList(references: number): Buffer {
  const packed = `070000000000000101${'e0ff01'.repeat(references)}00ff`
  const length = (bytes: number): string => `80${bytes.toString(16).padStart(8, '0')}`
  const footer = '00'.repeat(10)
  return Buffer.from(`120102c3${length(packed.length / 2)}${length(9 + 264 * references)}${packed}${footer}`, 'hex')
}

test('a small payload that expands to very many items is refused', () => {
  assert.not.throws(() => loadValue(compressedList(1900)))
  assert.throws(() => loadValue(compressedList(2000)), /one item per byte/)
})

test('the deleted entries of a dumped stream count as work', () => {
  const node = new ListpackWriter().begin().integer(0).integer(0).integer(0).integer(0)
  // The flags for "deleted" and "common fields", the ID, and the number of parts.
  for (let i = 0; i < 100_000; i++) node.integer(3).integer(0).integer(0).integer(3)
  const payload = new ByteWriter(64).u8(15).u8(1)
  for (const bytes of [Buffer.alloc(16), node.end()]) writeRdbString(payload, bytes, 0, bytes.length)
  const load = (): void => {
    budget.extend(-2 * MAX_COMMAND_NS)
    loadValue(payload.raw(Buffer.alloc(14)).view())
  }
  assert.is(budget.attempt(load), TOO_COSTLY)
})

test('the command budget lets RESTORE load a dump of 8 MB, as a string or a collection', () => {
  const bytes = 8_000_000
  const large = 'v'.repeat(bytes)
  for (const write of ['SET', 'RPUSH']) {
    const speaker = new Speaker({ limits: { maxKeyBytes: 100, maxValueBytes: 2 * bytes } })
    speaker.say(write, 'from', large)
    const dumped = speaker.say('DUMP', 'from')
    assert.ok(dumped.length > bytes, 'the payload is not compressed')
    assert.is(speaker.say('RESTORE', 'to', 0, dumped.slice(dumped.indexOf('\n') + 1, -2)), '+OK\r\n', write)
  }
})

test('the checksum of a payload counts as work', () => {
  const speaker = new Speaker()
  const restore = (bytes: number): unknown =>
    budget.attempt(() => {
      budget.extend(-2 * MAX_COMMAND_NS)
      return speaker.say('RESTORE', 'k', 0, 'p'.repeat(bytes))
    })
  assert.match(String(restore(1_000_000)), 'checksum are wrong')
  assert.is(restore(5_000_000), TOO_COSTLY)
})

test.run()
