/**
 * Leased fills: clients that cache the records of a database under leases. A client with a token
 * reads the record, computes for some time, and stores the value. It may be too slow, or die. Other
 * clients change a record, and then delete its key or invalidate its prefix or its tag.
 *
 * Each record is used for a few seconds only, so what a failure did to its key is still there at
 * rest.
 */
import { AckMode, Condition, Op, type Operation } from '../../../../src/cache/operation.ts'
import { askForLease } from '../../../../src/cache/stampede-leases.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import { leaseKey } from '../../../../src/model/stored-key.ts'
import { tagList } from '../../../../src/model/tags.ts'
import { formatVersion, type Version } from '../../../../src/model/version.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { Asked, deleteOf, operationOf, setOf, type Told } from '../../../support/operations.ts'
import type { Exemptions } from '../exemptions.ts'
import { mayRefuse, type Plan } from '../plan.ts'
import { type Span, seconds } from '../timeline.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'
import { ClientLoop, TIMEOUT_MS } from './client-loop.ts'

/** The prefix of their keys. */
export const FILL_PREFIX = 'filled-'
/** Many clients wait during a failure, and others must go on. */
const LOOPS = 3
/** Longer than a failover. */
const LEASE_MS = 5000
const NEW_RECORD_MS = 700
const RECORDS_IN_USE = 10
const CHANGE_SHARE = 0.04
const SLOW_SHARE = 0.6
const DYING_SHARE = 0.1
/** A lease is over at rest this long after its time, whatever the clocks did. */
const REST_MS = 500
/** An invalidation also ends the leases of the next moments. */
const MARGIN_MS = 500

interface Lease extends Span {
  readonly token: Version
  /** The version of the record that its holder reads. */
  readonly version: number
  /** The member of the client's connection. */
  readonly instance: Instance | null
}

interface Change extends Span {
  /** The version of the record after the change. */
  readonly version: number
  /** A replica has the deletion, or all members have the invalidation. */
  isConfirmed: boolean
}

interface Row {
  /** Also the prefix and the tag of the record. */
  readonly key: string
  /** When it was first used. */
  readonly fromMs: number
  readonly leases: Lease[]
  readonly changes: Change[]
  readonly fills: Span[]
}

interface LeasedFillsParts {
  readonly exemptions: Exemptions
  readonly trace: Trace
  readonly verdict: Verdict
}

export class LeasedFills {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: LeasedFillsParts
  readonly #random: SeededRandom
  readonly #loop: ClientLoop
  readonly #rows = new Map<number, Row>()
  /** Computations that have ended. The next free client stores their values. */
  readonly #computed: (() => void)[] = []

  constructor(cluster: Cluster, plan: Plan, parts: LeasedFillsParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#random = new SeededRandom(plan.seed ^ 0x1ea5e)
    this.#loop = new ClientLoop(cluster, this.#random, () => this.#next())
  }

  /** The keys that are in use. */
  get keys(): string[] {
    const last = Math.floor(this.#cluster.clock.now() / NEW_RECORD_MS)
    return Array.from({ length: 2 * RECORDS_IN_USE }, (_, i) => keyOf(last + i - RECORDS_IN_USE))
  }

  start(): void {
    if (this.#plan.leasedFills) for (let i = 0; i < LOOPS; i++) this.#loop.start()
  }

  stop(): void {
    this.#loop.stop()
  }

  get idle(): boolean {
    return this.#loop.idle
  }

  /** At rest, when all leases have ended. */
  judge(): void {
    if (!this.#plan.leasedFills) return
    this.#cluster.clock.advance(LEASE_MS + REST_MS)
    for (const row of this.#rows.values()) {
      this.#execute(leaseOf(row), (told, span, _instance, state) => {
        if (told?.entry) this.#judgeValue(row, told.entry.value, span)
        else if (told?.token == null && !mayRefuse(this.#plan, state))
          this.#parts.verdict.brokenUnless(
            () => this.#parts.exemptions.ofTiming(REST_MS, { fromMs: row.fromMs, toMs: span.toMs }),
            'leases end',
            `${row.key} has no value and no free lease at rest`,
          )
      })
    }
    this.#cluster.runUntil(() => this.idle, 2 * TIMEOUT_MS, 'the keys of the leased fills to be read')
  }

  #next(): void {
    const fill = this.#computed.shift()
    const number = Math.floor(this.#cluster.clock.now() / NEW_RECORD_MS + this.#random.next() * RECORDS_IN_USE)
    const row = this.#rows.get(number) ?? {
      key: keyOf(number),
      fromMs: this.#cluster.clock.now(),
      leases: [],
      changes: [],
      fills: [],
    }
    this.#rows.set(number, row)
    if (fill !== undefined) fill()
    else if (this.#random.next() < CHANGE_SHARE) this.#change(row)
    else this.#read(row)
  }

  #read(row: Row): void {
    this.#execute(leaseOf(row), (told, span, instance) => {
      if (told?.entry) this.#judgeValue(row, told.entry.value, span)
      if (told?.token == null) return
      const lease = { ...span, token: told.token, version: row.changes.length, instance }
      for (const other of row.leases) this.#judgeLeases(row, other, lease)
      row.leases.push(lease)
      if (this.#random.next() < DYING_SHARE) return
      const computeMs = this.#random.next() * (this.#random.next() < SLOW_SHARE ? 1.5 * LEASE_MS : 200)
      this.#cluster.clock.after(computeMs, () => this.#computed.push(() => this.#fill(row, lease)))
    })
  }

  #fill(row: Row, lease: Lease): void {
    const { ms, counter, writer } = lease.token
    const operation = setOf(row.key, String(lease.version), { condition: Condition.IfLease, ms, counter, writer })
    const judge = (told: Told | null, { fromMs, toMs }: Span): void => {
      const lateMs = Math.round(fromMs - lease.toMs - LEASE_MS)
      if (told?.written && lateMs > 0)
        this.#parts.verdict.brokenUnless(
          () => this.#parts.exemptions.ofTiming(lateMs, { fromMs: lease.fromMs, toMs }),
          'leases end',
          `${row.key} is filled ${lateMs} ms after the end of the lease`,
        )
    }
    row.fills.push(this.#execute(operation.setTags(tagList([Buffer.from(row.key)])), judge, lease.instance))
  }

  #change(row: Row): void {
    const { clock, instances } = this.#cluster
    const change = {
      fromMs: clock.now(),
      toMs: Number.POSITIVE_INFINITY,
      version: row.changes.length + 1,
      isConfirmed: false,
    }
    row.changes.push(change)
    const name = Buffer.from(row.key)
    const by = ['key', 'prefix', 'tag'][Math.floor(3 * this.#random.next())]
    this.#loop.ask<boolean>(
      ({ node }, respond) => {
        const knowsAll = node.internals.replication.otherMembers().length + 1 === instances.size
        if (by === 'key')
          node.cache.execute(deleteOf(name, { ack: AckMode.Replica }), (error, _) => respond(error === null))
        else
          node.cache.invalidate(by === 'tag' ? { tags: [name] } : name, (_, result) =>
            respond(knowsAll && result?.unreached.length === 0),
          )
      },
      (instance, isConfirmed) => {
        this.#parts.trace.effect(
          `${instance?.name} answers change ${change.version} of ${row.key} by ${by} with ${isConfirmed}`,
        )
        if (isConfirmed) Object.assign(change, { isConfirmed, toMs: clock.now() })
      },
    )
  }

  /** A second lease needs a reason: the first has ended, or another side has granted it. */
  #judgeLeases(row: Row, one: Lease, other: Lease): void {
    const { exemptions } = this.#parts
    const both = { fromMs: Math.min(one.fromMs, other.fromMs), toMs: other.toMs }
    if ([...row.changes, ...row.fills].some(({ toMs }) => toMs + MARGIN_MS >= both.fromMs)) return
    this.#parts.verdict.brokenUnless(
      () =>
        exemptions.ofTiming(LEASE_MS - (both.toMs - both.fromMs), both) ||
        exemptions.ofEviction(leaseKey(Buffer.from(row.key)).toString(), both) ||
        exemptions.excuses({ key: row.key, write: one, seen: both, missingMs: both.toMs, fate: 'confirmed' }),
      'one lease at a time',
      `${row.key} has the leases ${formatVersion(one.token)} and ${formatVersion(other.token)}`,
    )
  }

  #judgeValue(row: Row, value: string, seen: Span): void {
    const { exemptions } = this.#parts
    const lease = row.leases.findLast(({ version }) => version === Number(value))
    const leasedMs = lease?.toMs ?? 0
    for (const change of row.changes) {
      if (!change.isConfirmed || change.version <= Number(value) || change.toMs >= seen.fromMs) continue
      this.#parts.verdict.brokenUnless(
        () =>
          exemptions.ofUndoing(row.key, change, seen) || exemptions.ofOrder(row.key, change.fromMs - leasedMs, change),
        'fills are current',
        `${row.key} has version ${value} of its record after change ${change.version} of ${seconds(change.fromMs)} s`,
      )
    }
  }

  /** `done` gets `null` after an error and without a response. */
  #execute(
    operation: Operation,
    done: (told: Told | null, span: Span, instance: Instance | null, state: string) => void,
    through: Instance | null = null,
  ): Span {
    const { clock } = this.#cluster
    const span = { fromMs: clock.now(), toMs: Number.POSITIVE_INFINITY }
    const asked = new Asked()
    this.#loop.ask<Told | null>(
      ({ node }, respond) =>
        node.cache.execute(operation, (error, outcome) => {
          asked.answer(error, outcome)
          respond(asked.told)
        }),
      (instance, told) => {
        if (told !== null) span.toMs = clock.now()
        const what = `${operation.code === Op.Lease ? 'read' : 'fill'} of ${operation.keyBytes()}`
        this.#parts.trace.effect(
          `${instance?.name} answers ${what} with ${asked.state} ${told?.written} ${told?.version}`,
        )
        done(told, span, instance, asked.state)
      },
      through,
    )
    return span
  }
}

function keyOf(number: number): string {
  return `${FILL_PREFIX}${number}:`
}

function leaseOf({ key }: Row): Operation {
  return askForLease(operationOf(Op.Lease, key), { leaseMs: LEASE_MS, refreshMs: 0 })
}
