/**
 * `npm run test:linearizability`: records what clients see while three real members are restarted,
 * killed and cut off, and checks these histories with Porcupine. It needs `go`, and for the
 * partition root, `ip` and `iptables`.
 *
 * Each step waits for a number of replies, so a slow machine only takes longer. If a member stalls
 * for so long that it is declared dead, nothing is promised, and a refused history is recorded
 * again. The last line is `N passed, N failed`.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterReport } from '../../src/cache/cache.ts'
import { Network, whyNoNetwork } from '../support/namespaces.ts'
import { type Process, Processes } from '../support/processes.ts'
import { integerOf, RawClient } from '../support/raw-resp.ts'
import { missing, reportSkip } from '../support/skip.ts'
import { until } from '../support/until.ts'
import { Clients } from './clients.ts'
import { Checker, type Loss, nowUs, type Operation, withoutUnconfirmedReads } from './history.ts'

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
/** For each key, between two steps. */
const REPLIES = 30
const ATTEMPTS = 3
const PARTITION_MS = 6000
/** The recipe for queues. Clients of a virtual network do not come from loopback. */
const QUEUE_FLAGS = { ack: 'replica', partition: 'refuse', 'eviction-policy': 'noeviction', 'protected-mode': 'off' }

const reason = missing('go')
if (reason !== null) {
  reportSkip('linearizability', reason)
  console.log('0 passed, 0 failed, 1 skipped')
  process.exit(0)
}

const checker = new Checker(mkdtempSync(`${tmpdir()}/jackdaw-linearizability-`))
/** The cluster of the current test. */
let processes = new Processes(NAMES, { 'log-level': 'error' })
const results = { passed: 0, failed: 0, skipped: 0 }
// `exit` also removes the network.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.on(signal, () => void processes.close().finally(() => process.exit(1)))

/** A recording of clients, which also notices if the cluster had more faults than intended. */
class Recording {
  static #count = 0
  readonly clients: Clients
  /** A counter of the members that only an unintended failover increases. */
  readonly #metric: string
  readonly #before = new Map<Process, number>()
  isDisturbed = false

  constructor(ack: 'local' | 'replica', metric: string) {
    this.clients = new Clients(processes.members.values(), `key-${++Recording.#count}`, ack)
    this.#metric = metric
  }

  /** Waits for replies, and until every slot has a replica in sync. */
  async settle(): Promise<void> {
    await this.clients.progress(REPLIES)
    for (const member of processes.members.values()) {
      await until(async () => {
        const report = (await (await fetch(`${member.url}/cluster`)).json()) as ClusterReport
        return report.slotsWithoutReplica + report.unservedSlots === 0
      }, 'a replica of each slot')
      const metrics = await (await fetch(`${member.adminUrl}/metrics`)).text()
      const count = Number(
        new RegExp(`^${this.#metric}\\S* (\\d+)`, 'm').exec(metrics)?.[1] ?? assert.fail(this.#metric),
      )
      this.isDisturbed ||= count > (this.#before.get(member) ?? count)
      this.#before.set(member, count)
    }
  }

  /** Ends a member, and starts it again after the others have served all keys without it. */
  async restart(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<Loss> {
    this.clients.members.delete(processes.members.get(name) as Process)
    const fromUs = nowUs()
    await processes.end(name, signal)
    const toUs = nowUs()
    await this.clients.progress(REPLIES)
    const member = processes.start(name)
    await processes.ready(name)
    this.clients.members.add(member)
    await this.settle()
    return { fromUs, toUs }
  }

  /** Accepts a failover of the slots of this member until the next `settle`. */
  expectFailover(name: string): void {
    this.#before.delete(processes.members.get(name) as Process)
  }
}

async function rollingRestart(recording: Recording): Promise<Operation[]> {
  recording.clients.addTwins()
  for (const name of NAMES.toReversed()) await recording.restart(name, 'SIGTERM')
  await until(() => hasSlots(NAMES[0] as string), 'slots to return')
  await recording.settle()
  return recording.clients.stop()
}

async function crash(name: string, recording: Recording): Promise<Operation[]> {
  await until(() => hasSlots(name), 'slots to return')
  await recording.settle()
  const kill = await recording.restart(name, 'SIGKILL')
  return withoutUnconfirmedReads(await recording.clients.stop(), kill)
}

/** Cuts the primary of a queue off from the other members. Clients still reach all three. */
async function partition(network: Network, recording: Recording): Promise<Operation[]> {
  const { clients } = recording
  const name = await settledPrimary(recording)
  const host = NAMES.indexOf(name)
  const others = [...NAMES.keys()].filter((other) => other !== host)
  recording.expectFailover(name)
  const cut = { fromUs: nowUs(), toUs: 0 }
  try {
    network.deafen(host, others)
    for (const other of others) network.deafen(other, [host])
    cut.toUs = nowUs()
    await sleep(PARTITION_MS)
    await until(() => 'CLUSTERDOWN' in clients.errors, 'a refused request')
    const witness = NAMES[others[0] as number] as string
    await until(async () => (await primaryOfQueue(clients, witness)) !== name, 'a failover')
    await clients.progress(1)
  } finally {
    for (const each of NAMES.keys()) network.undeafen(each)
  }
  await until(() => hasSlots(name), 'slots to return')
  await recording.settle()
  return withoutUnconfirmedReads(await clients.stop(), cut)
}

/** The primary of the first queue, after each member has got its slots. */
async function settledPrimary(recording: Recording): Promise<string> {
  for (const name of NAMES) await until(() => hasSlots(name), 'slots to return')
  await recording.settle()
  return primaryOfQueue(recording.clients, NAMES[0] as string)
}

/** The primary of the first queue, as `witness` sees it. Rejects if there is none. */
async function primaryOfQueue({ queues }: Clients, witness: string): Promise<string> {
  const { host, respPort, url } = processes.members.get(witness) as Process
  const connection = await RawClient.connect({ host, port: respPort })
  const reply = await connection.ask('CLUSTER', 'KEYSLOT', queues[0] as string).finally(() => connection.close())
  const slot = integerOf(reply) ?? assert.fail(String(reply))
  const { members } = (await (await fetch(`${url}/cluster?ranges=true`)).json()) as ClusterReport
  const primary = members.find(({ ranges }) => ranges?.some(([from, to]) => from <= slot && slot <= to))
  return primary?.name ?? assert.fail(`slot ${slot} has no primary`)
}

async function hasSlots(name: string): Promise<boolean> {
  const { url } = processes.members.get(name) as Process
  const { members, slots } = (await (await fetch(`${url}/cluster`)).json()) as ClusterReport
  return members.some((member) => member.name === name && member.slots > slots / 4)
}

/** Returns the history that `scenario` has recorded, or throws if it is not linearizable. */
async function linearizable(
  ack: 'local' | 'replica',
  metric: string,
  scenario: (recording: Recording) => Promise<Operation[]>,
): Promise<Operation[]> {
  for (let attempt = 1; ; attempt++) {
    const recording = new Recording(ack, metric)
    const history = await recording
      .settle()
      .then(() => scenario(recording))
      .finally(() => recording.clients.stop())
    const keys = await checker.refusedKeys(history)
    console.log(`      ${history.length} operations, errors: ${JSON.stringify(recording.clients.errors)}`)
    if (keys.length === 0) return history
    const text = `not linearizable: ${keys.map((key) => `${checker.folder}/${key}.html`).join(', ')}`
    if (!recording.isDisturbed || attempt === ATTEMPTS) assert.fail(text)
    console.log(`      a running member was declared dead, and the history is ${text}`)
  }
}

/** A history of one key. Each row has the times of request and reply, the command and the reply. */
function historyOf(...rows: (readonly [number, number, string, string | null, argument?: string])[]): Operation[] {
  return rows.map(([sentUs, repliedUs, command, reply, argument = '']) => ({
    key: 'example',
    member: 'a',
    command,
    argument,
    reply,
    sentUs,
    repliedUs,
  }))
}

async function accepts(history: readonly Operation[]): Promise<boolean> {
  return (await checker.refusedKeys(history)).length === 0
}

async function test(name: string, body: () => Promise<unknown>): Promise<void> {
  const startedMs = performance.now()
  const failure = await body().then(
    () => null,
    (error: Error) => `\n${error.stack}`,
  )
  results[failure === null ? 'passed' : 'failed']++
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
  console.log(`${failure === null ? 'ok   ' : 'FAIL '} ${name}, ${seconds} s${failure ?? ''}`)
}

try {
  await checker.build()

  await test('the checker refuses a deletion that a concurrent EXPIRE has undone', async () => {
    const before = historyOf([0, 1, 'SET', 'OK', '7'], [2, 6, 'DEL', '1'], [3, 5, 'EXPIRE', '1'])
    assert.ok(await accepts([...before, ...historyOf([7, 8, 'GET', ''])]))
    assert.ok(!(await accepts([...before, ...historyOf([7, 8, 'GET', '7'])])))
  })

  await test('a write of unknown outcome may take effect later or never, but only once', async () => {
    const reads = (...replies: string[]): Operation[] =>
      historyOf([0, 1, 'INCR', null], ...replies.map((reply, i) => [2 * i + 2, 2 * i + 3, 'GET', reply] as const))
    assert.ok(await accepts(reads('', '')))
    assert.ok(await accepts(reads('', '1')))
    assert.ok(!(await accepts(reads('1', ''))))
    assert.ok(!(await accepts(reads('1', '2'))))
  })

  await test('a crash may undo a write that was read, but not one that was acknowledged', async () => {
    const undone = (reply: string | null, readUs: number): Operation[] =>
      withoutUnconfirmedReads(historyOf([0, 1, 'INCR', reply], [readUs, readUs + 1, 'GET', '1'], [20, 21, 'GET', '']), {
        fromUs: 10,
        toUs: 11,
      })
    assert.ok(await accepts(undone(null, 2)))
    assert.ok(!(await accepts(undone(null, 12))), 'the new primary had the write')
    assert.ok(!(await accepts(undone('1', 2))))
  })

  await test('a script of a queue is whole or absent, and no job is lost or doubled', async () => {
    const after = (claimed: string | null, command: string, reply: string): Promise<boolean> =>
      accepts(historyOf([0, 1, 'add', '7/7//7:waiting', '7'], [2, 3, 'claim', claimed], [4, 5, command, reply]))
    const claimed = '7//7/7:active'
    assert.ok(await after(claimed, 'finish', '7///'))
    assert.ok(await after(null, 'inspect', '//7/7:active'))
    assert.ok(await after(null, 'inspect', '/7//7:waiting'))
    assert.ok(!(await after(null, 'inspect', '///7:waiting')), 'only the first write of the script')
    assert.ok(!(await after(null, 'inspect', '//7/7:waiting')), 'all but its last write')
    assert.ok(!(await after(null, 'inspect', '///')), 'lost')
    assert.ok(!(await after(null, 'inspect', '/7/7/7:active')), 'in both lists')
    assert.ok(!(await after(claimed, 'claim', claimed)), 'claimed twice')
  })

  await processes.startAll()
  let recorded: Operation[] = []

  await test('a rolling restart is linearizable', async () => {
    recorded = await linearizable('local', 'jackdaw_slots_failed_over_total', rollingRestart)
  })

  await test('the checker refuses that history if a last read returns its first value', async () => {
    const first = recorded.find(({ command, reply }) => command === 'SET' && reply === 'OK') ?? assert.fail('no SET')
    const stale = { ...first, command: 'GET', reply: first.argument, sentUs: nowUs(), repliedUs: nowUs() }
    assert.deepEqual(await checker.refusedKeys([...recorded, stale]), [first.key])
  })

  for (const name of NAMES.slice(1)) {
    for (const ack of ['local', 'replica'] as const) {
      await test(`with ack=${ack}, a kill of ${name} is linearizable`, () =>
        linearizable(ack, 'jackdaw_slots_deposed_total', (recording) => crash(name, recording)))
    }
  }

  const noNetwork = whyNoNetwork()
  if (noNetwork === null) {
    await processes.close()
    const network = new Network(NAMES.length)
    processes = new Processes(NAMES, { 'log-level': 'error', ...QUEUE_FLAGS }, network)
    await processes.startAll()

    await test('with the settings for queues, a partition is linearizable', () =>
      linearizable('replica', 'jackdaw_slots_deposed_total', (recording) => partition(network, recording)))

    await test('with the settings for queues, a crash of the primary of a queue is linearizable', () =>
      linearizable('replica', 'jackdaw_slots_deposed_total', async (recording) =>
        crash(await settledPrimary(recording), recording),
      ))
  } else {
    reportSkip('linearizability with the settings for queues', noNetwork)
    results.skipped += 2
  }
} finally {
  await processes.close()
}
if (results.failed === 0) rmSync(checker.folder, { recursive: true })
console.log(
  `${results.passed} passed, ${results.failed} failed${results.skipped > 0 ? `, ${results.skipped} skipped` : ''}`,
)
process.exitCode = results.failed === 0 ? 0 : 1
