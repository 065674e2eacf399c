/** Route table: all routes by path. */

import type { ServedRoute } from '../exchange.ts'
import { batchRoutes } from './batch-routes.ts'
import { clusterRoutes } from './cluster-routes.ts'
import { consoleKeyRoutes } from './console-key-routes.ts'
import { consoleRoutes } from './console-routes.ts'
import { docsRoutes } from './docs-routes.ts'
import { INVALIDATION_ROUTES } from './invalidation-routes.ts'
import { keysRoutes } from './keys-routes.ts'
import { pairsRoutes } from './pairs-routes.ts'
import { probeRoutes } from './probe-routes.ts'
import { rawValueRoutes } from './raw-value-routes.ts'
import { allowOf, type Route, type RouteParts } from './route.ts'
import { watchRoutes } from './watch-routes.ts'

export interface RoutePath {
  readonly path: string
  /**
   * The part of the path template before its parameter, such as `/get/` for `/get/{key}`. Empty if
   * the template has no parameter.
   */
  readonly prefix: string
  readonly methods: ReadonlyMap<string, Route & ServedRoute>
  /** The value of the `Allow` header, which lists the methods of this path. */
  readonly allow: string
}

/** The entry for `OPTIONS *`, which asks for the methods of the whole server. */
const WHOLE_SERVER: RoutePath = {
  path: '*',
  prefix: '',
  methods: new Map(),
  allow: allowOf(['GET', 'POST', 'PUT', 'PATCH', 'DELETE']),
}

export class RouteTable {
  readonly paths: readonly RoutePath[]
  /**
   * The path templates of all routes, grouped by their first character after the leading slash.
   * Within a group, templates without a parameter come first, followed by the others with the
   * longest fixed prefix first.
   */
  readonly #byInitial: ReadonlyMap<number, readonly RoutePath[]>

  constructor(parts: RouteParts, version: string) {
    const documented = [
      ...pairsRoutes(parts),
      ...batchRoutes(parts),
      ...rawValueRoutes(parts),
      ...INVALIDATION_ROUTES,
      ...keysRoutes(parts),
      ...watchRoutes(parts),
      ...parts.commandRoutes,
      ...probeRoutes(parts),
      ...clusterRoutes(parts),
      ...consoleRoutes(parts),
    ]
    this.paths = byPath([...documented, ...consoleKeyRoutes(parts, documented), ...docsRoutes(documented, version)])
    const rankOf = ({ prefix }: RoutePath): number => (prefix === '' ? Number.MIN_SAFE_INTEGER : -prefix.length)
    const ordered = [WHOLE_SERVER, ...this.paths].sort((a, b) => rankOf(a) - rankOf(b))
    this.#byInitial = Map.groupBy(ordered, ({ path }) => initialOf(path))
  }

  /** Finds the routes for the path of a request, which is compared without decoding. */
  find(path: string): RoutePath | undefined {
    return this.#byInitial.get(initialOf(path))?.find((candidate) => matches(candidate, path))
  }
}

/**
 * Returns all routes, to generate documentation. The routes are built without a real cache, so
 * their handlers must not be called.
 */
export function routeTable(commandRoutes: readonly Route[]): readonly RoutePath[] {
  const cache = { limits: { maxKeyBytes: 8192, maxValueBytes: 2 ** 20 } }
  return new RouteTable({ cache, commandRoutes } as RouteParts, '').paths
}

/**
 * Returns the code of the first character after the slash. A lookup by this character and a few
 * comparisons are faster than hashing the whole path.
 */
function initialOf(path: string): number {
  return path.length < 2 ? 0 : path.charCodeAt(1)
}

/**
 * Whether the path of a request matches a path template. `{key}` may contain slashes, and other
 * parameters may not.
 */
function matches({ prefix, path: template }: RoutePath, path: string): boolean {
  if (prefix === '') return path === template
  if (!path.startsWith(prefix)) return false
  return template.endsWith('{key}') || !path.includes('/', prefix.length)
}

function byPath(all: readonly Route[]): RoutePath[] {
  return [...Map.groupBy(all, ({ path }) => path)].map(([path, routes]) => {
    const prefix = path.slice(0, Math.max(0, path.indexOf('{')))
    const methods = new Map(routes.map((route) => [route.method, { ...route, prefix }]))
    return { path, prefix, methods, allow: allowOf(methods.keys()) }
  })
}
