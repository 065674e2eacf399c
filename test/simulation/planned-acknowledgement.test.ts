/**
 * `ack=replica` and `WAIT` while primaries and replicas change. In planned changes neither fails,
 * and a write that has waited for a failover finds a replica at the new primary.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op } from '../../src/cache/operation.ts'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, type Instance } from '../support/cluster.ts'
import { ask, operationOf, setOf } from '../support/operations.ts'

const test = suite('simulation: acknowledgement in planned changes')

const REPLICA = { ack: AckMode.Replica }
const WAIT_MS = 200
const ALL_SLOTS = Array.from({ length: SLOT_COUNT }, (_, slot) => slot)

/** Sends one request, and calls `done` with `ok` or the failure. */
type Request = (instance: Instance, key: string, done: (answer: string) => void) => void

const write: Request = ({ node }, key, done) =>
  node.cache.execute(setOf(key, 'value', REPLICA), (error, _) => done(error?.code ?? 'ok'))

const transaction: Request = ({ node }, key, done) =>
  node.cache.transact(
    ['a', 'b', 'c'].map((part) => operationOf(Op.Increment, key + part, '1', REPLICA)),
    () => {},
    (error) => done(error?.code ?? 'ok'),
  )

const publish: Request = ({ node }, key, done) =>
  node.cache.cluster.publish(Buffer.from('news'), Buffer.from(key), (error, _) => done(error?.code ?? 'ok'))

/** A write, and after `pauseMs` a `WAIT 1` for its slot or, like a first `WAIT`, for all. */
function wait(slots: 'own' | 'all', pauseMs: number): Request {
  return ({ clock, node: { cache } }, key, done) => {
    const sinceMs = cache.cluster.cachedNowMs
    const asked = slots === 'all' ? ALL_SLOTS : [slotOf(Buffer.from(key))]
    const confirm = (): void =>
      cache.cluster.confirm(asked, sinceMs, 1, WAIT_MS, (replicas) => done(replicas > 0 ? 'ok' : 'no replica'))
    cache.execute(setOf(key, 'value'), (error, _) =>
      error === null ? clock.after(pauseMs, confirm) : done(error.code),
    )
  }
}

/** One client for each request, at the ready members that stay. Returns the answers so far. */
function startClients(run: Cluster, requests: Record<string, Request>): Map<string, number> {
  const answers = new Map<string, number>()
  for (const [name, request] of Object.entries(requests)) {
    const next = (turn: number): void => {
      const instances = [...run.instances.values()].filter((one) => !run.isStopping(one) && one.node.ready().ok)
      request(instances[turn % instances.length] as Instance, `${name}-${turn}`, (answer) => {
        answers.set(`${name}: ${answer}`, (answers.get(`${name}: ${answer}`) ?? 0) + 1)
        run.clock.after(10 * run.random.next(), () => next(turn + 1))
      })
    }
    next(0)
  }
  return answers
}

function started(nodes: number, seed: number): Cluster {
  const run = cluster({ nodes, seed, network: { maxDelayMs: 10 } })
  run.startAll()
  run.untilReady()
  run.untilAgreed()
  return run
}

function stop(run: Cluster, name: string): void {
  let isStopped = false
  run.stop(name, () => {
    isStopped = true
  })
  run.runUntil(() => isStopped, 60_000, `${name} to stop`)
}

function assertAllOk(answers: ReadonlyMap<string, number>, requests: Record<string, Request>): void {
  assert.equal(
    [...answers.keys()].sort(),
    Object.keys(requests)
      .map((name) => `${name}: ok`)
      .sort(),
  )
}

const REQUESTS = {
  write,
  transaction,
  publish,
  wait: wait('own', 0),
  firstWait: wait('all', 0),
  lateWait: wait('all', 500),
}

test('in a rolling restart, ack=replica, WAIT and PUBLISH never fail', () => {
  const run = started(3, 1)
  const answers = startClients(run, REQUESTS)
  for (const name of ['jackdaw-2', 'jackdaw-1', 'jackdaw-0']) {
    stop(run, name)
    run.clock.advance(1000)
    run.start(name)
    run.untilReady()
    // The first member gets its slots back, and the others do not.
    if (name === 'jackdaw-2') run.clock.advance(6000)
  }
  assertAllOk(answers, REQUESTS)
  run.close()
})

test('while a member is added and removed again, ack=replica, WAIT and PUBLISH never fail', () => {
  const run = started(2, 2)
  const answers = startClients(run, REQUESTS)
  run.platform.scale(3)
  run.start('jackdaw-2')
  run.clock.advance(7000)
  run.platform.scale(2)
  stop(run, 'jackdaw-2')
  run.clock.advance(1000)
  assertAllOk(answers, REQUESTS)
  run.close()
})

for (const isScaledDown of [false, true]) {
  test(`if the only replica ${isScaledDown ? 'is scaled down' : 'stops'}, each transaction is confirmed or refused`, () => {
    const run = started(2, 3)
    const requests = Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`client${i}`, transaction]))
    const answers = startClients(run, requests)
    run.clock.advance(300)
    if (isScaledDown) run.platform.scale(1)
    stop(run, 'jackdaw-1')
    const kinds = new Set([...answers.keys()].map((answer) => answer.split(': ')[1]))
    assert.equal([...kinds].sort(), ['NO_REPLICAS', 'ok'])
    run.close()
  })
}

test('writes with ack=replica that have waited for a failover are confirmed by the new primary', () => {
  const run = started(3, 4)
  const keys = Array.from({ length: 60 }, (_, i) => `key-${i}`).filter((key) =>
    run.instance('jackdaw-0').node.isPrimary(slotOf(Buffer.from(key))),
  )
  run.kill('jackdaw-0')
  run.clock.advance(1000)
  const asked = keys.map((key, i) => ask(run.instance(`jackdaw-${1 + (i % 2)}`).node.cache, setOf(key, 'v', REPLICA)))
  assert.equal(new Set(asked.map(({ state }) => state)), new Set(['pending']))
  run.runUntil(() => asked.every(({ state }) => state !== 'pending'), 10_000, 'all responses')
  assert.equal([...new Set(asked.map(({ state }) => state))], ['done'])
  run.close()
})

test('PUBLISH does not fail while a member that starts is slow to open its connections', () => {
  const run = started(3, 1)
  const answers = startClients(run, { publish })
  stop(run, 'jackdaw-2')
  run.start('jackdaw-2')
  for (const name of ['jackdaw-0', 'jackdaw-1']) {
    const hosts = [run.instance(name).host, run.instance('jackdaw-2').host] as const
    run.network.blockStreams(hosts[0], hosts[1])
    run.network.blockStreams(hosts[1], hosts[0])
  }
  run.clock.after(2000, () => run.network.joinAll())
  run.clock.advance(8000)
  assertAllOk(answers, { publish })
  run.close()
})

test.run()
