/** Route table: all routes by path. */

import type { ServedRoute } from '../exchange.ts'
import { batchRoutes } from './batch-routes.ts'
import { clusterRoutes } from './cluster-routes.ts'
import { consoleRoutes } from './console-routes.ts'
import { docsRoutes } from './docs-routes.ts'
import { INVALIDATION_ROUTES } from './invalidation-routes.ts'
import { keysRoutes } from './keys-routes.ts'
import { pairsRoutes } from './pairs-routes.ts'
import { probeRoutes } from './probe-routes.ts'
import { textRoutes } from './raw-value-routes.ts'
import { allowOf, type Route, type RouteParts } from './route.ts'
import { watchRoutes } from './watch-routes.ts'

export interface RoutePath {
  readonly path: string
  /** The part of the path before its parameter. Empty if it has none. */
  readonly prefix: string
  readonly methods: ReadonlyMap<string, Route & ServedRoute>
  /** The `Allow` header. */
  readonly allow: string
}

/** The target of `OPTIONS *`. */
const WHOLE_SERVER: RoutePath = {
  path: '*',
  prefix: '',
  methods: new Map(),
  allow: allowOf(['GET', 'POST', 'PUT', 'PATCH', 'DELETE']),
}

export class RouteTable {
  readonly paths: readonly RoutePath[]
  readonly #plain: ReadonlyMap<string, RoutePath>
  /** Paths with a parameter, the longest prefix first. */
  readonly #templates: readonly RoutePath[]

  constructor(parts: RouteParts, version: string) {
    const documented = [
      ...pairsRoutes(parts),
      ...batchRoutes(parts),
      ...textRoutes(parts),
      ...INVALIDATION_ROUTES,
      ...keysRoutes(parts),
      ...watchRoutes(parts),
      ...probeRoutes(parts),
      ...clusterRoutes(parts),
      ...consoleRoutes(parts),
    ]
    this.paths = byPath([...documented, ...docsRoutes(documented, version)])
    this.#plain = new Map(
      [WHOLE_SERVER, ...this.paths].filter(({ prefix }) => prefix === '').map((at) => [at.path, at]),
    )
    this.#templates = this.paths.filter(({ prefix }) => prefix !== '').sort((a, b) => b.prefix.length - a.prefix.length)
  }

  /** Finds the routes for the path of a request, which is compared without decoding. */
  find(path: string): RoutePath | undefined {
    const plain = this.#plain.get(path)
    if (plain !== undefined) return plain
    for (const template of this.#templates) if (isUnder(template, path)) return template
    return undefined
  }
}

/** Returns the routes for documentation. Their handlers have no cache and must not be called. */
export function routeTable(): readonly RoutePath[] {
  const cache = { limits: { maxKeyBytes: 1024, maxValueBytes: 2 ** 20 } }
  return new RouteTable({ cache } as RouteParts, '').paths
}

/** Only a key may contain slashes. */
function isUnder({ prefix, path: template }: RoutePath, path: string): boolean {
  if (path.charCodeAt(1) !== prefix.charCodeAt(1) || !path.startsWith(prefix)) return false
  return template.endsWith('{key}') || !path.includes('/', prefix.length)
}

function byPath(all: readonly Route[]): RoutePath[] {
  return [...Map.groupBy(all, ({ path }) => path)].map(([path, routes]) => {
    const prefix = path.slice(0, Math.max(0, path.indexOf('{')))
    const methods = new Map(routes.map((route) => [route.method, { ...route, prefix }]))
    return { path, prefix, methods, allow: allowOf(methods.keys()) }
  })
}
