/**
 * Documentation routes: `/openapi.json`, and the page `/docs`, which shows the document and can
 * call the routes.
 *
 * The page is Swagger UI. Its files are read from disk for each request, so they use no memory. The
 * page loads nothing from other hosts, and its content security policy enforces this. The policy
 * allows inline styles because Swagger UI uses them.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { assetPath } from '../../../lib/asset-path.ts'
import { CacheError } from '../../../model/errors.ts'
import type { Exchange } from '../exchange.ts'
import { HTML_TYPE, JSON_TYPE } from '../request/media-type.ts'
import type { Parameter } from '../request/parameter.ts'
import { openApiText } from './openapi.ts'
import type { Route } from './route.ts'

/** The places of Swagger UI's files: next to the bundled server, or in the npm package. */
const ASSET_FOLDERS = ['swagger-ui', 'node_modules/@fastify/swagger-ui/static'] as const

const SCRIPT_TYPE = 'text/javascript; charset=utf-8'
const ASSETS: ReadonlyMap<string, string> = new Map([
  ['swagger-ui-bundle.js', SCRIPT_TYPE],
  ['swagger-ui.css', 'text/css; charset=utf-8'],
  ['favicon-32x32.png', 'image/png'],
])
const START_FILE = 'start.js'
const FILES = [START_FILE, ...ASSETS.keys()]

const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; font-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
/**
 * The `Cache-Control` header of Swagger UI's files, which change only with the version of the
 * server.
 */
const FILE_CACHE_CONTROL = 'public, max-age=3600'

const PAGE = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Jackdaw: HTTP API</title>
<link rel="stylesheet" href="./docs/swagger-ui.css">
<link rel="icon" type="image/png" href="./docs/favicon-32x32.png">
</head>
<body>
<noscript>This page needs JavaScript; <a href="openapi.json">the document</a> does not.</noscript>
<div id="swagger-ui"></div>
<script src="./docs/swagger-ui-bundle.js"></script>
<script src="./docs/start.js"></script>
</body>
</html>
`

/**
 * The script that starts Swagger UI. It hides the HEAD operations and the login forms, because the
 * browser itself asks for a password. `validatorUrl: null` stops Swagger UI from sending the
 * document to an external service.
 *
 * Swagger UI indents a response by parsing it, which rounds numbers and reorders properties. The
 * plugin `exactJson` changes only the white space.
 */
const START = String.raw`function indented(json) {
  let depth = 0
  const line = (change) => '\n' + '  '.repeat((depth = Math.max(0, depth + change)))
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[[{]\s*[\]}]|[[\]{},:]|\s+/g, (token) => {
    if (token === '[' || token === '{') return token + line(1)
    if (token === ']' || token === '}') return line(-1) + token
    return token === ',' ? token + line(0) : token === ':' ? ': ' : token.trim()
  })
}
const exactJson = {
  wrapComponents: {
    responseBody: (Original, { React }) => (props) => {
      if (!/json/.test(props.contentType) || typeof props.content !== 'string') return React.createElement(Original, props)
      const options = { language: 'json', downloadable: true, fileName: 'response.json', canCopy: true }
      const code = React.createElement(props.getComponent('HighlightCode', true), options, indented(props.content))
      return React.createElement('div', null, React.createElement('h5', null, 'Response body'), code)
    },
  },
}
fetch('openapi.json').then((response) => response.json()).then((spec) => {
  spec.servers = [{ url: new URL('.', location).href }]
  delete spec.components.securitySchemes
  const ofWebPages = ['console', 'documents']
  spec.tags = spec.tags.filter(({ name }) => !ofWebPages.includes(name))
  for (const [name, path] of Object.entries(spec.paths)) {
    if (ofWebPages.includes(path.get?.tags[0])) delete spec.paths[name]
    delete path.head
    for (const operation of Object.values(path)) delete operation.security
  }
  SwaggerUIBundle({
    spec,
    dom_id: '#swagger-ui',
    presets: [SwaggerUIBundle.presets.apis],
    plugins: [exactJson],
    deepLinking: true,
    tryItOutEnabled: true,
    displayRequestDuration: true,
    validatorUrl: null,
  })
})
`

const FILE: Parameter<never> = {
  name: 'file',
  in: 'path',
  description: 'A file that the page loads.',
  schema: { type: 'string', enum: FILES },
  example: START_FILE,
  error: 'ROUTE_NOT_FOUND',
  parse: () => {
    throw new TypeError('the file is read from the path')
  },
}

/**
 * Returns the documentation routes. The OpenAPI document that they serve describes `routes` and the
 * documentation routes themselves.
 */
export function docsRoutes(routes: readonly Route[], version: string): Route[] {
  const folder = assetFolder()
  let document = ''
  const page = { type: 'text/html', schema: { type: 'string' }, example: '<!doctype html>...' }
  const own: Route[] = [
    {
      method: 'GET',
      path: '/openapi.json',
      permission: null,
      operationId: 'openApi',
      tag: 'documents',
      summary: 'Returns this OpenAPI document',
      parameters: [],
      responses: [
        {
          status: 200,
          description: 'OpenAPI 3.1.',
          contents: [{ type: 'application/json', schema: { type: 'object' }, example: { openapi: '3.1.0' } }],
        },
      ],
      errors: [],
      work: 'constant',
      handle: (exchange) => exchange.send(200, JSON_TYPE, document),
    },
    {
      method: 'GET',
      path: '/docs',
      permission: null,
      operationId: 'docs',
      tag: 'documents',
      summary: 'Returns the interactive API reference',
      parameters: [],
      responses: [{ status: 200, description: 'The page.', contents: [page] }],
      errors: [],
      work: 'constant',
      handle: (exchange) => exchange.header('content-security-policy', POLICY).send(200, HTML_TYPE, PAGE),
    },
    {
      method: 'GET',
      path: '/docs/{file}',
      permission: null,
      operationId: 'docsFile',
      tag: 'documents',
      summary: 'Returns an asset for `/docs`',
      parameters: [FILE],
      responses: [
        {
          status: 200,
          description: 'The file.',
          contents: [{ type: 'text/javascript', schema: { type: 'string' }, example: START }],
        },
        {
          status: 308,
          description: 'Redirects `/docs/` to `/docs`.',
          contents: [],
          headers: { Location: '`../docs`.' },
        },
      ],
      errors: ['INTERNAL'],
      work: 'constant',
      handle: (exchange) => sendFile(exchange, folder),
    },
  ]
  document = openApiText([...routes, ...own], version)
  return own
}

function sendFile(exchange: Exchange, folder: string): void {
  const name = exchange.pathParameter
  const type = ASSETS.get(name)
  if (name === '') {
    exchange.header('location', '../docs').sendNothing(308)
    return
  }
  if (name === START_FILE) {
    exchange.header('cache-control', FILE_CACHE_CONTROL).send(200, SCRIPT_TYPE, START)
  } else if (type === undefined) {
    throw new CacheError('ROUTE_NOT_FOUND', `the files are ${FILES.join(', ')}`)
  } else {
    readFile(join(folder, name))
      .then((bytes) => exchange.header('cache-control', FILE_CACHE_CONTROL).send(200, type, bytes))
      .catch((cause: unknown) => exchange.fail(cause))
  }
}

function assetFolder(): string {
  const [bundled, installed] = ASSET_FOLDERS
  try {
    return assetPath(bundled)
  } catch {
    return assetPath(installed)
  }
}
