import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { MAX_WORK_NS, TOO_COSTLY, work } from '../../src/model/work.ts'

const test = suite('work budget')

let cpuNs = 0
let backlogBytes = 0
work.watch(
  () => cpuNs,
  () => backlogBytes,
)

/** Works for this share of the budget, and estimates half as much. */
function workFor(share: number): void {
  for (let step = 0; step < 1000 * share; step++) {
    work.spend(MAX_WORK_NS / 2000)
    cpuNs += MAX_WORK_NS / 1000
  }
}

function isRefused(share: number, prepare: () => void = () => {}): boolean {
  const run = (): void => {
    prepare()
    workFor(share)
  }
  return work.attempt(run) === TOO_COSTLY
}

test('the CPU time of each command decides, and not its estimates', () => {
  assert.deepEqual([isRefused(0.9), isRefused(1.1), isRefused(0.9)], [false, true, false])
})

test('work that is still to come counts', () => {
  assert(isRefused(0.6, () => work.reserve(MAX_WORK_NS / 2)))
})

test('a command that has written is completed', () => {
  assert(!isRefused(2, () => work.commit()))
})

test('the commands of a transaction share the budget, but a short one is never refused', () => {
  assert.deepEqual(
    work.share(() => [isRefused(0.6), isRefused(0.6), isRefused(0.005)]),
    [false, true, false],
  )
})

test('memory is limited, and freed when the command ends', () => {
  const buffers: Buffer[] = []
  assert(
    isRefused(0, () => {
      while (buffers.length < 3) buffers.push(work.allocate(50e6))
    }),
  )
  assert.deepEqual(
    buffers.map(({ length }) => length),
    [0, 0],
  )
})

test('the backlog of replicas leaves less memory, but enough for most commands', () => {
  backlogBytes = 200e6
  const refusals = [30e6, 50e6].map((bytes) => isRefused(0, () => void work.allocate(bytes)))
  backlogBytes = 0
  assert.deepEqual(refusals, [false, true])
})

test.run()
