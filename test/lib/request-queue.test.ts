import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RoundRobinQueue, STEP_MS } from '../../src/lib/request-queue.ts'

const test = suite('request queue')

/** An event loop whose time passes only in steps, and in the other work of a turn. */
class Loop {
  readonly queue = new RoundRobinQueue({ now: () => this.#nowMs, soon: (fn) => this.#due.push(fn) })
  readonly #due: (() => void)[] = []
  /** The time that the latest step was given. */
  allowedMs = 0
  #nowMs = 0
  #steps = ''

  get due(): number {
    return this.#due.length
  }

  spend(ms: number): void {
    this.#nowMs += ms
  }

  /** Starts an endless request for each letter. */
  start(names: string, stepMs: number): this {
    for (const name of names) {
      const step = (): void => {
        this.allowedMs = this.queue.stepEndMs - this.#nowMs
        this.#nowMs += stepMs
        this.#steps += name
        this.queue.add(step)
      }
      this.queue.add(step)
    }
    return this
  }

  /** Returns the names of the steps that have run. */
  turn(otherMs: number = 0): string {
    this.#nowMs += otherMs
    this.#steps = ''
    for (const fn of this.#due.splice(0)) fn()
    assert.is(this.queue.stepEndMs, Number.POSITIVE_INFINITY)
    return this.#steps
  }

  turns(count: number): string {
    return Array.from({ length: count }, () => this.turn() || '-').join(' ')
  }
}

test('requests share the budget of a turn, and leave the next turns to short requests', () => {
  const loop = new Loop().start('abcde', STEP_MS / 2)
  assert.is(loop.turns(9), 'ab - - - cd - - - ea')
})

test('few requests get longer steps', () => {
  const loops = ['a', 'ab', 'abcdefgh'].map((names) => new Loop().start(names, 1))
  for (const loop of loops) loop.turn()
  assert.equal(
    loops.map(({ allowedMs }) => allowedMs),
    [2, 1, STEP_MS],
  )
})

test('a step above the budget runs alone, and leaves no debt', () => {
  const loop = new Loop().start('ab', 100)
  assert.is(loop.turns(9), 'a - - - b - - - a')
})

test('a request has at most one step in a turn', () => {
  assert.is(new Loop().start('ab', STEP_MS / 8).turns(2), 'ab ab')
})

test('the budget grows with the other work of a turn, up to a limit', () => {
  const loop = new Loop().start('x'.repeat(50), 1)
  assert.equal([loop.turn(12).length, loop.turn(5000).length], [3, 10])
})

test('the budget does not grow with the time before a request was added', () => {
  const loop = new Loop()
  loop.turn(1000)
  assert.is(loop.start('ab', 1).turn(), 'a')
})

test('an empty queue needs no turns, and the next request runs in the next turn', () => {
  const loop = new Loop()
  loop.queue.add(() => loop.spend(100))
  loop.turn()
  assert.is(loop.due, 0)
  assert.is(loop.start('a', 0).turn(), 'a')
})

test('the step of async code ends its turn', async () => {
  const loop = new Loop().start('a', 0)
  const waited = loop.queue.wait()
  assert.is(loop.start('b', 0).turn(), 'a')
  await waited
  assert.is(loop.turns(4), '- - - ba')
})

test.run()
