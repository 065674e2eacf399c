/** Why a key is gone, as every member of a cluster explains it. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { EXPIRY_IN } from '../../src/cache/operation.ts'
import { explainKey } from '../../src/gateway/explain-key.ts'
import type { KeyExplanation } from '../../src/gateway/key-facts.ts'
import { cluster } from '../support/cluster.ts'
import { deleteOf, setOf } from '../support/operations.ts'

const test = suite('explain key')

test('every member knows why a key is gone, also after its primary has failed', () => {
  const members = cluster({ nodes: 3, seed: 11 })
  members.startAll()
  members.untilReady()
  const names = [...members.lives.keys()]
  const explain = (name: string, key: string): KeyExplanation => {
    let result: KeyExplanation | null = null
    explainKey(members.life(name).node.cache, 0, Buffer.from(key), (error, explanation) => {
      assert.is(error, null)
      result = explanation
    })
    members.runUntil(() => result !== null, 6000, 'the explanation')
    return result as unknown as KeyExplanation
  }
  const { cache } = members.life(names[0] as string).node
  for (const key of ['kept', 'deleted']) cache.execute(setOf(key, 'value'), () => {})
  cache.execute(setOf('short', 'value', { expiry: EXPIRY_IN, expiryMs: 2000 }), () => {})
  members.clock.advance(500)
  cache.execute(deleteOf('deleted'), () => {})
  members.clock.advance(5000)

  const reasons = (name: string): unknown[] =>
    ['kept', 'deleted', 'short', 'never written'].map((key) => explain(name, key).absence).map((absence) => absence?.reason ?? null)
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

test.run()
