/**
 * Operations that must not be executed twice, sent through any member while members join and leave:
 * increments, appends, conditional sets and transactions. Cursor scans run at the same time. After
 * planned transfers, every count is exact. A crash may lose recently acknowledged operations, but
 * never adds one.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Condition, Flag, Op, type Operation, type Outcome } from '../../src/cache/operation.ts'
import { randomBelow } from '../../src/lib/random.ts'
import type { CacheError } from '../../src/model/errors.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { getOf, operationOf, setOf } from '../support/operations.ts'

const test = suite('simulation: operations')

const COUNTERS = 8
const CLIENTS = 24
const INTERVAL_MS = 60
/** Longer than any response may take. */
const CLIENT_TIMEOUT_MS = 8000
const STABLE_KEYS = 400
/** Errors that say that nothing was executed. */
const NOT_EXECUTED: readonly string[] = ['TRY_AGAIN', 'BUSY', 'CROSS_SLOT']

/** The clients' view of a counter: a sum, the length of a list, or a compare-and-set value. */
interface Counter {
  readonly key: string
  acknowledged: number
  unknown: number
  /** The values that the responses returned. */
  readonly answers: number[]
}

type Kind = 'increment' | 'append' | 'transaction' | 'compare'
const KINDS: readonly Kind[] = ['increment', 'append', 'transaction', 'compare']

class CounterClients {
  readonly counters = new Map<Kind, Counter[]>()
  readonly errors = new Map<string, number>()
  readonly violations: string[] = []
  /** By lock: how many clients acquired it, and how many do not know the outcome. */
  readonly locks = new Map<string, { won: number; unknown: number }>()
  /** Number of completed cursor scans. */
  scans = 0
  requests = 0
  readonly #cluster: Cluster
  #inFlight = 0
  #stopped = false
  #lock = 0
  readonly #stable: ReadonlySet<string>

  constructor(run: Cluster, stable: readonly string[]) {
    this.#cluster = run
    this.#stable = new Set(stable)
    for (const kind of KINDS) {
      const list = Array.from({ length: COUNTERS }, (_, i) => ({
        key: `{${kind}-${i}}n`,
        acknowledged: 0,
        unknown: 0,
        answers: [],
      }))
      this.counters.set(kind, list)
    }
    for (let i = 0; i < CLIENTS; i++) this.#later(() => this.#act(KINDS[i % KINDS.length] as Kind))
    this.#later(() => this.#scan(0, []))
  }

  /** The current number of acknowledged operations for each counter. */
  acknowledged(): Map<string, number> {
    return new Map([...this.counters.values()].flat().map(({ key, acknowledged }) => [key, acknowledged]))
  }

  stop(): void {
    this.#stopped = true
    this.#cluster.runUntil(() => this.#inFlight === 0, 2 * CLIENT_TIMEOUT_MS, 'the clients to end')
  }

  /** Reads the final values of the counters through every member. The members must agree. */
  values(): Map<string, number> {
    const values = new Map<string, number>()
    let open = 0
    for (const [kind, counters] of this.counters) {
      for (const { key } of counters) {
        for (const instance of this.#cluster.instances.values()) {
          open++
          get(instance, key, (error, text = '') => {
            open--
            const value = kind === 'append' ? tokensOf(text).length : Number(text)
            if (error !== null) this.violations.push(`${key} through ${instance.name} after the run: ${error.message}`)
            else if (values.has(key) && values.get(key) !== value)
              this.violations.push(`${key}: ${values.get(key)} and ${value} after the run`)
            values.set(key, value)
            if (kind === 'append' && new Set(tokensOf(text)).size !== value)
              this.violations.push(`${key}: a piece appended twice in ${text}`)
          })
        }
      }
    }
    this.#cluster.runUntil(() => open === 0, 10_000, 'all counters to be read')
    return values
  }

  #act(kind: Kind): void {
    if (this.#stopped) return
    const counter = this.counters.get(kind)?.[randomBelow(this.#cluster.random, COUNTERS)] as Counter
    const again = (): void => this.#later(() => this.#act(kind))
    if (kind === 'increment') this.#count(counter, [operationOf(Op.Increment, counter.key, '1')], again)
    else if (kind === 'append')
      this.#count(counter, [operationOf(Op.Append, counter.key, `${++this.requests},`)], again)
    else if (kind === 'compare') this.#compareAndSet(counter, again)
    else {
      const twin = `${counter.key}-twin`
      const both = [counter.key, twin].map((key) => operationOf(Op.Increment, key, '1'))
      this.#count(counter, [...both, getOf(twin), getOf(counter.key)], again)
    }
    if (kind === 'increment') this.#race()
  }

  /** Two clients try to acquire a lock at the same time. One of them must get it. */
  #race(): void {
    const key = `lock-${this.#lock++}`
    const lock = { won: 0, unknown: 0 }
    this.locks.set(key, lock)
    for (let i = 0; i < 2; i++) {
      this.#request(
        [setOf(key, `${i}`, { condition: Condition.IfAbsent, flags: Flag.WantOld })],
        ([outcome]) => {
          if (outcome?.written) lock.won++
        },
        (executed) => {
          if (executed === 'unknown') lock.unknown++
        },
      )
    }
  }

  #count(counter: Counter, operations: readonly Operation[], then: () => void): void {
    this.#request(
      operations,
      (outcomes) => {
        counter.acknowledged++
        const [first, second] = outcomes
        if (first?.entry) counter.answers.push(Number(first.entry.valueBytes()))
        if (operations.length > 1) {
          const seen = outcomes.map((outcome) => outcome.entry?.valueBytes().toString())
          if (second === undefined || new Set(seen).size !== 1)
            this.violations.push(`${counter.key}: a transaction saw ${seen.join(', ')}`)
        }
      },
      (executed) => {
        if (executed === 'unknown') counter.unknown++
        then()
      },
    )
  }

  /** Reads the counter, and sets the next number if the version has not changed. */
  #compareAndSet(counter: Counter, then: () => void): void {
    let read: { number: number; ms: number; counter: number; writer: string } | null = null
    this.#request(
      [getOf(counter.key)],
      ([outcome]) => {
        const number = Number(outcome?.entry?.valueBytes() ?? 0)
        read = { number, ms: outcome?.ms ?? 0, counter: outcome?.counter ?? 0, writer: outcome?.writer ?? '' }
      },
      () => {
        if (read === null) {
          then()
          return
        }
        const { number, ...version } = read
        const operation = setOf(counter.key, String(number + 1), {
          condition: number === 0 ? Condition.IfAbsent : Condition.IfVersion,
          ...version,
        })
        this.#request(
          [operation],
          ([outcome]) => {
            if (!outcome?.written) return
            counter.acknowledged++
            counter.answers.push(number + 1)
          },
          (executed) => {
            if (executed === 'unknown') counter.unknown++
            then()
          },
        )
      },
    )
  }

  /** Reads each page through a random member. Every stable key must appear once. */
  #scan(cursor: number, seenKeys: string[]): void {
    if (this.#stopped) return
    const instance = this.#randomMember()
    if (instance === undefined) {
      this.#later(() => this.#scan(cursor, seenKeys))
      return
    }
    let finished = false
    const finish = (fn: () => void): void => {
      if (finished) return
      finished = true
      timer.cancel()
      this.#later(fn)
    }
    const timer = this.#cluster.clock.after(CLIENT_TIMEOUT_MS, () => finish(() => this.#scan(cursor, seenKeys)))
    instance.node.cache.scanSlots(cursor, 40, (error, page) => {
      if (page === null) {
        this.#noteError(`scan ${error?.code}`)
        finish(() => this.#scan(cursor, seenKeys))
        return
      }
      if (finished) return
      for (const entry of page.entries) {
        const key = entry.key.toString('utf8', entry.keyStart, entry.keyEnd)
        if (this.#stable.has(key)) seenKeys.push(key)
      }
      if (page.cursor === 0) this.#checkScan(seenKeys)
      finish(() => this.#scan(page.cursor, page.cursor === 0 ? [] : seenKeys))
    })
  }

  #checkScan(seenKeys: readonly string[]): void {
    this.scans++
    const distinct = new Set(seenKeys)
    if (seenKeys.length !== distinct.size)
      this.violations.push(`a scan returned ${seenKeys.length - distinct.size} keys twice`)
    if (distinct.size !== this.#stable.size)
      this.violations.push(`a scan missed ${this.#stable.size - distinct.size} keys`)
  }

  /**
   * Calls `onSuccess` with the outcomes if the request succeeds. Always calls `then` afterwards.
   */
  #request(
    operations: readonly Operation[],
    onSuccess: (outcomes: readonly Outcome[]) => void,
    then: (executed: 'yes' | 'no' | 'unknown') => void,
  ): void {
    const instance = this.#randomMember()
    if (instance === undefined) {
      then('no')
      return
    }
    this.#inFlight++
    let finished = false
    const finish = (executed: 'yes' | 'no' | 'unknown'): void => {
      finished = true
      this.#inFlight--
      timer.cancel()
      then(executed)
    }
    const timer = this.#cluster.clock.after(CLIENT_TIMEOUT_MS, () => {
      this.#noteError('no answer')
      finish('unknown')
    })
    const answered = (error: CacheError | null, outcomes: readonly Outcome[]): void => {
      if (finished) {
        this.violations.push(`${operations[0]?.key} through ${instance.name}: answered twice or late`)
        return
      }
      if (error === null) onSuccess(outcomes)
      else this.#noteError(error.code)
      finish(error === null ? 'yes' : NOT_EXECUTED.includes(error.code) ? 'no' : 'unknown')
    }
    const [only] = operations
    if (operations.length === 1 && only !== undefined) {
      instance.node.cache.execute(only, (error, outcome) => answered(error, outcome === null ? [] : [outcome]))
      return
    }
    const outcomes: Outcome[] = []
    instance.node.cache.transact(
      operations,
      (_index, outcome) => outcomes.push({ ...outcome, entry: outcome.entry?.copy() ?? null }),
      (error) => answered(error, outcomes),
    )
  }

  #randomMember(): Instance | undefined {
    const instances = [...this.#cluster.instances.values()].filter(({ accepting }) => accepting)
    return instances[randomBelow(this.#cluster.random, instances.length)]
  }

  #noteError(code: string): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1)
  }

  #later(fn: () => void): void {
    this.#cluster.clock.after(INTERVAL_MS * (0.5 + this.#cluster.random.next()), fn)
  }
}

function tokensOf(text: string): string[] {
  return text.split(',').slice(0, -1)
}

function started(seed: number): { run: Cluster; clients: CounterClients } {
  const run = cluster({ nodes: 3, seed, network: { loss: seed % 2 === 0 ? 0.02 : 0, maxDelayMs: 1 + (seed % 5) } })
  run.startAll()
  run.untilReady()
  const stable = Array.from({ length: STABLE_KEYS }, (_, i) => (i % 4 === 0 ? `{stable}${i}` : `stable-${i}`))
  let written = 0
  for (const [i, key] of stable.entries()) {
    set(run.instance(`jackdaw-${i % 3}`), key, key, (error) => {
      assert.is(error, null)
      written++
    })
  }
  run.runUntil(() => written === STABLE_KEYS, 5000, 'the stable keys to be written')
  run.clock.advance(2000)
  return { run, clients: new CounterClients(run, stable) }
}

function allCounters(clients: CounterClients): Counter[] {
  return [...clients.counters.values()].flat()
}

for (let seed = 1; seed <= 2; seed++) {
  test(`during a rolling update, each operation is applied once and each scan returns every key once (seed ${seed})`, () => {
    const { run, clients } = started(seed)
    let rolled = false
    run.roll(() => {
      rolled = true
    })
    run.runUntil(() => rolled, 300_000, 'the roll to end', 100)
    clients.stop()
    run.untilAgreed()
    const values = clients.values()
    assert.equal(clients.violations.slice(0, 10), [])
    assert.equal([...clients.errors], [])
    for (const { key, acknowledged, unknown, answers } of allCounters(clients)) {
      assert.is(values.get(key), acknowledged, `${key} (${unknown} unknown)`)
      assert.is(new Set(answers).size, answers.length, `${key}: no sum is returned twice`)
      assert.ok(acknowledged > 20, `${key}: ${acknowledged}`)
    }
    for (const [key, { won }] of clients.locks) assert.is(won, 1, key)
    assert.ok(clients.scans > 10, `${clients.scans} scans`)
    run.close()
  })
}

for (let seed = 11; seed <= 13; seed++) {
  test(`if a member is killed, no operation is applied twice and older operations survive (seed ${seed})`, () => {
    const { run, clients } = started(seed)
    run.clock.advance(3000)
    const longBefore = clients.acknowledged()
    run.clock.advance(2000)
    const victim = `jackdaw-${seed % 3}`
    run.kill(victim, seed % 2 === 0)
    run.clock.advance(run.random.next() * 6000)
    run.start(victim)
    run.clock.advance(20_000)
    const afterwards = clients.acknowledged()
    run.clock.advance(3000)
    clients.stop()
    run.untilAgreed(90_000)
    const values = clients.values()
    const violations = clients.violations.filter((text) => !text.includes('answered twice or late'))
    assert.equal(violations.slice(0, 10), [])
    for (const { key, acknowledged, unknown } of allCounters(clients)) {
      const value = values.get(key) ?? 0
      const certain = (longBefore.get(key) ?? 0) + (acknowledged - (afterwards.get(key) ?? 0))
      assert.ok(
        value <= acknowledged + unknown,
        `${key}: ${value} of ${acknowledged} acknowledged and ${unknown} unknown`,
      )
      assert.ok(value >= certain, `${key}: ${value}, although ${certain} were acknowledged long before or after`)
    }
    // A lock that only the killed member knew of may be acquired again.
    const wonTwice = [...clients.locks.values()].filter(({ won }) => won > 1).length
    assert.ok(wonTwice <= 2, `${wonTwice} locks`)
    assert.ok(clients.scans > 10, `${clients.scans} scans`)
    run.close()
  })
}

for (let seed = 21; seed <= 23; seed++) {
  test(`if a link loses responses, no operation is applied twice and no acknowledged one is lost (seed ${seed})`, () => {
    const { run, clients } = started(seed)
    run.clock.advance(2000)
    // Requests arrive and are executed, but their responses are lost.
    const [callee, caller] = [run.instance(`jackdaw-${seed % 3}`), run.instance(`jackdaw-${(seed + 1) % 3}`)]
    for (let i = 0; i < 2; i++) {
      run.network.cut(callee.host, caller.host)
      run.clock.advance(4500)
      run.network.joinAll()
      run.clock.advance(6000)
    }
    clients.stop()
    run.untilAgreed(90_000)
    const values = clients.values()
    assert.equal(clients.violations.slice(0, 10), [])
    let unknownOutcomes = 0
    for (const { key, acknowledged, unknown, answers } of allCounters(clients)) {
      const value = values.get(key) ?? 0
      assert.ok(value >= acknowledged, `${key}: ${value} of ${acknowledged} acknowledged`)
      assert.ok(
        value <= acknowledged + unknown,
        `${key}: ${value} of ${acknowledged} acknowledged and ${unknown} unknown`,
      )
      assert.is(new Set(answers).size, answers.length, `${key}: no sum is returned twice`)
      unknownOutcomes += unknown
    }
    assert.ok(unknownOutcomes > 0, 'responses were lost')
    for (const [key, { won, unknown }] of clients.locks)
      assert.ok(won === 1 || (won === 0 && unknown > 0), `${key}: ${won} won`)
    run.close()
  })
}

test('the same seed gives the same run', () => {
  const once = (): string => {
    const { run, clients } = started(31)
    run.clock.advance(3000)
    clients.stop()
    const trace = `${run.clock.now()} ${clients.requests} ${JSON.stringify([...clients.acknowledged()])}`
    run.close()
    return trace
  }
  assert.is(once(), once())
})

test.run()
