/** Sends commands in a way of `kinds.ts`, and turns the response into the terms of the model. */
import type { Way } from './kinds.ts'
import { type Command, keysOf, NO_SUCH_KEY, type Reply, SCRIPTS, type ScriptName } from './server-model.ts'
import type { Connection, HttpResponse } from './service.ts'

export type Result =
  | { readonly outcome: 'done'; readonly replies: readonly Reply[] }
  /** An `EXEC` whose watched key has changed, or a request whose script was stopped. */
  | { readonly outcome: 'aborted' }
  | { readonly outcome: 'refused' | 'unknown'; readonly error: string }

/** The errors that promise that nothing was written (docs/reference/errors.md). */
const REFUSAL = /^-(TRYAGAIN|NOREPLICAS|CLUSTERDOWN|EXECABORT) /
const STOPPED = /^-(OVERLIMIT a script was stopped|ERR .*not enough memory)/
const UNAVAILABLE = 503
const CLOSED: Result = { outcome: 'unknown', error: 'the connection was closed' }

/** After a `WATCH`, the first of the `commands` is `UNCHANGED`, which is not sent. */
export function send(connection: Connection, way: Way, commands: readonly Command[], done: (result: Result) => void) {
  const [first] = commands as [Command]
  const post = (json: unknown, repliesOf: (parsed: never) => Reply[]): void =>
    connection.post(way, json, (response) => done(resultOfHttp(response, commands, repliesOf)))

  if (way === '/set') post(Object.fromEntries(keysOf(first).map((key, i) => [key, first[2 * i + 2]])), () => ['OK'])
  else if (way === '/get')
    post(keysOf(first), (pairs: Record<string, string>) => [keysOf(first).map((key) => pairs[key] ?? null)])
  else if (way === '/multi-exec')
    post(commands.map(onWire), (replies: { result: Reply; error?: string }[]) =>
      replies.map(({ result, error }) => (error === undefined ? result : `-${error}`)),
    )
  else if (way === 'command')
    connection.pipeline(commands.map(onWire), (replies) => done(replies ? resultOf(commands, replies) : CLOSED))
  else {
    const guards = way === 'watch' ? ['OK'] : []
    connection.pipeline([['MULTI'], ...commands.slice(guards.length).map(onWire), ['EXEC']], (replies) => {
      const reply = replies?.at(-1)
      if (reply === undefined) done(CLOSED)
      else if (reply === null && way === 'watch') done({ outcome: 'aborted' })
      else done(Array.isArray(reply) ? resultOf(commands, [...guards, ...reply]) : failure([String(reply)]))
    })
  }
}

function onWire(command: Command): Command {
  const [name, script, ...words] = command
  return name === 'EVAL' ? [name, SCRIPTS[script as ScriptName].lua, ...words] : command
}

function resultOfHttp(
  response: HttpResponse | null,
  commands: readonly Command[],
  repliesOf: (parsed: never) => Reply[],
): Result {
  if (response === null) return CLOSED
  const { status, body } = response
  if (status === 200) return resultOf(commands, repliesOf(JSON.parse(body) as never))
  return { outcome: status === UNAVAILABLE ? 'refused' : 'unknown', error: `${status} ${body}` }
}

function resultOf(commands: readonly Command[], replies: readonly Reply[]): Result {
  const isError = (reply: Reply): boolean => typeof reply === 'string' && reply[0] === '-' && reply !== NO_SUCH_KEY
  if (replies.some(isError)) return failure(replies.map(String))
  return { outcome: 'done', replies: replies.map((reply, i) => withoutIds(commands[i]?.[0], reply)) }
}

function failure(replies: readonly string[]): Result {
  if (replies.length === 1 && STOPPED.test(replies[0] as string)) return { outcome: 'aborted' }
  return { outcome: replies.every((reply) => REFUSAL.test(reply)) ? 'refused' : 'unknown', error: replies.join(', ') }
}

function withoutIds(name: string | undefined, reply: Reply): Reply {
  if (name === 'XADD') return 'ID'
  if (name !== 'XREAD' || reply === null) return reply
  const streams = reply as [key: string, entries: [id: string, fields: [string, string]][]][]
  return streams.map(([key, entries]) => [key, entries.map(([, [, value]]) => value)])
}
