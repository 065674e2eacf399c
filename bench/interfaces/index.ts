/**
 * The interfaces: the CPU time of each request of HTTP, gRPC, the text protocol, the Node.js client
 * and the command line, divided by that of the same work with Redis commands on the same cluster. A
 * ratio is the price of an interface. The sweep compares the Redis commands with Valkey's.
 */
import { freePorts } from '../../test/support/free-ports.ts'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import { decimals, ratioText, type Section } from '../report.ts'
import { inTurn, median, type Plan, Samples } from '../rounds.ts'
import { childrenMicros } from '../server-process.ts'
import { Caller } from './caller.ts'
import { type Input, inputsOf, SHAPES, SIZES, type Size } from './inputs.ts'
import { INTERFACES, type Interface, type Request, type Row, storeAll, type Work } from './rows.ts'

const CALLERS = 6
/** The least time of one run. A run has at least one pass over its inputs. */
const RUN_MS = 100
/**
 * The time of a first run with small inputs, which is not counted, because V8 optimises the code
 * meanwhile. Large inputs and yardsticks mostly use code that has run before.
 */
const WARM_UP_MS = 600
/** The first row of an interface also warms up the code that all its rows share. */
const FIRST_WARM_UP_MS = 3_000

/** Sends the requests of one row and size to the first member, and measures all members. */
class Runs {
  readonly #pods: Pods
  readonly #callers: readonly Caller[]
  readonly #work: Work
  readonly #inputs: readonly Input[]
  readonly #countsClient: boolean

  constructor(pods: Pods, callers: readonly Caller[], work: Work, inputs: readonly Input[], countsClient: boolean) {
    this.#pods = pods
    this.#callers = callers
    this.#work = work
    this.#inputs = inputs
    this.#countsClient = countsClient
  }

  fill(): Promise<void> {
    return this.#pass((caller, input) => storeAll(caller, input, this.#work.isJson))
  }

  /** Returns the CPU time per request of the median pass, in µs. */
  async time(send: Request, runMs: number): Promise<number> {
    const { deletes, isJson } = this.#work
    const endMs = performance.now() + runMs
    const micros: number[] = []
    // The `SET` of a yardstick leaves strings.
    if (isJson) await this.fill()
    do {
      if (deletes) await this.fill()
      const before = this.#cpuMicros()
      await this.#pass(send)
      micros.push(this.#cpuMicros() - before)
    } while (performance.now() < endMs)
    return median(micros) / this.#inputs.length
  }

  async #pass(send: Request): Promise<void> {
    const inputs = this.#inputs.values()
    await Promise.all(
      this.#callers.map(async (caller) => {
        for (const input of inputs) await send(caller, input)
      }),
    )
  }

  #cpuMicros(): number {
    const servers = this.#pods.all.reduce((sum, server) => sum + server.threadMicros(), 0)
    if (!this.#countsClient) return servers
    const { user, system } = process.cpuUsage()
    return servers + user + system + childrenMicros()
  }
}

/** Measures the rows whose interface and name match `chosen`. Prints each of them to stderr. */
export async function measureInterfaces({ quick, rounds }: Plan, chosen: RegExp): Promise<Section> {
  const [grpc, text] = (await freePorts(2)) as [number, number]
  await using pods = await Pods.start(3, DEFAULT_STORE_MIB, { first: { 'grpc-port': grpc, 'text-port': text } })
  const ports = { resp: pods.at(0).port, http: pods.at(0).httpPort as number, grpc, text }
  using ends = new DisposableStack()
  const callers = Array.from({ length: CALLERS }, () => ends.use(new Caller(ports)))
  const first = callers[0] as Caller

  /** Returns the cells of one size: the CPU time and the ratio. */
  const measure = async ({ countsClient, rows }: Interface, row: Row, size: Size): Promise<string[]> => {
    const [, work, send, begin] = row
    const runs = new Runs(pods, callers, work, inputsOf(work.shape, size, quick), countsClient)
    const time = async (side: string, runMs: number): Promise<number> => {
      if (side === 'yardstick') return runs.time(work.send, runMs)
      using _ = await begin?.(first)
      return await runs.time(send, runMs)
    }
    await first.redis.flushall()
    await runs.fill()
    const [sides, samples] = [['row', 'yardstick'], new Samples<number>()]
    const warmUpMs = size === 'large' ? 0 : row === rows[0] ? FIRST_WARM_UP_MS : WARM_UP_MS
    // A program is new at each start, and one pass over a file takes seconds.
    if (!quick && work.shape !== 'file')
      for (const side of sides) await time(side, side === 'row' ? warmUpMs : warmUpMs / 3)
    for (let round = 0; round < rounds; round++)
      for (const side of inTurn(sides, round)) samples.add(size, side, await time(side, quick ? 0 : RUN_MS))
    return [
      decimals(samples.median(size, 'row', Number), 0),
      ratioText(samples.ratio(size, 'row', 'yardstick', Number)),
    ]
  }

  const table: string[][] = []
  for (const subject of INTERFACES)
    for (const row of subject.rows) {
      const [request, { shape, commands }] = row
      const name = `${subject.name}: ${request}`
      if (!chosen.test(name)) continue
      const cells = [name, SHAPES[shape].text, commands]
      for (const size of SIZES) cells.push(...(await measure(subject, row, size)))
      console.error(cells.join(' | '))
      table.push(cells)
    }
  return {
    title: 'Each request of each interface',
    text:
      'CPU time of three members in µs per request, and divided by that of the yardstick: the same work through ' +
      `ioredis. The members run as in the chart. ${CALLERS} callers send to one member, each one request at a time. ` +
      'Values are JSON documents of 200 B, unless the input names a size. For the client and the command line, both ' +
      "sides include the client's CPU time, and the command line includes its start. Servers and load share two cores.",
    head: ['', 'small and large input', 'yardstick', 'small, µs', 'ratio', 'large, µs', 'ratio'],
    rows: table,
    notes: [],
  }
}
