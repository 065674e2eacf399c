/** Describes a history that breaks the promise, without the reads that do not matter for that. */
import { check, type DeadEnd, type History, type Request } from './check.ts'
import { type Command, isRead, ServerModel } from './server-model.ts'

export interface NamedRequest extends Request {
  /** The kind of the request, and the member that got it. */
  readonly name: string
}

export function report(whole: History<NamedRequest>, found: DeadEnd<NamedRequest>): string {
  let [history, deadEnd] = [whole, found]
  for (const read of whole.requests.filter(({ commands }) => commands.every(isRead)).reverse()) {
    const shorter = { ...history, requests: history.requests.filter((other) => other !== read) }
    const result = check(shorter)
    if (result !== null && result !== 'undecided') [history, deadEnd] = [shorter, result]
  }
  const { order, values, next, unfinished } = deadEnd
  const untilMs = Math.max(...[...order, ...next].map(({ toMs }) => toMs))
  const earlier = history.requests.filter(({ fromMs }) => next.length === 0 || fromMs <= untilMs)
  const shown = [...earlier.sort((a, b) => a.fromMs - b.fromMs), history.final]
  const omitted = history.requests.length - earlier.length
  const numberOf = (request: NamedRequest): string => `#${shown.indexOf(request) + 1}`
  const expected = ({ commands }: NamedRequest): string => {
    const { call } = new ServerModel(values)
    return JSON.stringify(commands.map((command) => call(...command)))
  }
  return [
    'no order of these requests explains their replies (times in ms):',
    ...shown.map(
      (request) => `  ${next.includes(request) ? '>' : ' '} ${numberOf(request).padEnd(3)} ${describe(request)}`,
    ),
    ...(omitted > 0 ? [`  omitted requests before the last one: ${omitted}`] : []),
    `  the longest order is ${order.map(numberOf).join(' ')}`,
    ...unfinished.map((command) => `  it leaves ${command.join(' ')} undone`),
    ...next.map((request) => `  after it, ${numberOf(request)} would get ${expected(request)}`),
  ].join('\n')
}

function describe({ name, fromMs, toMs, commands, replies, interruption }: NamedRequest): string {
  const words = commands.map((command: Command) => command.join(' ')).join('; ')
  const result = `${replies === null ? 'unknown' : JSON.stringify(replies)}${interruption ? ', interrupted' : ''}`
  return `${fromMs.toFixed(2)} to ${toMs.toFixed(2)} ${name}: ${words} -> ${result}`
}
