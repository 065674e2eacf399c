/**
 * Scripts: clients that run Lua scripts, as EVAL does. Each run appends its own number to all keys
 * of a group and returns their values. Half of the groups have all keys in one slot, the others in
 * several. So each number must be in all keys of its group exactly once, or in none.
 */
import { AckMode } from '../../../../src/cache/operation.ts'
import { scriptSession } from '../../../../src/commands/scripts/script-session.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { commandsOf } from '../../../support/pipeline-scene.ts'
import type { Exemptions } from '../exemptions.ts'
import { mayRefuse, type Plan } from '../plan.ts'
import type { Span } from '../timeline.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'
import { ClientLoop, TIMEOUT_MS } from './client-loop.ts'

/** Appends the argument, if there is one, and returns the values. */
const SCRIPT = Buffer.from(`
  local values = {}
  for i, key in ipairs(KEYS) do
    if ARGV[1] then redis.call('APPEND', key, ARGV[1] .. ' ') end
    values[i] = redis.call('GET', key) or ''
  end
  return table.concat(values, ',')
`)
const GROUPS: readonly (readonly string[])[] = [
  ['{script-0}a', '{script-0}b'],
  ['{script-1}a', '{script-1}b'],
  ['script-2a', 'script-2b', 'script-2c'],
  ['script-3a', 'script-3b'],
]
/** Error replies which say that nothing was executed. */
const UNWRITTEN = /^-(TRYAGAIN|NOREPLICAS|CLUSTERDOWN|OOM) /

interface Run {
  readonly group: readonly string[]
  status: 'acknowledged' | 'refused' | 'unknown'
  span: Span
}

interface ScriptsParts {
  readonly exemptions: Exemptions
  readonly trace: Trace
  readonly verdict: Verdict
}

export class Scripts {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: ScriptsParts
  readonly #random: SeededRandom
  /** The index is the number that the run appends. */
  readonly #runs: Run[] = []
  readonly #loop: ClientLoop

  constructor(cluster: Cluster, plan: Plan, parts: ScriptsParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#random = new SeededRandom(plan.seed ^ 0x5c21)
    this.#loop = new ClientLoop(cluster, this.#random, () => this.#next())
  }

  /** Lets a member run scripts. */
  started(instance: Instance): void {
    commandsOf(instance)
  }

  start(): void {
    if (this.#plan.scripts) this.#loop.start()
  }

  stop(): void {
    this.#loop.stop()
  }

  get idle(): boolean {
    return this.#loop.idle
  }

  /** Checks all groups after the run. */
  judge(): void {
    if (!this.#plan.scripts) return
    for (const group of GROUPS)
      this.#ask(group, null, (reply, seen) => {
        const values = valuesOf(reply)
        if (values === null)
          this.#parts.verdict.broken('members converge', `${group} cannot be read after the run: ${reply}`)
        else
          for (const [number, run] of this.#runs.entries())
            if (run.group === group) this.#judgeRun(number, run, values, seen)
      })
    this.#cluster.runUntil(() => this.idle, 2 * TIMEOUT_MS, 'the keys of scripts to be read')
  }

  #judgeRun(number: number, { group, status, span }: Run, values: readonly string[][], seen: Span): void {
    const counts = values.map((numbers) => numbers.filter((one) => one === String(number)).length)
    const most = Math.max(...counts)
    const isLost = (key: string, i: number): boolean =>
      counts[i] === 0 && !this.#parts.exemptions.ofLoss(key, span, seen)
    // A script over several slots whose outcome is unknown may have been written in part.
    const isWhole = status === 'acknowledged' || (most > 0 && isOneSlot(group))
    if (most > 1 || (most > 0 && status === 'refused') || (isWhole && group.some(isLost)))
      this.#parts.verdict.broken('scripts are atomic', `${status} run ${number} is in ${group}: ${counts} times`)
  }

  #next(): void {
    const group = GROUPS[Math.floor(this.#random.next() * GROUPS.length)] as readonly string[]
    const run: Run = { group, status: 'unknown', span: { fromMs: 0, toMs: 0 } }
    const number = this.#runs.push(run) - 1
    this.#ask(group, number, (reply, span) => {
      run.span = span
      const values = valuesOf(reply)
      if (values !== null) run.status = 'acknowledged'
      else if (UNWRITTEN.test(reply)) run.status = 'refused'
      if (!this.#plan.strict.flawless) return
      const isFull =
        (reply.startsWith('-OOM') && mayRefuse(this.#plan, 'OUT_OF_MEMORY')) ||
        (reply.startsWith('-NOTCONFIRMED') && group.some((key) => this.#parts.exemptions.ofConfirmation(key, span)))
      if (values === null && !isFull && !(reply.startsWith('-NOREPLICAS') && this.#loop.isAlone))
        this.#parts.verdict.broken('planned changes lose nothing', `run ${number} on ${group}: ${reply}`)
      const isEvicted = (key: string): boolean => this.#parts.exemptions.ofEviction(key, { fromMs: 0, toMs: span.toMs })
      if (values?.some((value) => value.join() !== values[0]?.join()) && !group.some(isEvicted))
        this.#parts.verdict.broken('scripts are atomic', `run ${number} on ${group} sees a part of another one`)
    })
  }

  /** Runs the script at any member. `done` gets its reply, or an empty one. */
  #ask(group: readonly string[], number: number | null, done: (reply: string, span: Span) => void): void {
    const keys = group.map((key) => Buffer.from(key))
    const args = number === null ? [] : [Buffer.from(String(number))]
    this.#loop.ask<string>(
      (instance, respond) => {
        const { server, cache } = commandsOf(instance)
        const session = scriptSession(server, cache, 'default')
        session.ack = AckMode.Replica
        server.scripts.run({ session, script: SCRIPT, isSha: false, keys, args, readOnly: false }, (reply) =>
          respond(typeof reply === 'string' ? `-${reply}` : reply.toString()),
        )
      },
      (instance, response, span) => {
        const reply = instance === null ? '-TRYAGAIN no member is ready' : (response ?? '')
        this.#parts.trace.effect(`${instance?.name} answers run ${number} on ${group} with ${reply.slice(0, 40)}`)
        done(reply, span)
      },
    )
  }
}

function isOneSlot(group: readonly string[]): boolean {
  return group[0]?.startsWith('{') === true
}

/** The numbers in each key. `null` for an error. */
function valuesOf(reply: string): string[][] | null {
  if (!reply.startsWith('$')) return null
  const text = reply.slice(reply.indexOf('\n') + 1).trimEnd()
  return text.split(',').map((value) => value.split(' ').filter((one) => one !== ''))
}
