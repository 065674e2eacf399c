/** Invalidation routes: `/invalidate` deletes all keys with a given prefix or tag. */
import { CacheError } from '../../../model/errors.ts'
import type { Exchange } from '../exchange.ts'
import { JSON_TYPE } from '../request/media-type.ts'
import { DATABASE, DRY_RUN, hintForPrefix, PREFIX, TAGS } from '../request/parameter.ts'
import { CHANGE_ERRORS, type Route } from './route.ts'

const RESPONSE = {
  type: 'object',
  properties: {
    unreached: { type: 'array', items: { type: 'string' } },
    keys: { type: 'integer', minimum: 0 },
    hint: { type: 'string' },
  },
}

export const INVALIDATION_ROUTES: readonly Route[] = [
  {
    method: 'POST',
    path: '/invalidate',
    permission: 'invalidate',
    operationId: 'invalidate',
    tag: 'invalidation',
    summary: 'Deletes all keys with a prefix or a tag',
    description: 'After the response, no member returns a value of these keys that was written before the request.',
    parameters: [DATABASE, PREFIX, TAGS, DRY_RUN],
    responses: [
      { status: 204, description: 'The keys were deleted.', contents: [] },
      {
        status: 200,
        description:
          'With `dryrun`: `keys` is the number of keys. Otherwise, `unreached` lists members that did not respond. They delete the keys before they serve other members again. `hint` warns of a prefix that ends in `*`.',
        contents: [{ type: 'application/json', schema: RESPONSE, example: { unreached: ['jackdaw-2'] } }],
      },
    ],
    errors: ['KEY_INVALID', 'QUERY_INVALID', ...CHANGE_ERRORS, 'NOT_CONFIRMED'],
    work: 'each step',
    handle: (exchange) => invalidate(exchange),
  },
]

async function invalidate(exchange: Exchange): Promise<void> {
  const prefix = exchange.parameter(PREFIX)
  const tags = exchange.parameter(TAGS)
  if ((prefix === null) === (tags === null)) throw new CacheError('QUERY_INVALID', 'send either prefix or tags')
  const group = prefix === null ? { tags: tags ?? [] } : Buffer.from(prefix)
  const hint = hintForPrefix(prefix)
  if (exchange.parameter(DRY_RUN) === true) {
    exchange.send(200, JSON_TYPE, JSON.stringify({ keys: await exchange.cache.count(group), hint }))
    return
  }
  const { unreached } = await exchange.cache.invalidate(group)
  if (unreached.length === 0 && hint === undefined) exchange.sendNothing(204)
  else exchange.send(200, JSON_TYPE, JSON.stringify({ unreached, hint }))
}
