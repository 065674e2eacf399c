/** Route table: all routes by path. */

import { batchRoutes } from './batch-routes.ts'
import { clusterRoutes } from './cluster-routes.ts'
import { consoleRoutes } from './console-routes.ts'
import { docsRoutes } from './docs-routes.ts'
import { INVALIDATION_ROUTES } from './invalidation-routes.ts'
import { keysRoutes } from './keys-routes.ts'
import { pairsRoutes } from './pairs-routes.ts'
import { probeRoutes } from './probe-routes.ts'
import { textRoutes } from './raw-value-routes.ts'
import { allowOf, type Method, type Route, type RouteParts } from './route.ts'
import { watchRoutes } from './watch-routes.ts'

/** The methods that Fastify supports by default. */
const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS', 'TRACE'] as const

export interface RoutePath {
  readonly path: string
  readonly methods: ReadonlyMap<Method, Route>
  /** Methods of Fastify that the path does not support. */
  readonly others: string[]
}

export class RouteTable {
  readonly paths: readonly RoutePath[]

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
  }

  /**
   * Returns the `Allow` header for the path of a request, or `null` if no route matches. The
   * longest prefix wins.
   */
  allowAt(path: string): string | null {
    if (path === '*') return METHODS.filter((method) => method !== 'TRACE').join(', ')
    let best: RoutePath | null = null
    for (const candidate of this.paths) {
      if (candidate.path === path) return allowOf(candidate.methods.keys())
      if (isUnder(candidate.path, path) && (best === null || candidate.path.length > best.path.length)) best = candidate
    }
    return best === null ? null : allowOf(best.methods.keys())
  }
}

/** Returns the routes for documentation. Their handlers have no cache and must not be called. */
export function routeTable(): readonly RoutePath[] {
  const cache = { limits: { maxKeyBytes: 1024, maxValueBytes: 2 ** 20 } }
  return new RouteTable({ cache } as RouteParts, '').paths
}

/** Whether `path` matches a template that ends in a parameter. */
function isUnder(documented: string, path: string): boolean {
  const at = documented.indexOf('{')
  if (at === -1 || !path.startsWith(documented.slice(0, at))) return false
  return documented.endsWith('{key}') || !path.slice(at).includes('/')
}

function byPath(routes: readonly Route[]): RoutePath[] {
  const paths = new Map<string, Map<Method, Route>>()
  for (const route of routes) {
    const methods = paths.get(route.path) ?? new Map<Method, Route>()
    paths.set(route.path, methods.set(route.method, route))
  }
  return [...paths].map(([path, methods]) => ({
    path,
    methods,
    others: METHODS.filter((method) => !has(methods, method)),
  }))
}

function has(methods: ReadonlyMap<Method, Route>, method: string): boolean {
  return methods.has(method as Method) || (method === 'HEAD' && methods.has('GET'))
}
