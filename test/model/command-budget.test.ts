import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { budget, MAX_COMMAND_NS, TOO_COSTLY } from '../../src/model/command-budget.ts'

const test = suite('command budget')

let cpuNs = 0
let backlogBytes = 0
budget.watch(
  () => cpuNs,
  () => backlogBytes,
)

/** Works for this share of the budget, and estimates half as much. */
function workFor(share: number): void {
  for (let step = 0; step < 1000 * share; step++) {
    budget.spend(MAX_COMMAND_NS / 2000)
    cpuNs += MAX_COMMAND_NS / 1000
  }
}

function isRefused(share: number, prepare: () => void = () => {}): boolean {
  const run = (): void => {
    prepare()
    workFor(share)
  }
  return budget.attempt(run) === TOO_COSTLY
}

test('the CPU time of each command decides, and not its estimates', () => {
  assert.deepEqual([isRefused(0.9), isRefused(1.1), isRefused(0.9)], [false, true, false])
})

test('work that is still to come counts', () => {
  assert(isRefused(0.6, () => budget.reserve(MAX_COMMAND_NS / 2)))
})

test('a command that has written is completed', () => {
  assert(!isRefused(2, () => budget.commit()))
})

test('the commands of a transaction share the budget, but a short one is never refused', () => {
  assert.deepEqual(
    budget.share(() => [isRefused(0.6), isRefused(0.6), isRefused(0.005)]),
    [false, true, false],
  )
})

test('memory is limited, and freed when the command ends', () => {
  const buffers: Buffer[] = []
  assert(
    isRefused(0, () => {
      while (buffers.length < 3) buffers.push(budget.allocate(50e6))
    }),
  )
  assert.deepEqual(
    buffers.map(({ length }) => length),
    [0, 0],
  )
})

test('the backlog of replicas leaves less memory, but enough for most commands', () => {
  backlogBytes = 200e6
  const refusals = [30e6, 50e6].map((bytes) => isRefused(0, () => void budget.allocate(bytes)))
  backlogBytes = 0
  assert.deepEqual(refusals, [false, true])
})

test.run()
