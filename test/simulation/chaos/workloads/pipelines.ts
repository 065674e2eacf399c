/**
 * Pipelines: Redis clients that send many commands without waiting. Each write appends its position
 * in the pipeline to a key that only this pipeline uses. So every read must find rising numbers:
 * those of the acknowledged writes before it, and none of a later or a refused one. Messages must
 * rise at every member too.
 */
import { AckMode } from '../../../../src/cache/operation.ts'
import { randomBelow, SeededRandom } from '../../../../src/lib/random.ts'
import { clientMemory } from '../../../support/client-memory.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { commandsOf } from '../../../support/pipeline-scene.ts'
import { SimulatedConnection } from '../../../support/simulated-connection.ts'
import type { Exemptions } from '../exemptions.ts'
import { keyPrefixOf, type Plan } from '../plan.ts'
import type { Span } from '../timeline.ts'
import type { Verdict } from '../verdict.ts'
import { addressOf, ClientLoop } from './client-loop.ts'

const USES = 10
const APPEND = "EVAL redis.call('APPEND',KEYS[1],ARGV[1])return(redis.call('GET',KEYS[1])) 1"
/** Error replies which say that nothing was executed. */
const UNWRITTEN = /^-(TRYAGAIN|NOREPLICAS|CLUSTERDOWN|OOM|EXECABORT) /

interface Use {
  readonly commands: readonly string[]
  readonly writes?: true
  readonly reads?: true
}

export class Pipelines {
  readonly #plan: Plan
  readonly #exemptions: Exemptions
  readonly #verdict: Verdict
  readonly #random: SeededRandom
  readonly #loop: ClientLoop
  /** By the channel of a pipeline in progress: the messages that each member has received. */
  readonly #heard = new Map<string, Map<Instance, number[]>>()
  #count = 0

  constructor(cluster: Cluster, plan: Plan, exemptions: Exemptions, verdict: Verdict) {
    this.#plan = plan
    this.#exemptions = exemptions
    this.#verdict = verdict
    this.#random = new SeededRandom(plan.seed ^ 0x919e)
    this.#loop = new ClientLoop(cluster, this.#random, () => this.#next())
  }

  started(instance: Instance): void {
    if (!this.#plan.pipelines) return
    commandsOf(instance)
    instance.node.cache.cluster.subscribe((channel, message) => {
      this.#heard.get(String(channel))?.getOrInsert(instance, []).push(Number(message))
      return 0
    })
  }

  start(): void {
    if (this.#plan.pipelines) this.#loop.start()
  }

  stop(): void {
    this.#loop.stop()
  }

  get idle(): boolean {
    return this.#loop.idle
  }

  #next(): void {
    const random = this.#random
    if (random.next() < 0.5) {
      this.#loop.later()
      return
    }
    const name = `pipeline-${++this.#count}`
    const key = keyPrefixOf(this.#plan, this.#count) + name
    const uses = Array.from({ length: USES }, (_, i) => this.#use(name, i))
    const commands = [...uses.flatMap((use) => use.commands), `DEL ${name}`]
    const heard = this.#heard.getOrInsert(name, new Map())
    this.#loop.ask<readonly string[]>(
      (instance, respond) => {
        const memory = clientMemory(random.next() < 0.2 ? { totalBytes: 8000 } : {}, instance.clock)
        const connection = new SimulatedConnection(commandsOf(instance), memory)
        connection.session.select(addressOf(instance, key).cache.database)
        connection.session.ack = AckMode.Replica
        connection.session.maxStaleMs = random.next() < 0.3 ? 1000 : 0
        connection.commandsPerTurn = 1 + randomBelow(random, commands.length)
        connection.onReply = () => connection.replies.length === commands.length && respond(connection.replies)
        connection.send(commands)
      },
      (instance, all, span) => {
        this.#heard.delete(name)
        if (all === null) {
          const isOwed = this.#plan.strict.flawless && instance?.clock.dead === false
          if (isOwed) this.#verdict.broken('planned changes lose nothing', `${name} is not answered`)
          return
        }
        let end = 0
        const replies = uses.map((use) => {
          end += use.commands.length
          return all[end - 1] as string
        })
        this.#judgeReads(key, uses, replies, span)
        for (const numbers of heard.values())
          if (!rises(numbers.filter((i) => replies[i]?.startsWith(':'))))
            this.#verdict.broken('pipelines keep their order', `the messages of ${name} arrive as ${numbers}`)
      },
    )
  }

  #use(name: string, i: number): Use {
    const uses: Use[] = [
      { commands: [`APPEND ${name} <${i}>`], writes: true },
      { commands: [`${APPEND} ${name} <${i}>`], writes: true, reads: true },
      { commands: ['MULTI', `APPEND ${name} <${i}>`, `GET ${name}`, 'EXEC'], writes: true, reads: true },
      { commands: [`GET ${name}`], reads: true },
      { commands: [`MGET missing ${name}`], reads: true },
      { commands: [`PUBLISH ${name} ${i}`] },
    ]
    return uses[randomBelow(this.#random, uses.length)] as Use
  }

  #judgeReads(key: string, uses: readonly Use[], replies: readonly string[], span: Span): void {
    const hasSucceeded = (i: number): boolean => !replies[i]?.includes('-')
    for (const [at, reply] of replies.entries()) {
      if (!uses[at]?.reads || !hasSucceeded(at)) continue
      const seen = Array.from(reply.matchAll(/<(\d+)>/g), ([, number]) => Number(number))
      const what = `command ${at} on ${key} reads ${seen}: ${replies.join(' | ')}`
      // A write with an unknown outcome may still be under way when the next one is sent.
      const known = seen.filter((i) => !replies[i]?.startsWith('-OUTCOMEUNKNOWN'))
      if (!rises(known) || seen.some((i) => i > at)) this.#verdict.broken('pipelines keep their order', what)
      if (new Set(seen).size < seen.length || seen.some((i) => UNWRITTEN.test(replies[i] as string)))
        this.#verdict.broken('no phantom writes', what)
      if (uses.some(({ writes }, i) => writes && i <= at && hasSucceeded(i) && !seen.includes(i)))
        this.#verdict.brokenUnless(() => this.#exemptions.ofLoss(key, span, span), 'pipelines keep their order', what)
    }
  }
}

function rises(numbers: readonly number[]): boolean {
  return numbers.every((number, i) => number > (numbers[i - 1] ?? -1))
}
