/**
 * Checks a history against the promise for requests with several keys. It searches for an order in
 * which one server gives the same replies, and remembers the states that led nowhere (Wing and
 * Gong, 1993; Lowe, 2017). The search is exhaustive, so histories must be short.
 *
 * A request takes effect at one instant between its start and its reply. A request that a fault has
 * interrupted only has to end up whole or absent:
 *
 * - It falls into parts that take effect at different instants, each exactly once. If its outcome
 *   is unknown, it may be absent, and its parts may come at any time before the final read.
 * - A part that replaces a value may yield to a concurrent or later write. It must yield to an
 *   acknowledged write that began after the request had ended.
 * - The keys in its `evictable` may go missing.
 */
import { type Command, isRead, keysOf, type Reply, replaces, ServerModel, type Values } from './server-model.ts'

export interface Request {
  /** Executed as one transaction. */
  readonly commands: readonly Command[]
  /** One for each command, or `null` if the outcome is unknown. */
  readonly replies: readonly Reply[] | null
  readonly fromMs: number
  /** When the client got a reply, an error or a closed connection. */
  readonly toMs: number
  /** Present if a fault has interrupted the request. */
  readonly interruption?: { readonly evictable: readonly string[] }
}

export interface History<R extends Request = Request> {
  /** Without requests that were refused. All keys are missing at first. */
  readonly requests: readonly R[]
  /** Reads all keys, long after the last request. */
  readonly final: R
}

/** The longest order that the search has found for a history that breaks the promise. */
export interface DeadEnd<R extends Request = Request> {
  readonly order: readonly R[]
  readonly values: Values
  /** The requests of which one would have to come next. */
  readonly next: readonly R[]
  /** The commands of interrupted requests that would still have to take effect. */
  readonly unfinished: readonly Command[]
}

/** Messages that were sent before a request ended can be overtaken for this long. */
const IN_FLIGHT_MS = 20
/** A search gives up after this many steps, which take about a second. */
const MAX_STEPS = 100_000

/** Commands of an interrupted request that take effect together. */
interface Part {
  readonly request: number
  readonly commands: readonly Command[]
  /** `undefined` stands for any reply. */
  readonly replies: readonly (Reply | undefined)[] | null
}

interface State {
  readonly values: Values
  /** The last request that replaced each key. Only kept if a request was interrupted. */
  readonly writers: ReadonlyMap<string, number>
  /** The requests that have taken effect, or have become `parts`. */
  readonly order: readonly number[]
  readonly parts: readonly Part[]
}

/** Returns `null` if the history keeps the promise. */
export function check<R extends Request>(history: History<R>): DeadEnd<R> | 'undecided' | null {
  // Most interrupted requests take one instant all the same, and that search is much shorter.
  const result = new Search(history, 'whole').run()
  const hasInterruption = history.requests.some(({ interruption }) => interruption !== undefined)
  return result !== null && hasInterruption ? new Search(history, 'in parts').run() : result
}

class Search<R extends Request> {
  #deadEnd: DeadEnd<R> = { order: [], values: new Map(), next: [], unfinished: [] }
  readonly #requests: readonly R[]
  readonly #final: R
  readonly #hasInterruption: boolean
  /** The final items of each stream that cannot have been evicted. */
  readonly #streams: readonly (readonly [key: string, items: readonly string[]])[]
  readonly #visited = new Set<string>()
  readonly #interrupted: 'whole' | 'in parts'
  #mostAnswered = -1
  #steps = 0

  constructor({ requests, final }: History<R>, interrupted: 'whole' | 'in parts') {
    this.#interrupted = interrupted
    // An interrupted read has nothing that could end up whole.
    this.#requests = requests
      .filter(({ interruption, commands }) => interruption === undefined || !commands.every(isRead))
      .sort((a, b) => a.toMs - b.toMs)
    this.#final = final
    this.#hasInterruption = this.#requests.some(({ interruption }) => interruption !== undefined)
    const evictable = requests.flatMap(({ interruption }) => interruption?.evictable ?? [])
    this.#streams = final.commands
      .flatMap(([name], i) => (name === 'XREAD' ? ((final.replies?.[i] ?? []) as [string, string[]][]) : []))
      .filter(([key]) => !evictable.includes(key))
  }

  run(): DeadEnd<R> | 'undecided' | null {
    if (this.#succeedsFrom({ values: new Map(), writers: new Map(), order: [], parts: [] })) return null
    return this.#steps > MAX_STEPS ? 'undecided' : this.#deadEnd
  }

  #succeedsFrom(state: State): boolean {
    const id = identify(state)
    if (this.#visited.has(id) || this.#steps > MAX_STEPS) return false
    this.#visited.add(id)
    if (!this.#streamsFit(state)) return false

    const open = [...this.#requests.keys()].filter((i) => !state.order.includes(i))
    const untilMs = Math.min(...[...open, ...state.parts.map(({ request }) => request)].map((i) => this.#dueMs(i)))
    const isAtEnd = untilMs === Number.POSITIVE_INFINITY
    if (isAtEnd && this.#fitsFinal(state)) return true

    const possible = open.filter((i) => this.#at(i).fromMs <= untilMs)
    const answered = possible.filter((i) => this.#at(i).replies !== null)
    this.#remember(state, isAtEnd ? [this.#final] : answered.map((i) => this.#at(i)))
    // A read that fits changes nothing, so no later place can be better for it.
    const read = answered.find((i) => this.#at(i).commands.every(isRead) && execute(state.values, this.#at(i)))
    if (read !== undefined) return this.#succeedsFrom({ ...state, order: [...state.order, read] })

    const unknown = possible.filter((i) => !answered.includes(i))
    return this.#successors(state, [...answered, ...unknown], untilMs).some((next) => this.#succeedsFrom(next))
  }

  /** A part for one key is put off until something needs its key, or until its request replies. */
  *#successors(state: State, possible: readonly number[], untilMs: number): Generator<State> {
    for (const i of possible) yield* this.#begin({ ...state, order: [...state.order, i] }, i, untilMs)
    const due = state.parts.find(({ request }) => this.#dueMs(request) === untilMs && Number.isFinite(untilMs))
    for (const part of state.parts.filter((one) => one === due || keysOfAll(one).length > 1))
      for (const before of this.#prepared(without(state, part), keysOfAll(part), untilMs))
        yield* this.#apply(before, part)
  }

  *#begin(state: State, i: number, untilMs: number): Generator<State> {
    const request = this.#at(i)
    const parts = request.interruption === undefined || this.#interrupted === 'whole' ? [] : partsOf(request, i)
    if (parts.length > 1) {
      yield { ...state, parts: [...state.parts, ...parts] }
      return
    }
    for (const before of this.#prepared(state, keysOfAll(request), untilMs)) {
      if (parts[0] !== undefined) yield* this.#apply(before, parts[0])
      else {
        const model = execute(before.values, request)
        if (model !== null && !this.#replacesNewer(before, i, model)) yield this.#after(before, i, model)
      }
    }
  }

  /** Yields all states that evictions and parts for one of these keys can lead to. */
  *#prepared(first: State, [key, ...others]: readonly string[], untilMs: number): Generator<State> {
    if (key === undefined || !this.#hasInterruption) {
      if (++this.#steps <= MAX_STEPS) yield first
      return
    }
    const mayEvict = this.#requests.some((one) => one.fromMs <= untilMs && one.interruption?.evictable.includes(key))
    const parts = first.parts.filter((one) => keysOfAll(one).join() === key)
    const states = new Map<string, State>()
    const add = (state: State): void => {
      const left = parts.map((part) => state.parts.includes(part))
      states.getOrInsert(`${state.values.get(key)} ${state.writers.get(key)} ${left}`, state)
    }
    add(first)
    // The iterator also visits the states that the loop adds.
    for (const state of states.values()) {
      yield* this.#prepared(state, others, untilMs)
      if (this.#steps > MAX_STEPS) return
      for (const part of parts.filter((one) => state.parts.includes(one)))
        for (const next of this.#apply(without(state, part), part)) add(next)
      if (mayEvict) add({ ...state, values: new Map(state.values.entries().filter(([other]) => other !== key)) })
    }
  }

  /** The reply of `XADD` tells no order. Without this, a wrong one would show only at the end. */
  #streamsFit({ values }: State): boolean {
    return this.#streams.every(([key, items]) => [...(values.get(key) ?? [])].every((item, i) => item === items[i]))
  }

  /** The remaining parts have one key each, so each group of keys can be decided by itself. */
  #fitsFinal(state: State): boolean {
    if (state.parts.some((part) => keysOfAll(part).length > 1)) return false
    return partsOf(this.#final, -1).every((read) => {
      const keys = keysOfAll(read)
      const isComplete = ({ parts }: State) => !parts.some((part) => keys.includes(keysOfAll(part).join()))
      const endings = this.#prepared(state, keys, Number.POSITIVE_INFINITY)
      return endings.some((last) => isComplete(last) && execute(last.values, read) !== null)
    })
  }

  /** A part for several keys computes its writes at one instant. They then are parts themselves. */
  *#apply(state: State, part: Part): Generator<State> {
    const model = execute(state.values, part)
    if (model === null) return
    const [key = '', ...otherKeys] = keysOfAll(part)
    if (otherKeys.length > 0) {
      const parts = Map.groupBy(model.writes, ({ command }) => command[1])
        .values()
        .map((writes) => ({
          request: part.request,
          commands: writes.map(({ command }) => command),
          replies: writes.map(({ popped }) => popped),
        }))
      yield { ...state, parts: [...state.parts, ...parts] }
      return
    }
    if (!this.#replacesNewer(state, part.request, model)) yield this.#after(state, part.request, model)
    const writer = this.#requests[state.writers.get(key) ?? -1]
    if (part.commands.some(replaces) && writer !== undefined && writer.toMs > this.#at(part.request).fromMs) yield state
  }

  /** A request for one key is exempt: it may take effect at any later time. */
  #replacesNewer({ writers }: State, i: number, { writes }: ServerModel): boolean {
    const request = this.#at(i)
    return writes.some(({ command }) => {
      const writer = this.#requests[writers.get(command[1] as string) ?? -1]
      const isNewer = writer !== undefined && writer.replies !== null && writer.fromMs > request.toMs + IN_FLIGHT_MS
      return isNewer && replaces(command) && keysOfAll(request).length > 1
    })
  }

  #after(state: State, request: number, { values, writes }: ServerModel): State {
    if (!this.#hasInterruption) return { ...state, values }
    const writers = new Map(state.writers)
    for (const { command } of writes) if (replaces(command)) writers.set(command[1] as string, request)
    return { ...state, values, writers }
  }

  /** The time by which a request must have taken effect. */
  #dueMs(i: number): number {
    const { replies, toMs } = this.#at(i)
    return replies === null ? Number.POSITIVE_INFINITY : toMs
  }

  #remember({ order, values, parts }: State, next: readonly R[]): void {
    const answered = order.filter((i) => this.#at(i).replies !== null).length - (parts.length > 0 ? 0.5 : 0)
    if (answered <= this.#mostAnswered) return
    this.#mostAnswered = answered
    const unfinished = parts.flatMap(({ commands }) => commands)
    this.#deadEnd = { order: order.map((i) => this.#at(i)), values, next, unfinished }
  }

  #at(i: number): R {
    return this.#requests[i] as R
  }
}

/** Returns the model after the commands, or `null` if they cannot have had these replies. */
function execute(values: Values, { commands, replies }: Omit<Part, 'request'>): ServerModel | null {
  const model = new ServerModel(values)
  for (const [i, command] of commands.entries()) {
    const reply = model.call(...command)
    if (command[0] === 'UNCHANGED' && reply !== 'OK') return null
    if (replies?.[i] !== undefined && JSON.stringify(reply) !== JSON.stringify(replies[i])) return null
  }
  return model
}

/** Commands with a common key stay in one part. So do all commands after a `WATCH`. */
function partsOf({ commands, replies }: Request, request: number): Part[] {
  if (commands[0]?.[0] === 'UNCHANGED') return [{ request, commands, replies }]
  let groups: number[][] = []
  for (const [i, command] of commands.entries()) {
    const sharesKey = (other: number): boolean =>
      keysOf(commands[other] as Command).some((key) => keysOf(command).includes(key))
    const joined = groups.filter((group) => group.some(sharesKey))
    groups = [...groups.filter((group) => !joined.includes(group)), [...joined.flat(), i]]
  }
  return groups.map((group) => ({
    request,
    commands: group.map((i) => commands[i] as Command),
    replies: replies && group.map((i) => replies[i] as Reply),
  }))
}

const keyLists = new WeakMap<readonly Command[], readonly string[]>()

function keysOfAll({ commands }: Pick<Part, 'commands'>): readonly string[] {
  return keyLists.getOrInsertComputed(commands, () => [...new Set(commands.flatMap(keysOf))])
}

function without(state: State, part: Part): State {
  return { ...state, parts: state.parts.filter((other) => other !== part) }
}

function identify({ values, writers, order, parts }: State): string {
  const pending = parts.map(({ request, commands, replies }) => `${request} ${commands} ${replies}`)
  return [order.toSorted(), [...values].sort(), [...writers].sort(), pending.sort()]
    .map((all) => all.join(';'))
    .join('|')
}
