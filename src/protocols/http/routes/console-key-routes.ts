/**
 * Console key routes: `/console/value` and `/console/explain` do what `/v1/{key}` and
 * `/explain/{key}` do, with the key in the query.
 *
 * A path cannot hold every key. `/v1/ping` is another route, and browsers and proxies resolve `.`
 * and `..`, so that a request could even reach another key. The routes also differ where an editor
 * needs it: JSON stays JSON, and a value keeps its entity tag behind a proxy.
 */

import { ExpiryMode, Flag, Op, Operation } from '../../../cache/operation.ts'
import { run } from '../../../cache/promises.ts'
import { NEVER, ValueKind } from '../../../model/entry.ts'
import { CacheError } from '../../../model/errors.ts'
import type { UserCache } from '../../../requests/user-cache.ts'
import { readBodyValue } from '../json/json-pairs.ts'
import { writeIf } from '../request/conditional-write.ts'
import { formatEntityTag, type Preconditions } from '../request/entity-tag.ts'
import { KEY_IN_QUERY } from '../request/parameter.ts'
import { put } from './raw-value-routes.ts'
import type { Route, RouteParts } from './route.ts'

const PATHS: ReadonlyMap<string, Route['path']> = new Map([
  ['/v1/{key}', '/console/value'],
  ['/explain/{key}', '/console/explain'],
])

/** Derives the routes from the public `routes`, so that both need the same permissions. */
export function consoleKeyRoutes(parts: RouteParts, routes: readonly Route[]): Route[] {
  return routes.flatMap((route): Route[] => {
    const path = PATHS.get(route.path)
    if (path === undefined || route.method === 'POST') return []
    const parameters = route.parameters.map((parameter) => (parameter.in === 'path' ? KEY_IN_QUERY : parameter))
    const handle: Route['handle'] =
      route.method === 'PUT'
        ? (exchange, body) => put(parts, exchange, body, readJson, writeOnce)
        : // Envoy removes the entity tag from a response that it compresses.
          (exchange, body) => route.handle(exchange.header('cache-control', 'no-cache, no-transform'), body)
    return [{ ...route, path, parameters, handle, isUnlisted: true }]
  })
}

/** Like `readBodyValue`, but strings and `{"$base64":"..."}` also stay JSON. */
function readJson(body: Buffer, maxValueBytes: number, key: Buffer): ReturnType<typeof readBodyValue> {
  const read = readBodyValue(body, maxValueBytes, key)
  return read.kind === ValueKind.Json ? read : { value: Buffer.from(body.toString().trim()), kind: ValueKind.Json }
}

/**
 * Like `writeIf`, but a write whose value is already stored has succeeded (RFC 9110, section
 * 13.1.1). A browser repeats a request whose connection broke, so a write can conflict with itself.
 */
async function writeOnce(cache: UserCache, set: Operation, preconditions: Preconditions): Promise<string | null> {
  try {
    return await writeIf(cache, set, preconditions)
  } catch (error) {
    const isConflict = error instanceof CacheError && error.code === 'PRECONDITION_FAILED'
    // The comparison reveals the value, so it needs the permission to read it.
    if (!isConflict || !cache.user.mayRun('get')) throw error
    const get = new Operation().reset(Op.Get).setKey(set.key, set.keyStart, set.keyEnd)
    get.flags = Flag.NoTouch
    const { entry } = await run(cache, get)
    const value = set.value.subarray(set.valueStart, set.valueEnd)
    if (entry?.kind !== set.kind || !entry.valueBytes().equals(value)) throw error
    const expires = entry.expiresAtMs !== NEVER
    if (set.expiry !== ExpiryMode.Keep && expires !== (set.expiry === ExpiryMode.In)) throw error
    return formatEntityTag(entry)
  }
}
