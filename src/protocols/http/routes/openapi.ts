/** OpenAPI 3.1.0: generates the document at `/openapi.json` from the routes (see route.ts). */

import { EACH_COMMAND } from '../../../connections/client-login.ts'
import { ERRORS, type ErrorCode, publicCode } from '../../../model/errors.ts'
import { JSON_FORM } from '../request/media-type.ts'
import type { Parameter, Schema } from '../request/parameter.ts'
import { type Content, REPLY, type Route, type RouteResponse } from './route.ts'

const TAGS: readonly { readonly name: string; readonly description: string }[] = [
  { name: 'pairs', description: 'Start here: get, set and search keys with JSON values.' },
  {
    name: 'texts',
    description: 'For files and other bytes, conditional writes and leases. The version of a value is its entity tag.',
  },
  { name: 'commands', description: 'For lists, hashes and all other Redis commands, as in the Upstash REST API.' },
  { name: 'invalidation', description: 'Delete many keys at once, or follow their changes.' },
  { name: 'keys', description: 'For existing clients that send a key and its value as a JSON object.' },
  { name: 'base64', description: 'For existing clients that send values in base64.' },
  { name: 'probes', description: 'Liveness and readiness.' },
  { name: 'cluster', description: 'The members of the cluster, and where its keys are.' },
  { name: 'console', description: 'The web console.' },
  { name: 'documents', description: 'This documentation.' },
]

const DESCRIPTION = `A replicated in-memory cache. Every member serves every key. See also the [web console](./console), and [this document as JSON](./openapi.json).

All routes use the same keys. A key is UTF-8 text. A value is a string or JSON. Every \`GET\` route also supports \`HEAD\`, and every path supports \`OPTIONS\`.

Errors have the form \`{"error":{"code","message"}}\`, and \`{"error":"ERR ..."}\` for Redis commands. A rejected request changed nothing, unless the error code says otherwise. \`POST /set\` can fail after it has stored some of the pairs; the response then lists the other keys.`

/**
 * The errors that any route can return, because `RequestGuard` checks every request before routing.
 */
const EVERY_ROUTE: readonly ErrorCode[] = ['REQUEST_INVALID', 'URL_TOO_LONG']
const EVERY_CHANGE: readonly ErrorCode[] = [...EVERY_ROUTE, 'FORBIDDEN', 'BODY_INVALID']

/** The errors that any route with a permission can return. */
const CACHE_ROUTE_ERRORS: readonly ErrorCode[] = ['UNAUTHENTICATED', 'PERMISSION_DENIED', 'QUERY_INVALID']

const SECURITY_SCHEMES = {
  basic: {
    type: 'http',
    scheme: 'basic',
    description: 'User and password. Without a user name, the user is `default`.',
  },
  bearer: { type: 'http', scheme: 'bearer', description: 'A password that only one user has.' },
}

const SCHEMAS: Readonly<Record<string, Schema>> = {
  Json: {
    description: 'Any JSON value. An object with only the member `$base64` is a string of bytes.',
    examples: [1, 'three', { a: [1, 2] }, { $base64: '/wD+' }],
  },
  Pairs: {
    type: 'object',
    description: 'Keys and values.',
    additionalProperties: { $ref: '#/components/schemas/Json' },
  },
  Command: {
    type: 'array',
    description: 'The name of a Redis command and its arguments: strings, numbers or booleans.',
    minItems: 1,
    // A list of the allowed types would make generated clients wrap each argument.
    items: { not: { type: ['object', 'array', 'null'] } },
  },
  Reply: {
    type: 'object',
    description: 'Has either `result` or `error`.',
    properties: {
      result: { description: 'A string, an integer, null, or an array of these.' },
      error: {
        description:
          'The text of a Redis error, which begins with its code. An object as in `Error` if the request was refused before it reached its route.',
      },
    },
  },
  Error: {
    type: 'object',
    required: ['error'],
    properties: {
      error: {
        type: 'object',
        required: ['code', 'message'],
        properties: {
          code: { type: 'string', enum: (Object.keys(ERRORS) as ErrorCode[]).map(publicCode) },
          message: { type: 'string' },
        },
      },
      set: { type: 'integer', description: '`POST /set` only: the number of keys that were set.' },
      failed: {
        type: 'array',
        items: { type: 'string' },
        description: '`POST /set` only: the keys that were not set, or not acknowledged as `ack` requires.',
      },
      unconfirmed: {
        type: 'array',
        items: { type: 'string' },
        description:
          '`POST /set` only: the keys in `failed` that were stored but not acknowledged in time. Absent if there are none.',
      },
    },
  },
}

/** Returns the OpenAPI document for `routes` as JSON text. It omits the files of web pages. */
export function openApiText(routes: readonly Route[], version: string): string {
  const paths: Record<string, Record<string, unknown>> = {}
  for (const route of routes) {
    if (route.path.endsWith('{file}')) continue
    const path = paths[route.path] ?? {}
    paths[route.path] = path
    path[route.method.toLowerCase()] = operationOf(route)
    if (route.method === 'GET') path['head'] = headOf(route)
  }
  return JSON.stringify({
    openapi: '3.1.0',
    info: { title: 'Jackdaw', version, description: DESCRIPTION, license: { name: 'MIT', identifier: 'MIT' } },
    servers: [{ url: './' }],
    tags: TAGS,
    paths,
    components: { schemas: SCHEMAS, securitySchemes: SECURITY_SCHEMES },
  })
}

function operationOf(route: Route): Record<string, unknown> {
  const { operationId, tag, summary, description, parameters, permission, body } = route
  return {
    operationId,
    tags: [tag],
    // Backticks are removed, because OpenAPI summaries are plain text and not Markdown.
    summary: summary.replaceAll('`', ''),
    ...(description === undefined ? {} : { description }),
    ...(parameters.length === 0 ? {} : { parameters: parameters.map(parameterOf) }),
    ...(body === undefined
      ? {}
      : {
          requestBody: {
            description: body.description,
            required: body.required,
            content: Object.fromEntries(body.contents.map((content) => [content.type, contentOf(content)])),
          },
        }),
    // The empty object makes the login optional in OpenAPI. A login is only needed if users are
    // configured.
    security: permission === null ? [] : [{}, { basic: [] }, { bearer: [] }],
    responses: responsesOf(route),
  }
}

/**
 * Returns the OpenAPI operation for HEAD, which has the responses of the GET route without their
 * bodies.
 */
function headOf(route: Route): Record<string, unknown> {
  const operation = operationOf(route)
  const responses = Object.entries(operation['responses'] as Record<string, { description: string; headers?: unknown }>)
  return {
    ...operation,
    operationId: `${route.operationId}Head`,
    summary: `Returns the headers of GET ${route.path}`,
    responses: Object.fromEntries(
      responses.map(([status, { description, headers }]) => [
        status,
        headers === undefined ? { description } : { description, headers },
      ]),
    ),
  }
}

function parameterOf({
  name,
  in: place,
  required,
  description,
  schema,
  example,
}: Parameter<unknown>): Record<string, unknown> {
  const shown = example === undefined ? {} : { example }
  return { name, in: place, required: required ?? place === 'path', description, schema, ...shown }
}

function responsesOf(route: Route): Record<string, unknown> {
  const responses: Record<string, unknown> = {}
  for (const response of route.responses) responses[response.status] = responseOf(response)
  for (const [status, codes] of errorsOf(route)) {
    const success = responses[status] as { description: string } | undefined
    const meanings = codes.map((code) => `\`${publicCode(code)}\`: ${ERRORS[code].meaning}`).join(' ')
    const content = errorContentOf(codes, route.permission === EACH_COMMAND)
    responses[status] ??= { description: meanings, content: { [JSON_FORM]: content } }
    if (success !== undefined) success.description += ` ${meanings}`
  }
  return responses
}

function responseOf({ description, contents, headers }: RouteResponse): Record<string, unknown> {
  return {
    description,
    ...(contents.length === 0
      ? {}
      : { content: Object.fromEntries(contents.map((content) => [content.type, contentOf(content)])) }),
    ...(headers === undefined
      ? {}
      : {
          headers: Object.fromEntries(
            Object.entries(headers).map(([name, says]) => [name, { description: says, schema: { type: 'string' } }]),
          ),
        }),
  }
}

function contentOf({ schema, example }: Content): Record<string, unknown> {
  return example === undefined ? { schema } : { schema, example }
}

function errorsOf(route: Route): Map<number, ErrorCode[]> {
  const codes = new Set([
    ...(route.method === 'GET' ? EVERY_ROUTE : EVERY_CHANGE),
    ...(route.permission === null ? [] : CACHE_ROUTE_ERRORS),
    ...route.parameters.map(({ error }) => error),
    ...route.errors,
  ])
  const byStatus = new Map<number, ErrorCode[]>()
  for (const code of codes) {
    const status = ERRORS[code].http
    byStatus.set(status, [...(byStatus.get(status) ?? []), code])
  }
  return byStatus
}

function errorContentOf(codes: readonly ErrorCode[], hasCommands: boolean): Record<string, unknown> {
  const examples = codes.map((code) => {
    const { resp, meaning } = ERRORS[code]
    const error = hasCommands ? `${resp} ${meaning}` : { code: publicCode(code), message: meaning }
    return [publicCode(code), { value: { error } }]
  })
  return {
    schema: hasCommands ? REPLY : { $ref: '#/components/schemas/Error' },
    examples: Object.fromEntries(examples),
  }
}
