/**
 * Command routes: Redis commands as JSON arrays, as in the REST API of Upstash
 * (https://upstash.com/docs/redis/features/restapi). Its form with the command in the path is left
 * out, because it collides with `/get/{key}`. `CommandClient` executes the commands.
 */

import type { CommandContext } from '../../../commands/command-context.ts'
import { EACH_COMMAND } from '../../../connections/client-login.ts'
import { CacheError } from '../../../model/errors.ts'
import type { Exchange } from '../exchange.ts'
import { JSON_FORM } from '../request/media-type.ts'
import { ACK, DATABASE, MAX_STALE, type Parameter, type Schema } from '../request/parameter.ts'
import { BODY_ERRORS, COMMAND, REPLY, type Route, type RouteBody, type RouteResponse } from '../routes/route.ts'
import { CommandClient } from './command-client.ts'
import type { RequestKind } from './command-response.ts'

const ENCODING: Parameter<true> = {
  name: 'Upstash-Encoding',
  in: 'header',
  description: 'With `base64`, all strings in results are encoded in base64, except for the status `OK`.',
  schema: { type: 'string', enum: ['base64'] },
  error: 'REQUEST_INVALID',
  parse: (text) => {
    if (text.toLowerCase() !== 'base64') throw new CacheError('REQUEST_INVALID', 'Upstash-Encoding must be base64')
    return true
  },
}

const COMMANDS_BODY = bodyOf('The commands.', { type: 'array', items: COMMAND }, [
  ['SET', 'visits', '1'],
  ['INCR', 'visits'],
])
const REPLIES = responseOf('One result or error for each command.', { type: 'array', items: REPLY }, [
  { result: 'OK' },
  { result: 2 },
])

export function commandRoutes(commands: CommandContext): Route[] {
  const clients = new WeakMap<Exchange, CommandClient>()
  const handlerOf =
    (kind: RequestKind): Route['handle'] =>
    (exchange, body) => {
      if (exchange.request.header('upstash-response-format')?.toLowerCase() === 'resp2')
        throw new CacheError('REQUEST_INVALID', 'the only supported Upstash-Response-Format is json')
      const { cache } = exchange
      const client = clients.getOrInsertComputed(exchange, () => new CommandClient(commands, exchange))
      client.serve(kind, body, {
        user: exchange.commandUser,
        database: cache.database,
        ack: exchange.parameter(ACK) ?? cache.ack,
        maxStaleMs: exchange.parameter(MAX_STALE) ?? cache.maxStaleMs,
        isBase64: exchange.parameter(ENCODING) ?? false,
      })
    }
  const common = {
    method: 'POST',
    permission: EACH_COMMAND,
    tag: 'commands',
    parameters: [DATABASE, ACK, MAX_STALE, ENCODING],
    errors: BODY_ERRORS,
    work: 'each step',
  } as const
  return [
    {
      ...common,
      path: '/',
      operationId: 'runCommand',
      summary: 'Executes a Redis command',
      description: 'Commands that need a connection, such as `SUBSCRIBE`, `WATCH` and `BLPOP`, get an error.',
      body: bodyOf('The command and its arguments.', COMMAND, ['HSET', 'user:1', 'name', 'Ada']),
      responses: [responseOf('The result.', REPLY, { result: 1 }), ...failuresOf('The command has failed.')],
      handle: handlerOf('command'),
    },
    {
      ...common,
      path: '/pipeline',
      operationId: 'runPipeline',
      summary: 'Executes a pipeline of Redis commands',
      description: 'A command that fails does not stop the others. Other clients can write in between.',
      body: COMMANDS_BODY,
      responses: [REPLIES],
      handle: handlerOf('pipeline'),
    },
    {
      ...common,
      path: '/multi-exec',
      operationId: 'runTransaction',
      summary: 'Executes Redis commands as a transaction',
      description: 'The commands are executed as between `MULTI` and `EXEC`.',
      body: COMMANDS_BODY,
      responses: [REPLIES, ...failuresOf('A command could not be queued, or `EXEC` has failed.')],
      handle: handlerOf('transaction'),
    },
  ]
}

function bodyOf(description: string, schema: Schema, example: unknown): RouteBody {
  return { description, required: true, contents: [{ type: JSON_FORM, schema, example }] }
}

function responseOf(description: string, schema: Schema, example: unknown): RouteResponse {
  return { status: 200, description, contents: [{ type: JSON_FORM, schema, example }] }
}

function failuresOf(description: string): RouteResponse[] {
  const failure = (status: number, meaning: string, error: string): RouteResponse => ({
    ...responseOf(meaning, REPLY, { error }),
    status,
  })
  return [
    failure(400, description, 'ERR syntax error'),
    failure(503, 'The cluster cannot execute the request now. It is safe to retry.', 'TRYAGAIN ...'),
    failure(504, 'The request may have been executed.', 'OUTCOMEUNKNOWN ...'),
    failure(507, 'The memory is full, or its volume is full or failing.', 'OOM ...'),
  ]
}
