/**
 * Console routes: the web page `/console`, its files, and the data about the cluster that it
 * displays. The source of the page is in `packages/console`, and `npm run build:console` writes the
 * files.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { assetPath } from '../../../lib/asset-path.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { CacheError } from '../../../model/errors.ts'
import { REMOVAL_REASONS } from '../../../model/removal-reason.ts'
import type { Exchange } from '../exchange.ts'
import { HTML_TYPE, JSON_FORM, JSON_TYPE } from '../request/media-type.ts'
import {
  cursorParameter,
  DATABASE,
  integerParameter,
  keyParameter,
  LIMIT,
  type Parameter,
  PREFIX,
  SUFFIX,
} from '../request/parameter.ts'
import { sendKeyList } from './key-list.ts'
import { CACHE_ERRORS, type Route, type RouteParts } from './route.ts'

/** The places of the console's files: next to the bundled server, or in the source tree. */
const ASSET_FOLDERS = ['console', 'packages/console/dist'] as const

const ASSETS: ReadonlyMap<string, string> = new Map([
  ['console.js', 'text/javascript; charset=utf-8'],
  ['console.css', 'text/css; charset=utf-8'],
  ['icon.svg', 'image/svg+xml'],
])
const FILES = [...ASSETS.keys()]

const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

const PAGE = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Jackdaw</title>
<link rel="stylesheet" href="console/console.css">
<link rel="icon" href="console/icon.svg">
</head>
<body>
<noscript>The console needs JavaScript. <a href="docs">The HTTP routes</a> and the command <code>jackdaw</code> do not.</noscript>
<div id="console"></div>
<script type="module" src="console/console.js"></script>
</body>
</html>
`

const FILE: Parameter<never> = {
  name: 'file',
  in: 'path',
  description: 'A file that the page loads.',
  schema: { type: 'string', enum: FILES },
  example: 'console.css',
  error: 'ROUTE_NOT_FOUND',
  parse: () => {
    throw new TypeError('the file is read from the path')
  },
}

const DEFAULT_LIMIT = 200
const LIST_EXAMPLE = {
  keys: [{ key: 'abc-1', type: 'json', expiresInMs: null }],
  count: 1,
  isComplete: true,
  cursor: null,
  mayWrite: true,
  mayCreate: true,
  databases: [1, 0],
}

const EXPLANATION_EXAMPLE = {
  slot: 4418,
  primary: 'jackdaw-1',
  replicas: [{ name: 'jackdaw-2', inSync: true }],
  value: {
    type: 'json',
    bytes: 120,
    memoryBytes: 208,
    expiresInMs: 3_540_000,
    writtenMs: 1_767_225_600_000,
    writer: 'jackdaw-1',
    version: '1767225600000-0-jackdaw-1',
    tags: ['user:42'],
    idleMs: 1200,
  },
  absence: null,
}
const EXPLANATION_SCHEMA = {
  type: 'object',
  required: ['slot', 'primary', 'replicas', 'value', 'absence'],
  properties: {
    slot: { type: 'integer' },
    primary: { type: ['string', 'null'] },
    replicas: {
      type: 'array',
      items: {
        type: 'object',
        required: ['name', 'inSync'],
        properties: { name: { type: 'string' }, inSync: { type: 'boolean' } },
      },
    },
    value: {
      type: ['object', 'null'],
      required: ['type', 'bytes', 'memoryBytes', 'expiresInMs', 'writtenMs', 'writer', 'version', 'tags', 'idleMs'],
      properties: {
        type: { type: 'string', enum: ['string', 'json', 'list', 'set', 'hash', 'zset', 'stream'] },
        bytes: { type: 'integer' },
        memoryBytes: { type: 'integer' },
        expiresInMs: { type: ['integer', 'null'] },
        writtenMs: { type: 'integer' },
        writer: { type: 'string' },
        version: { type: 'string' },
        tags: { type: 'array', items: { type: 'string' } },
        idleMs: { type: 'integer' },
      },
    },
    absence: {
      type: ['object', 'null'],
      required: ['reason', 'ms', 'text'],
      properties: {
        reason: { type: ['string', 'null'], enum: [...REMOVAL_REASONS, null] },
        ms: { type: 'integer' },
        text: { type: 'string' },
      },
    },
  },
}

const TOP_EXAMPLE = {
  examined: 1,
  memory: [{ name: 'cart:', database: 0, isNested: false, keys: 120, keysWithoutTtl: 0, bytes: 48_000 }],
}

/**
 * The query parameter with which the console names the last metric sample that it already has. The
 * value is the number of a sampling interval, counted from the Unix epoch.
 */
const AFTER = integerParameter(
  'after',
  'Return only samples after this step. Default: those of the last 15 minutes.',
  0,
  999_999_999,
)

export function consoleRoutes(parts: RouteParts): Route[] {
  const folder = assetFolder()
  const { maxKeyBytes } = parts.cache.limits
  const cursor = cursorParameter(maxKeyBytes)
  return [
    {
      method: 'GET',
      path: '/console',
      permission: null,
      operationId: 'console',
      tag: 'console',
      summary: 'Returns the web console',
      parameters: [],
      responses: [
        {
          status: 200,
          description: 'The page.',
          contents: [{ type: 'text/html', schema: { type: 'string' }, example: '<!doctype html>...' }],
        },
      ],
      errors: [],
      work: 'constant',
      handle: (exchange) => exchange.header('content-security-policy', POLICY).send(200, HTML_TYPE, PAGE),
    },
    {
      method: 'GET',
      path: '/console/overview',
      permission: 'cluster|report',
      operationId: 'consoleOverview',
      tag: 'console',
      summary: "Returns the data for the console's overview",
      description:
        "The cluster's status and statistics, recent events, and the history of each member. The fields can change with each release. `GET /cluster` is stable.",
      parameters: [AFTER],
      responses: [
        {
          status: 200,
          description: 'The overview.',
          contents: [
            {
              type: JSON_FORM,
              schema: { type: 'object' },
              example: { verdict: { level: 'ok', title: 'Every key is served and has a replica.' } },
            },
          ],
        },
      ],
      errors: [],
      work: 'constant',
      handle: (exchange) =>
        parts.overview(
          exchange.parameter(AFTER) ?? 0,
          exchange.boundary.around((overview) => exchange.send(200, JSON_TYPE, JSON.stringify(overview))),
        ),
    },
    {
      method: 'GET',
      path: '/console/keys',
      permission: 'search',
      operationId: 'consoleKeys',
      tag: 'console',
      summary: 'Returns keys with their types, for the console',
      description: 'The fields can change with each release. `GET /search` is stable.',
      parameters: [DATABASE, PREFIX, SUFFIX, LIMIT, cursor],
      responses: [
        {
          status: 200,
          description: 'The keys.',
          contents: [{ type: JSON_FORM, schema: { type: 'object' }, example: LIST_EXAMPLE }],
        },
      ],
      errors: CACHE_ERRORS,
      work: 'each step',
      handle: (exchange) => {
        const after = exchange.parameter(cursor)
        const query = {
          prefix: exchange.parameter(PREFIX) ?? NO_BYTES,
          suffix: exchange.parameter(SUFFIX) ?? NO_BYTES,
          after,
        }
        return sendKeyList(exchange, query, exchange.parameter(LIMIT) ?? DEFAULT_LIMIT, parts.cache.nowMs)
      },
    },
    {
      method: 'GET',
      path: '/explain/{key}',
      permission: 'explain',
      operationId: 'explain',
      tag: 'cluster',
      summary: 'Returns where a key is and what is stored under it, without the value',
      parameters: [keyParameter(maxKeyBytes), DATABASE],
      responses: [
        {
          status: 200,
          description:
            '`value` is `null` if the key does not exist. `absence` then says when and why it was removed. If its `reason` is `null`, no member has removed the key since then.',
          contents: [{ type: JSON_FORM, schema: EXPLANATION_SCHEMA, example: EXPLANATION_EXAMPLE }],
        },
      ],
      errors: CACHE_ERRORS,
      work: 'constant',
      handle: async (exchange) => {
        const explanation = await exchange.cache.explain(exchange.key())
        exchange.send(200, JSON_TYPE, JSON.stringify(explanation))
      },
    },
    {
      method: 'GET',
      path: '/top',
      permission: 'top',
      operationId: 'top',
      tag: 'cluster',
      summary: 'Returns hot and large keys, memory by prefix, clients, and slow and refused commands of the cluster',
      description:
        'Only for users who may read all keys. Rates are per second. The fields can change with each release.',
      parameters: [],
      responses: [
        {
          status: 200,
          description:
            'The report. While `examined` is below 1, memory and largest keys are based on a sample: retry later.',
          contents: [{ type: JSON_FORM, schema: { type: 'object' }, example: TOP_EXAMPLE }],
        },
      ],
      errors: [],
      work: 'constant',
      handle: (exchange) => {
        exchange.cache.requireAllKeys()
        parts.top(exchange.boundary.around((report) => exchange.send(200, JSON_TYPE, JSON.stringify(report))))
      },
    },
    {
      method: 'GET',
      path: '/console/{file}',
      permission: null,
      operationId: 'consoleFile',
      tag: 'console',
      summary: 'Returns a file of the console',
      parameters: [FILE],
      responses: [
        {
          status: 200,
          description: 'The file.',
          contents: [{ type: 'text/css', schema: { type: 'string' }, example: 'body { margin: 0 }' }],
        },
      ],
      errors: ['INTERNAL'],
      work: 'constant',
      handle: (exchange) => sendFile(exchange, folder),
    },
  ]
}

async function sendFile(exchange: Exchange, folder: string): Promise<void> {
  const name = exchange.pathParameter
  const type = ASSETS.get(name)
  if (type === undefined) throw new CacheError('ROUTE_NOT_FOUND', `the files are ${FILES.join(', ')}`)
  exchange.send(200, type, await readFile(join(folder, name)))
}

function assetFolder(): string {
  const [bundled, source] = ASSET_FOLDERS
  try {
    return assetPath(bundled)
  } catch {
    return assetPath(source)
  }
}
