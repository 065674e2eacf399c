/** Why a key is gone, as every member of a cluster explains it. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode } from '../../src/cache/operation.ts'
import { tagList } from '../../src/model/tags.ts'
import { explainKey } from '../../src/requests/explain-key.ts'
import type { KeyExplanation } from '../../src/requests/key-facts.ts'
import { cluster } from '../support/cluster.ts'
import { areFreed, freeDiscardedBuffers } from '../support/freed-buffers.ts'
import { deleteOf, setOf } from '../support/operations.ts'

const test = suite('explain key')

function started(replicas = 1) {
  const members = cluster({ nodes: 3, seed: 11, replicas })
  members.startAll()
  members.untilReady()
  const names = [...members.instances.keys()]
  const explain = (name: string, key: string): KeyExplanation => {
    let result: KeyExplanation | null = null
    explainKey(members.instance(name).node.cache, 0, Buffer.from(key), (error, explanation) => {
      assert.is(error, null)
      result = explanation
    })
    members.runUntil(() => result !== null, 6000, 'the explanation')
    return result as unknown as KeyExplanation
  }
  const { cache } = members.instance(names[0] as string).node
  return { members, names, explain, cache }
}

test('every member knows why a key is gone, also after its primary has failed', () => {
  const { members, names, explain, cache } = started()
  for (const key of ['kept', 'deleted']) cache.execute(setOf(key, 'value'), () => {})
  cache.execute(setOf('short', 'value', { expiry: ExpiryMode.In, expiryMs: 2000 }), () => {})
  members.clock.advance(500)
  cache.execute(deleteOf('deleted'), () => {})
  members.clock.advance(5000)

  const reasons = (name: string): unknown[] =>
    ['kept', 'deleted', 'short', 'never written']
      .map((key) => explain(name, key).absence)
      .map((absence) => absence?.reason ?? null)
  for (const name of names) assert.equal(reasons(name), [null, 'deleted', 'expired', null], name)
  assert.is(explain(names[0] as string, 'kept').value?.bytes, 5)
  assert.match(explain(names[0] as string, 'short').absence?.text ?? '', /^It expired \d\.\d s ago/)

  const primary = explain(names[0] as string, 'short').primary as string
  members.kill(primary)
  members.clock.advance(10_000)
  const [left = ''] = names.filter((name) => name !== primary)
  assert.is(explain(left, 'short').absence?.reason, 'expired')
  members.close()
})

test('an invalidation explains the keys that it removed, and a flush all keys until they are written again', () => {
  const { members, names, explain, cache } = started()
  const reasons = (...keys: string[]): unknown[] => keys.map((key) => explain(names[1] as string, key).absence?.reason)
  for (const key of ['cart:1', 'user:1']) cache.execute(setOf(key, 'value'), () => {})
  members.clock.advance(3000)
  cache.invalidate(Buffer.from('cart:'), () => {})
  members.clock.advance(3000)
  assert.equal(reasons('cart:1', 'cart:2', 'user:1'), ['invalidated', null, undefined])

  cache.flush(() => cache.execute(setOf('short', 'value', { expiry: ExpiryMode.In, expiryMs: 1 }), () => {}))
  members.clock.advance(3000)
  assert.equal(reasons('user:1', 'short'), ['flushed', 'expired'])
  members.close()
})

test('a key whose tag was invalidated does not count as expired', () => {
  const { members, names, explain, cache } = started()
  const tags = [Buffer.from('tag')]
  cache.execute(setOf('key', 'value').setTags(tagList(tags)), () => {})
  members.clock.advance(3000)
  for (const name of names) assert.equal(explain(name, 'key').value?.tags, ['tag'])
  let isDone = false
  cache.invalidate({ tags }, () => {
    isDone = true
  })
  members.runUntil(() => isDone, 5000, 'the invalidation')
  const { primary, absence } = explain(names[0] as string, 'key')
  assert.is(absence?.reason, 'invalidated')
  members.clock.advance(3000)
  members.kill(primary as string)
  members.clock.advance(10_000)
  assert.is(explain(names.find((name) => name !== primary) as string, 'key').absence?.reason, 'invalidated')
  members.close()
})

test('a key is lost in a failover only if its slot had no replica', () => {
  for (const replicas of [0, 1]) {
    const { members, names, explain } = started(replicas)
    const { primary } = explain(names[0] as string, 'key')
    members.kill(primary as string)
    members.clock.advance(10_000)
    for (const name of names)
      if (name !== primary) assert.is(explain(name, 'key').absence?.reason, replicas === 0 ? 'lost' : null)
    members.close()
  }
})

test('a key without tags is explained after the memory of an earlier key with tags was freed', async () => {
  freeDiscardedBuffers()
  const { members, names, explain, cache } = started(0)
  const keys = Array.from({ length: 20 }, (_, i) => `key ${i}`)
  const setAndExplain = (tags: Buffer[]): void => {
    for (const key of keys) cache.execute(setOf(key, 'value').setTags(tagList(tags)), () => {})
    members.clock.advance(500)
    for (const key of keys) assert.is(explain(names[0] as string, key).value?.bytes, 5)
  }
  setAndExplain([Buffer.from('tag')])
  cache.flush(() => {})
  members.clock.advance(10_000)
  await areFreed([])
  setAndExplain([])
  members.close()
})

test.run()
