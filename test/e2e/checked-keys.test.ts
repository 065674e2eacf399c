/** The checking client must detect stale values, missing keys and errors. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type CheckedClient, CheckedKeys, type CheckingResult, Tally } from './checked-keys.ts'

const ROUNDS = 60
const test = suite('checked keys')

/** Runs some rounds with a client that works, except for `read`. */
async function checked(
  read: (stored: string | null) => string | null,
  mayMiss: boolean = false,
): Promise<CheckingResult> {
  const stored = new Map<string, string>()
  const client: CheckedClient = {
    write: async (key, value) => void stored.set(key, value),
    read: async (key) => read(stored.get(key) ?? null),
  }
  const tally = new Tally()
  let rounds = 0
  await new CheckedKeys(client, { prefix: 'key', maxKeys: 10, pauseMs: 0, mayMiss }, tally).work(
    () => rounds++ === ROUNDS,
  )
  return tally.result()
}

test('a correct cache has no failures, and every key is read at the end', async () => {
  const { failures, reads, writes, keys, missed } = await checked((stored) => stored)
  assert.equal(failures, [])
  assert.is(keys, 10)
  assert.is(reads + writes, ROUNDS + keys)
  assert.is(missed, 0)
})

test('a value other than the last one is stale, also if keys may be missing', async () => {
  for (const mayMiss of [false, true]) {
    const { failures, reads } = await checked(() => '0:', mayMiss)
    assert.ok(failures.length > reads / 2)
    assert.match(failures.at(-1) ?? '', 'stale')
  }
})

test('a missing key is a failure', async () => {
  const { failures, reads, missed } = await checked(() => null)
  assert.is(failures.length, reads)
  assert.is(missed, 0)
})

test('if keys may be evicted, missing ones are counted', async () => {
  const { failures, reads, missed } = await checked(() => null, true)
  assert.equal(failures, [])
  assert.is(missed, reads)
})

test('an error response is a failure with its text', async () => {
  const { failures } = await checked(() => {
    throw new Error('503 not now')
  })
  assert.match(failures[0] ?? '', '503 not now')
})

test.run()
