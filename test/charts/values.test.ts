import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { describedValues } from '../../scripts/tables/values.ts'
import { parseSize } from '../../src/config/index.ts'
import { type AnyOptionRow, envOf, OPTION_NAMES, OPTION_TABLE, type Options } from '../../src/config/option-table.ts'

const test = suite('values of the chart')

interface Schema {
  readonly type?: string | readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly anyOf?: readonly Schema[]
  readonly enum?: readonly string[]
  readonly pattern?: string
  readonly minimum?: number
  readonly maximum?: number
}

const page = (name: string): string => readFileSync(new URL(`../../charts/jackdaw/${name}`, import.meta.url), 'utf8')
const schema: Schema = JSON.parse(page('values.schema.json'))

/**
 * Options without a value: fixed ports, seeds, and options for tests. Some of them are available
 * through `extraArgs` and `extraEnv`. `auth` chooses between the files for logins, and `copies`
 * sets `replicas`. The name of the StatefulSet comes from the name of the pod.
 */
const LEFT_OUT: readonly (keyof Options)[] = [
  'host',
  'httpPort',
  'respPort',
  'clusterPort',
  'textPort',
  'grpcPort',
  'gossipPort',
  'peerPort',
  'adminPort',
  'memberKeys',
  'aclFile',
  'passwordFile',
  'password',
  'seeds',
  'kubernetesStatefulSet',
  'replicas',
  'debugCommands',
]

/** Values with another name than their option. */
const RENAMED: Readonly<Record<string, keyof Options>> = {
  maxMemoryBytes: 'maxMemoryBytes',
  logLevel: 'logLevel',
  profile: 'profile',
  'stop.drainMs': 'drainMs',
  'stop.timeoutMs': 'stopTimeoutMs',
}

function schemaAt(path: string): Schema | undefined {
  return path.split('.').reduce<Schema | undefined>((at, key) => at?.properties?.[key], schema)
}

/** Returns the paths of all values without nested properties. */
function leaves(at: Schema, path: string): string[] {
  if (at.properties === undefined) return [path]
  return Object.entries(at.properties).flatMap(([key, below]) => leaves(below, path === '' ? key : `${path}.${key}`))
}

/** Returns the limits of a value in the format of the option table. */
function boundsOf({ anyOf = [], ...plain }: Schema): unknown {
  const isSize = plain.pattern?.includes('KMG')
  const numeric = [plain, ...anyOf].find(({ minimum }) => minimum !== undefined)
  return plain.enum ?? (isSize ? undefined : plain.pattern) ?? { min: numeric?.minimum, max: numeric?.maximum }
}

function bounds(option: keyof Options): unknown {
  const { type }: AnyOptionRow = OPTION_TABLE[option]
  if (type.kind === 'choice') return type.values
  if (type.kind === 'text') return type.pattern.source
  assert.ok(type.kind === 'integer' || type.kind === 'size', option)
  return { min: type.min, max: type.max }
}

test('every value has a description, and every description a value', () => {
  const described = describedValues(page('values.yaml')).map(({ path }) => path)
  const all = leaves(schema, '')
  // A value may be a map without a fixed schema, such as requests and limits.
  for (const path of described)
    assert.ok(schemaAt(path) !== undefined || all.some((leaf) => path.startsWith(`${leaf}.`)), path)
  const expected = all.filter((path) => !/^(?:global\.|options\.|replicas$)/.test(path))
  const missing = expected.filter((path) => !described.some((other) => path === other || path.startsWith(`${other}.`)))
  // For maps without a fixed schema, the described defaults count.
  assert.equal(
    missing.filter((path) => !described.some((other) => other.startsWith(`${path}.`))),
    [],
  )
})

test('the schema and the option table have the same limits', () => {
  for (const [path, option] of Object.entries(RENAMED)) {
    assert.equal(boundsOf(schemaAt(path) as Schema), bounds(option), path)
  }
  const further = Object.entries(schemaAt('options')?.properties ?? {})
  assert.ok(further.length > 0)
  for (const [name, allowed] of further) assert.equal(boundsOf(allowed), bounds(name as keyof Options), name)
})

test('the schema accepts the same sizes as a member', () => {
  const sizes = ['maxValueBytes', 'maxBodyBytes', 'maxInputBytes', 'outputBufferLimitBytes'].map(
    (name) => `options.${name}`,
  )
  for (const path of ['maxMemoryBytes', ...sizes])
    for (const text of ['256M', '1G', '64k', '256Mi', '256mb', '1.5 GiB', '1.5', '1048576', '9B', '1Ti', '1e9', 'much'])
      assert.is(new RegExp(schemaAt(path)?.pattern ?? '').test(text), parseSize(text) !== null, `${path}: ${text}`)
})

test('every option is set by the chart, has a value, or is omitted on purpose', () => {
  const set = [
    ...page('templates/_environment.tpl').matchAll(/- name: (JACKDAW_(?!ADDRESSES|CLI_USER)[A-Z_]+)$/gm),
  ].map(([, name]) => name)
  const offered = Object.keys(schemaAt('options')?.properties ?? {})
  const placed = (name: keyof Options) =>
    [set.includes(envOf(name)), offered.includes(name), LEFT_OUT.includes(name)].filter(Boolean).length
  assert.equal(
    OPTION_NAMES.filter((name) => placed(name) !== 1),
    [],
  )
  assert.is(set.length + offered.length + LEFT_OUT.length, OPTION_NAMES.length)
})

test('the description of `options` lists all of them', () => {
  const doc = describedValues(page('values.yaml')).find(({ path }) => path === 'options')?.doc ?? ''
  for (const name of Object.keys(schemaAt('options')?.properties ?? {})) assert.ok(doc.includes(name), name)
})

test('a malformed values file is an error', () => {
  assert.throws(() => describedValues('a: 1\n'), /a has a description and a default, or neither/)
  assert.throws(() => describedValues('# -- One\n\nb: 2\n'), /the description above it has no key/)
  assert.throws(() => describedValues('# -- One\na:\n'), /a has a description and a default, or neither/)
  assert.throws(() => describedValues('- a\n'), /neither a comment nor a key/)
  assert.equal(describedValues('# Of two.\na:\n  # -- One\n  b: 1\n'), [{ path: 'a.b', fallback: '1', doc: 'One' }])
})

test.run()
