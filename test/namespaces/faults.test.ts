/**
 * Five real processes in separate network namespaces, with faults of networks and machines. The
 * simulation tests the same rules without sockets, signals and TCP. Requires root, otherwise the
 * tests are skipped. `npm run test:namespaces` runs random faults repeatedly.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { whyNoNetwork } from '../support/namespaces.ts'
import { skipIf } from '../support/skip.ts'
import { Arena } from './arena.ts'

const test = skipIf(whyNoNetwork(), suite('namespaces'))
const SEED = 1

let arena: Arena

test.after(async () => {
  await arena?.close()
})

/** The clients must have continued, and their reads must be correct. */
const clean = async (fault: () => Promise<void>): Promise<void> => {
  const { clients } = arena
  const before = clients.writes
  await fault()
  assert.ok(
    clients.writes - before > 20,
    `only ${clients.writes - before} writes, failed: ${JSON.stringify([...clients.failures])}`,
  )
  assert.equal(clients.violations, [], arena.members.lastWords(40))
}

// Not a hook, because the runner does not show errors of hooks.
test('five members on five hosts form one cluster, although one is far away', async () => {
  arena = await Arena.open(SEED)
})

test('killing a member loses no acknowledged write', () => clean(() => arena.kill(1)))

test('a member that was suspended until its replacement returns no old values', () => clean(() => arena.suspend(2)))

test('a disconnected member returns and receives the writes of the others', () => clean(() => arena.cut(3)))

test('a member that does not receive packets of one other loses no key, and both stay members', () =>
  clean(() => arena.deafenTo(0, 2)))

test('at the end, every key has its acknowledged value on every member', async () => {
  await arena.verify()
  const { clients, proxy } = arena
  assert.equal(clients.violations, [])
  assert.ok(
    clients.keys > 50 && clients.reads > 200,
    `${clients.keys} keys, ${clients.writes} writes, ${clients.reads} reads`,
  )
  assert.ok(proxy.passed > 1_000, 'the last member is behind the proxy')
  console.log(
    `${clients.keys} keys, ${clients.writes} writes, ${clients.reads} reads; failed: ${JSON.stringify([...clients.failures])}`,
  )
})

test.run()
