/** Three members with a request router each. `b` is the primary of all slots. */

import { Counters } from '../../src/cache/counters.ts'
import { DiskWait } from '../../src/cache/execute/disk-wait.ts'
import { Executor } from '../../src/cache/execute/executor.ts'
import { OperationRunner } from '../../src/cache/execute/operation-runner.ts'
import { Op, type Operation } from '../../src/cache/operation.ts'
import { operationRequest, transactionRequest } from '../../src/cache/remote/remote-request.ts'
import { RequestRouter } from '../../src/cache/remote/request-router.ts'
import { ReplicaReads } from '../../src/cache/replica-reads.ts'
import { slotOf } from '../../src/model/slot.ts'
import type { StoreOptions } from '../../src/store/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { singleMemberInfo } from '../support/fake-topology.ts'
import { type AskedTransaction, askTransaction, type Change, operationOf } from '../support/operations.ts'
import { FakeMember, FakeNetwork, gateOf } from './fakes.ts'

export const TIMEOUT_MS = 5000
export const MIB = 1024 * 1024

export interface Asked {
  /** `pending`, an error's code, `hit value`, `miss`, `existed` or `new`. */
  outcome: string
  times: number
}

export class Member extends FakeMember {
  readonly router: RequestRouter
  readonly counters = new Counters()
  readonly #executor: Executor

  constructor(name: string, network: FakeNetwork, options: Partial<StoreOptions> = {}) {
    super(name, network, options)
    this.hybrid.settled = true
    const gate = gateOf(this.context())
    this.#executor = new Executor(
      new OperationRunner(this.store, this, this.hybrid, () => name, 16 * MIB),
      this,
      new DiskWait(this.store),
      gate,
    )
    const reads = new ReplicaReads(this.context(), singleMemberInfo(name), this.counters)
    this.router = new RequestRouter(this.context(TIMEOUT_MS), this.#executor, gate, reads, this.counters)
  }

  run(code: Op, key: string, value: string = '', change: Change = {}): Asked {
    const asked = { outcome: 'pending', times: 0 }
    const operation = operationOf(code, key, value, change)
    const request = operationRequest(operation, slotOf(operation.key), this.#executor, (error, outcome) => {
      asked.times++
      if (error !== null) asked.outcome = error.code
      else if (outcome?.entry) asked.outcome = `hit ${outcome.entry.valueBytes()}`
      else if (code === Op.Get) asked.outcome = 'miss'
      else asked.outcome = outcome?.existed ? 'existed' : 'new'
    })
    this.router.run(request)
    return asked
  }

  transact(list: readonly Operation[]): AskedTransaction {
    const slot = slotOf(list[0]?.key as Buffer)
    return askTransaction(
      { transact: (_list, each, done) => this.router.run(transactionRequest(list, slot, this.#executor, each, done)) },
      list,
    )
  }

  get(key: string): Asked {
    return this.run(Op.Get, key)
  }

  set(key: string, value: string): Asked {
    return this.run(Op.Set, key, value)
  }
}

export interface Trio {
  readonly clock: FakeClock
  readonly network: FakeNetwork
  readonly a: Member
  readonly b: Member
  readonly c: Member
}

/** `b` is the primary of all slots, and all members know it. */
export function trio(options: Partial<StoreOptions> = {}): Trio {
  const clock = new FakeClock()
  const network = new FakeNetwork(clock)
  const [a, b, c] = [new Member('a', network), new Member('b', network, options), new Member('c', network)]
  a.otherwise = 'b'
  c.otherwise = 'b'
  return { clock, network, a, b, c }
}

export { term } from '../support/terms.ts'

export const SLOT = slotOf(Buffer.from('k'))
