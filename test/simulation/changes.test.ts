/**
 * Changes of keys: each member hears of each change once, whoever is the primary and whichever
 * member the client uses.
 */
// deadline: 120 s
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { OPERATION_INCREMENT } from '../../src/cache/operation.ts'
import { type Cluster, cluster, type Life, set } from '../support/cluster.ts'
import { deleteOf, operationOf, setOf } from '../support/operations.ts'

const test = suite('simulation: changes')

/** Collects `key event`, and `reset`. */
function observe(life: Life): string[] {
  const told: string[] = []
  life.clock.run(() =>
    life.node.cache.observe(
      {
        changed: (key, _database, { notifications }) => told.push(`${key} ${notifications.map(({ name }) => name)}`),
        invalidated: (prefix) => told.push(`${prefix}* invalidated`),
        reset: () => told.push('reset'),
      },
      () => told.push('ready'),
    ),
  )
  return told
}

function started(nodes: number): { run: Cluster; lives: Life[] } {
  const run = cluster({ nodes, seed: 1 })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  return { run, lives: [...run.lives.values()] }
}

test('each member hears of each change once', () => {
  const { run, lives } = started(3)
  const told = lives.map(observe)
  run.clock.advance(300)
  assert.equal(told, [['ready'], ['ready'], ['ready']])
  const expected: string[] = ['ready']
  for (let i = 0; i < 60; i++) {
    const { cache } = (lives[i % 3] as Life).node
    cache.execute(setOf(`key-${i}`, '1'), () => {})
    cache.execute(operationOf(OPERATION_INCREMENT, `key-${i}`, '1'), () => {})
    expected.push(`key-${i} set`, `key-${i} incrby`)
  }
  run.clock.advance(500)
  for (let i = 0; i < 60; i++) {
    ;(lives[(i + 1) % 3] as Life).node.cache.execute(deleteOf(`key-${i}`), () => {})
    expected.push(`key-${i} del`)
  }
  run.clock.advance(5000)
  for (const list of told) assert.equal(list.toSorted(), expected.toSorted())
  run.close()
})

test('a stopped and a crashed member cause resets, and changes are heard afterwards', () => {
  const { run, lives } = started(3)
  const [first] = lives as [Life]
  const told = observe(first)
  run.clock.advance(300)
  let stopped = false
  run.stop('jackdaw-2', () => {
    stopped = true
  })
  run.runUntil(() => stopped, 60_000, 'the stop')
  assert.ok(told.includes('reset'))
  told.length = 0
  run.clock.advance(10_000)
  assert.equal(told, [])
  run.kill('jackdaw-1')
  run.clock.advance(20_000)
  assert.ok(told.includes('reset'))
  run.start('jackdaw-1')
  run.untilReady()
  run.clock.advance(20_000)
  told.length = 0
  for (const life of run.lives.values()) set(life, `after-${life.name}`, 'v', () => {})
  run.clock.advance(1000)
  assert.equal(told.toSorted(), ['after-jackdaw-0 set', 'after-jackdaw-1 set'])
  run.close()
})

test.run()
