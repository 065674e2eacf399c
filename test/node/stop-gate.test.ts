/** Each condition of the stop gate. `test/simulation/stop-gate.test.ts` has whole stops. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { DiscoverySnapshot } from '../../src/discovery/index.ts'
import { SILENT } from '../../src/lib/logger.ts'
import type { Member } from '../../src/membership/index.ts'
import { StopGate } from '../../src/node/stop-gate.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { snapshotOf } from './pods.ts'

const test = suite('stop gate')

/** The grace period of 100 s, less the time for the stop and a margin of 5 s. */
const LONGEST_MS = 65_000
const NOTICE_MS = 2000

interface Changes extends Partial<Omit<DiscoverySnapshot, 'revision'>> {
  readonly revision?: undefined
  readonly holdsSlots?: boolean
}

/**
 * The stop gate of pod 1. In `pods`, a word may also say what gossip knows: the member is
 * `leaving`, `dead` or `unknown`, or it is that of an `earlier` pod.
 */
function scene(pods: string, { holdsSlots = true, ...changes }: Changes = {}) {
  const clock = new FakeClock()
  clock.advance(1000)
  let words: string[] = []
  const member = (name: string): Member | undefined => {
    const word = words[Number(name)] ?? 'unknown'
    const meta = { uid: word.includes('earlier') ? 'earlier' : name, leaving: word.includes('leaving') }
    return word.includes('unknown') ? undefined : ({ state: word.includes('dead') ? 'dead' : 'alive', meta } as Member)
  }
  const log: string[] = []
  const note = (level: string) => (fields: { pods?: string[] }) => void log.push(`${level} ${fields.pods}`)
  /** The times at which the member has begun to leave, since the first list of pods. */
  const leftMs: number[] = []
  const gate = new StopGate(
    { podUid: '1', stopTimeoutMs: 30_000 },
    {
      clock,
      logger: { ...SILENT, info: note('info'), warn: note('warn') },
      membership: { self: () => member('1') as Member, member: (name) => (name === '1' ? undefined : member(name)) },
      holdsSlots: () => holdsSlots,
      leave: () => leftMs.push(clock.now() - 1000),
    },
  )
  const report = (next: string, graceMs?: number): void => {
    words = next.split(' ')
    const snapshot = { ...snapshotOf(next), ...changes } as DiscoverySnapshot
    const candidates = snapshot.candidates.map((pod) => (graceMs === undefined ? pod : { ...pod, graceMs }))
    gate.discovered({ ...snapshot, candidates })
  }
  report(pods)
  return { clock, gate, log, leftMs, report }
}

const TWO = { wanted: ['0', '1'] }

for (const [rule, pods, expectedMs, changes] of [
  ['leaves at once if the others are ready', 'ready deleted ready', 0],
  ['leaves at once if it is the only pod', 'none deleted', 0, { wanted: ['1'] }],
  ['leaves at once if the other of two pods is ready', 'ready deleted,old', 0],
  ['waits for a missing pod', 'none deleted ready', LONGEST_MS],
  ['waits for an unready pod', 'ready deleted running', LONGEST_MS],
  ['waits for a ready pod whose member is dead', 'ready deleted ready,dead', LONGEST_MS],
  ['waits for a ready pod that gossip does not know', 'ready deleted ready,unknown', LONGEST_MS],
  ['waits if gossip knows only an earlier pod of that name', 'ready deleted ready,earlier', LONGEST_MS],
  ['waits for a lower deleted pod', 'ready,deleted deleted ready', LONGEST_MS],
  ['waits for a higher deleted pod that is leaving', 'ready deleted ready,deleted,leaving', LONGEST_MS],
  ['waits only for news of a higher deleted pod', 'ready deleted deleted', NOTICE_MS],
  ['waits for a scaled-down pod', 'ready deleted ready', LONGEST_MS, TWO],
  ['waits for a scaled-down pod that is leaving', 'ready deleted leaving', LONGEST_MS, TWO],
  ['waits for news of a scaled-down pod that is deleted', 'ready deleted deleted,unknown', NOTICE_MS, TWO],
  ['does not wait for a scaled-down pod whose member has ended', 'ready deleted dead', 0, TWO],
  ['does not wait if it is scaled down', 'running deleted deleted', 0, { wanted: ['0'] }],
  ['does not wait if it is leaving', 'none deleted,leaving deleted,leaving ready', 0],
  ['does not wait without slots', 'none deleted deleted ready', 0, { holdsSlots: false }],
  ['does not wait if all of three pods are deleted', 'deleted deleted deleted', 0],
  ['waits if all of three pods are deleted during an update', 'deleted,old deleted,old deleted', LONGEST_MS],
  ['does not wait in an uninstall during an update', 'deleted,old deleted,old deleted', 0, { revision: undefined }],
  ['does not wait in a scale to 0 during an update', 'deleted,old deleted,old deleted', 0, { wanted: [] }],
  ['waits for a scale-down to one pod in an update', 'deleted,old deleted,old', LONGEST_MS, { wanted: ['1'] }],
  ['waits if an update has deleted the second of two pods', 'deleted,old deleted,old', LONGEST_MS],
  ['waits only for news if both pods are deleted without an update', 'deleted deleted', NOTICE_MS],
  ['waits only for news if the StatefulSet is deleted', 'deleted,old deleted,old', NOTICE_MS, { revision: undefined }],
] as const)
  test(`a deleted pod ${rule}`, () => {
    const { clock, leftMs, log } = scene(pods, changes)
    clock.advance(200_000)
    assert.equal(leftMs, [expectedMs])
    assert.is(log.length, expectedMs === LONGEST_MS ? 2 : 0)
  })

test('a pod that is not deleted never leaves, and a signal stops it at once', () => {
  for (const pods of ['deleted ready ready', 'deleted none ready']) {
    const { clock, gate, leftMs, log } = scene(pods)
    gate.afterWait(() => log.push('stop'))
    clock.advance(200_000)
    assert.equal([leftMs, log], [[], ['stop']])
  }
})

test('the wait ends once, within 100 ms after the last pod is back, and each change is logged', () => {
  const { clock, gate, leftMs, log, report } = scene('none deleted running')
  gate.afterWait(() => log.push(`stop after ${leftMs}`))
  for (const pods of ['ready deleted running', 'ready deleted running', 'ready deleted ready', 'none deleted ready']) {
    clock.advance(1100)
    report(pods)
  }
  gate.afterWait(() => log.push('stop'))
  clock.advance(200_000)
  assert.equal([leftMs, log], [[3400], ['info 0,2', 'info 2', 'stop after 3400', 'stop']])
})

test('a pod that only waits for news logs nothing more', () => {
  const { clock, leftMs, log, report } = scene('running deleted deleted')
  report('ready deleted deleted')
  clock.advance(200_000)
  assert.equal([leftMs, log], [[NOTICE_MS], ['info 0']])
})

test('a second deletion shortens the wait, which still counts from the first', () => {
  const { clock, leftMs, log, report } = scene('none deleted ready')
  clock.advance(3000)
  report('none deleted ready', 40_050)
  clock.advance(200_000)
  assert.equal([leftMs, log], [[5050], ['info 0', 'warn 0']])
})

test('the wait ends if the pod is removed by force, and never after close', () => {
  const [forced, closed] = [scene('none deleted ready'), scene('none deleted ready')]
  forced.report('none none ready')
  closed.gate.close()
  for (const { clock } of [forced, closed]) clock.advance(200_000)
  assert.equal([forced.leftMs, closed.leftMs], [[100], []])
})

test('only deleted pods that keep their slots for another pod are listed as waiting', () => {
  const waiting = (pods: string, changes?: Changes) => scene(pods, changes).gate.waitingPods()
  assert.equal(waiting('deleted ready deleted'), [{ name: '2', waitsFor: ['0'] }])
  assert.equal(waiting('none ready deleted,leaving'), [])
  assert.equal(waiting('none ready deleted', TWO), [])
})

test.run()
