/**
 * Cluster routes: `GET /cluster` describes the members, `POST /register` joins other members, and
 * `DELETE /register/{address}` decommissions one.
 */
import { MEMBER_ROLES } from '../../../cache/index.ts'
import { promised } from '../../../cache/promises.ts'
import { CacheError } from '../../../model/errors.ts'
import type { JsonScanner } from '../../../requests/json-scanner.ts'
import type { Exchange } from '../exchange.ts'
import { type ObjectSchema, readProperties, readText } from '../json/json-properties.ts'
import { JSON_FORM, JSON_TYPE } from '../request/media-type.ts'
import type { Parameter, Schema } from '../request/parameter.ts'
import { BODY_ERRORS, type Route, type RouteParts } from './route.ts'

/** Maximum length of an address: a host name of 253 characters and a port. */
const MAX_ADDRESS_BYTES = 260
const ADDRESS_EXAMPLE = '10.0.0.8:7946'

const ADDRESS_SCHEMA: Schema = { type: 'string', minLength: 1, maxLength: MAX_ADDRESS_BYTES }
const ADDRESS_BODY: ObjectSchema = {
  type: 'object',
  required: ['address'],
  properties: { address: ADDRESS_SCHEMA },
  additionalProperties: false,
}

const RANGES: Parameter<boolean> = {
  name: 'ranges',
  in: 'query',
  description: '`true` includes the slot ranges of each member.',
  schema: { type: 'boolean', default: false },
  error: 'QUERY_INVALID',
  parse: (text) => {
    if (text !== 'true' && text !== 'false') throw new CacheError('QUERY_INVALID', 'ranges must be true or false')
    return text === 'true'
  },
}

/**
 * Describes the address in the path for the OpenAPI document. The handler reads it with
 * `Exchange.key()`, so `parse` is never called.
 */
const ADDRESS: Parameter<never> = {
  name: 'address',
  in: 'path',
  description: 'The name of a member, or `host:port` of one of its ports, such as its gossip port.',
  schema: ADDRESS_SCHEMA,
  example: ADDRESS_EXAMPLE,
  error: 'KEY_INVALID',
  parse: () => {
    throw new TypeError('addresses are read from the path')
  },
}

const COUNT: Schema = { type: 'integer', minimum: 0 }
const TEXT: Schema = { type: 'string' }
const FLAG: Schema = { type: 'boolean' }
const ADDRESS_OR_NULL: Schema = { type: ['string', 'null'] }

/** Returns the JSON Schema of an object in which all `properties` are required. */
function objectOf(properties: Readonly<Record<string, Schema>>, optional: typeof properties = {}): Schema {
  return { type: 'object', required: Object.keys(properties), properties: { ...properties, ...optional } }
}

const STATS_SCHEMA = objectOf(
  {
    ready: FLAG,
    primarySlots: COUNT,
    inSyncSlots: COUNT,
    entries: COUNT,
    bytes: COUNT,
    maxBytes: COUNT,
    digest: TEXT,
    replicas: {
      type: 'array',
      items: objectOf({
        name: TEXT,
        lagMs: { type: 'number', minimum: 0 },
        backlogBytes: COUNT,
        outOfSyncSlots: COUNT,
      }),
    },
  },
  { volume: objectOf({ usedBytes: COUNT, capacityBytes: COUNT, isFailing: FLAG }) },
)

const MEMBER_SCHEMA = objectOf({
  name: TEXT,
  state: { type: 'string', enum: ['alive', 'suspect', 'dead', 'left'] },
  leaving: FLAG,
  zone: TEXT,
  generation: COUNT,
  incarnation: COUNT,
  tableVersion: COUNT,
  addresses: objectOf({
    gossip: ADDRESS_OR_NULL,
    peer: ADDRESS_OR_NULL,
    http: ADDRESS_OR_NULL,
    resp: ADDRESS_OR_NULL,
    cluster: ADDRESS_OR_NULL,
    text: ADDRESS_OR_NULL,
    grpc: ADDRESS_OR_NULL,
  }),
  slots: COUNT,
  minoritySlots: COUNT,
  stats: { oneOf: [STATS_SCHEMA, { type: 'null' }] },
})

const RANGES_SCHEMA: Schema = {
  type: 'array',
  description: 'First and last slot of each range. Only with `ranges=true`.',
  items: { type: 'array', items: COUNT, minItems: 2, maxItems: 2 },
}

const ROLE_SCHEMA: Schema = { type: 'string', enum: MEMBER_ROLES, description: 'Only if no database is sharded.' }

const REPORT_SCHEMA = objectOf({
  seenBy: TEXT,
  version: COUNT,
  slots: COUNT,
  unservedSlots: COUNT,
  slotsWithoutReplica: COUNT,
  absent: { type: 'array', items: TEXT, description: 'Members that should run, but have stopped or never started.' },
  members: {
    type: 'array',
    items: {
      ...MEMBER_SCHEMA,
      properties: { ...(MEMBER_SCHEMA['properties'] as object), ranges: RANGES_SCHEMA, role: ROLE_SCHEMA },
    },
  },
})

const REPORT_EXAMPLE = {
  seenBy: 'jackdaw-0',
  version: 12,
  slots: 16_384,
  unservedSlots: 0,
  slotsWithoutReplica: 0,
  absent: [],
  members: [
    {
      name: 'jackdaw-0',
      state: 'alive',
      leaving: false,
      zone: '',
      generation: 1_767_225_600_000,
      incarnation: 3,
      tableVersion: 5,
      addresses: {
        gossip: '10.0.0.7:7946',
        peer: '10.0.0.7:7947',
        http: '10.0.0.7:8080',
        resp: '10.0.0.7:6379',
        cluster: '10.0.0.7:6380',
        text: '10.0.0.7:31337',
        grpc: '10.0.0.7:50051',
      },
      slots: 5437,
      minoritySlots: 0,
      stats: {
        ready: true,
        primarySlots: 5437,
        inSyncSlots: 11_167,
        entries: 40_000,
        bytes: 9_000_000,
        maxBytes: 1_073_741_824,
        digest: '1f0c55a2039be417',
        replicas: [{ name: 'jackdaw-1', lagMs: 0, backlogBytes: 0, outOfSyncSlots: 0 }],
      },
    },
  ],
}

const JOINING_SCHEMA: Schema = {
  type: 'object',
  required: ['address', 'state'],
  properties: { address: ADDRESS_SCHEMA, state: { type: 'string', enum: ['member', 'asked'] } },
}
const LEAVING_SCHEMA: Schema = {
  type: 'object',
  required: ['member', 'state'],
  properties: { member: { type: ['string', 'null'] }, state: { type: 'string', enum: ['leaving', 'forgotten'] } },
}

export function clusterRoutes(parts: RouteParts): Route[] {
  return [
    {
      method: 'GET',
      path: '/cluster',
      permission: 'cluster|report',
      operationId: 'cluster',
      tag: 'cluster',
      summary: 'Returns the members as this member sees them: states, addresses, slots, replication',
      description:
        'Each live member reports its own `stats`. They are `null` if a member does not respond within a second. `unservedSlots` is the number of slots without a primary, `slotsWithoutReplica` the number of slots without an in-sync replica.',
      parameters: [RANGES],
      responses: [
        {
          status: 200,
          description: 'The members.',
          contents: [{ type: JSON_FORM, schema: REPORT_SCHEMA, example: REPORT_EXAMPLE }],
        },
      ],
      errors: [],
      work: 'constant',
      handle: (exchange) => sendReport(parts, exchange),
    },
    {
      method: 'POST',
      path: '/register',
      permission: 'cluster|join',
      operationId: 'register',
      tag: 'cluster',
      summary: 'Joins the members at an address',
      description:
        'This member contacts the address until a member responds there or the address is removed. A restart of this member forgets the address.',
      parameters: [],
      body: {
        description:
          '`host:port` of any member. The port must be the gossip port of this member, unless both have a loopback address.',
        required: true,
        contents: [{ type: JSON_FORM, schema: ADDRESS_BODY, example: { address: ADDRESS_EXAMPLE } }],
      },
      responses: [
        {
          status: 200,
          description: 'A member with this address is already in the cluster.',
          contents: [
            { type: JSON_FORM, schema: JOINING_SCHEMA, example: { address: ADDRESS_EXAMPLE, state: 'member' } },
          ],
        },
        {
          status: 202,
          description: 'This member contacts the address.',
          contents: [
            { type: JSON_FORM, schema: JOINING_SCHEMA, example: { address: ADDRESS_EXAMPLE, state: 'asked' } },
          ],
        },
      ],
      errors: BODY_ERRORS,
      work: 'constant',
      handle: (exchange, body) => register(parts, exchange, body),
    },
    {
      method: 'DELETE',
      path: '/register/{address}',
      permission: 'cluster|retire',
      operationId: 'unregister',
      tag: 'cluster',
      summary: 'Removes a member from the cluster',
      description:
        'The member transfers all its slots and receives no new ones. It forwards requests to the others until it is stopped. After a restart, it joins again. On Kubernetes, scale the StatefulSet instead.',
      parameters: [ADDRESS],
      responses: [
        {
          status: 202,
          description:
            'The member is leaving. `member` is `null` if only an address from `POST /register` was removed.',
          contents: [{ type: JSON_FORM, schema: LEAVING_SCHEMA, example: { member: 'jackdaw-2', state: 'leaving' } }],
        },
      ],
      errors: ['MEMBER_NOT_FOUND', 'TRY_AGAIN', 'OUTCOME_UNKNOWN'],
      work: 'constant',
      handle: (exchange) => unregister(parts, exchange),
    },
  ]
}

function sendReport({ cache }: RouteParts, exchange: Exchange): void {
  cache.topology.report(
    exchange.parameter(RANGES) ?? false,
    exchange.boundary.around((report) => exchange.send(200, JSON_TYPE, JSON.stringify(report))),
  )
}

function register({ cache }: RouteParts, exchange: Exchange, body: Buffer): void {
  const address = readAddress(body)
  const joining = cache.topology.join(address)
  if (joining === 'malformed') throw new CacheError('BODY_INVALID', 'address must be host:port')
  if (joining === 'refused') throw new CacheError('BODY_INVALID', 'the port must be the gossip port of this member')
  const met = joining === 'met'
  exchange.send(met ? 200 : 202, JSON_TYPE, JSON.stringify({ address, state: met ? 'member' : 'asked' }))
}

async function unregister({ cache }: RouteParts, exchange: Exchange): Promise<void> {
  const address = exchange.key(MAX_ADDRESS_BYTES).toString()
  const member = await promised<string | null>((done) => cache.topology.decommission(address, done))
  exchange.send(202, JSON_TYPE, JSON.stringify({ member, state: member === null ? 'forgotten' : 'leaving' }))
}

function readAddress(body: Buffer): string {
  const address = readText(readProperties(body, ADDRESS_BODY).get('address') as JsonScanner, 'address')
  if (address.length > MAX_ADDRESS_BYTES) throw new CacheError('BODY_INVALID', 'the address is too long')
  return address.toString()
}
