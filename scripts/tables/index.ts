/** All generated tables and examples by name. Each ends with a line feed. */
import { readdirSync, readFileSync } from 'node:fs'
import { type AnyOptionRow, envOf, flagOf, OPTION_NAMES, OPTION_TABLE } from '../../src/config/option-table.ts'
import { defaultText } from '../../src/config/options.ts'
import { REDIS_SETTINGS } from '../../src/config/redis-settings.ts'
import { describe } from '../../src/config/value-type.ts'
import { EACH_COMMAND } from '../../src/connections/client-login.ts'
import { ERRORS, type ErrorCode, type ErrorRow, publicCode } from '../../src/model/errors.ts'
import { COMMANDS } from '../../src/protocols/resp/index.ts'
import { ALL_ROUTES } from '../all-routes.ts'
import { alerts } from './alerts.ts'
import { code, table } from './markdown.ts'
import { describedMetrics } from './metrics.ts'
import { values } from './values.ts'

export function tables(): Readonly<Record<string, string>> {
  return {
    options: options(),
    'redis-settings': table(
      ['redis.conf', 'what to do'],
      REDIS_SETTINGS.map(({ names, advice }) => [names.map(code).join(', '), advice]),
    ),
    errors: errors(),
    metrics: metrics(),
    commands: commands(),
    routes: routes(),
    values: values(),
    alerts: alerts(),
    'example-node': example('js', 'node.mjs'),
    'example-python': example('python', 'python.py'),
    'example-go': example('go', 'go.go'),
    'example-java': example('java', 'Java.java'),
    'example-php': example('php', 'php.php'),
    'example-ruby': example('ruby', 'ruby.rb'),
    'example-upstash': example('js', 'upstash.mjs'),
    'example-curl': shellExample('curl.sh'),
    ...patterns(),
  }
}

/** `pattern-NAME` shows `examples/patterns/NAME.mjs`, `.py` and `.sh`. */
function patterns(): Record<string, string> {
  const names = readdirSync(new URL('../../examples/patterns', import.meta.url)).map((file) => file.replace(/\..*/, ''))
  const programs = (path: string): string =>
    `Node.js:\n\n${example('js', `${path}.mjs`)}\nPython:\n\n${example('python', `${path}.py`)}\ncurl:\n\n${shellExample(`${path}.sh`)}`
  return Object.fromEntries(names.map((name) => [`pattern-${name}`, programs(`patterns/${name}`)]))
}

function example(language: string, file: string): string {
  return `\`\`\`${language}\n${readFileSync(new URL(`../../examples/${file}`, import.meta.url), 'utf8')}\`\`\`\n`
}

/**
 * The prompt of zsh has no comments. So those on lines of their own become a paragraph above the
 * commands, and those at the ends of lines, which are the output, a block below them.
 */
function shellExample(file: string): string {
  const block = example('sh', file)
  const [explanation, output] = [/^# (.*\n)/gm, / +# (.*\n)/g].map((comment) =>
    Array.from(block.matchAll(comment), ([, text]) => text).join(''),
  )
  const commands = block.replace(/^# .*\n| +# .*/gm, '')
  return `${explanation}\n${commands}\n\`\`\`text\n${output}\`\`\`\n`.trimStart()
}

/** Phrases that `--help` repeats for many options. The page says them once, above the table. */
const SAID_ONCE = [
  /, in bytes or with a unit .*/,
  / 0 uses any free port\./,
  /(?<=^a path) of 1 to 4096 characters/,
  /(?<=^a Kubernetes name) of 1 to 253 .*/,
]

function shortened(text: string): string {
  return SAID_ONCE.reduce((rest, phrase) => rest.replace(phrase, ''), text)
}

function options(): string {
  const rows = OPTION_NAMES.map((name) => {
    const row: AnyOptionRow = OPTION_TABLE[name]
    const effects = [
      row.higher === undefined ? '' : ` Higher: ${row.higher}.`,
      row.lower === undefined ? '' : ` Lower: ${row.lower}.`,
    ]
    return [
      `${code(flagOf(name))}<br>${code(envOf(name))}`,
      shortened(describe(row.type)),
      defaultText(row),
      `${shortened(row.doc)}${effects.join('')}`,
    ]
  })
  return table(['option', 'value', 'default', 'meaning'], rows)
}

const GRPC_NAMES: Readonly<Record<number, string>> = {
  2: 'UNKNOWN',
  3: 'INVALID_ARGUMENT',
  4: 'DEADLINE_EXCEEDED',
  5: 'NOT_FOUND',
  7: 'PERMISSION_DENIED',
  8: 'RESOURCE_EXHAUSTED',
  9: 'FAILED_PRECONDITION',
  12: 'UNIMPLEMENTED',
  13: 'INTERNAL',
  14: 'UNAVAILABLE',
  16: 'UNAUTHENTICATED',
}

function errors(): string {
  const rows = Object.entries(ERRORS).map(([name, row]: [string, ErrorRow]) => [
    code(publicCode(name as ErrorCode)),
    String(row.http),
    code(row.resp),
    GRPC_NAMES[row.grpc] ?? String(row.grpc),
    row.fault,
    row.touched,
    row.stopsWrites ? 'yes' : 'no',
    row.meaning,
  ])
  return table(['code', 'HTTP', 'RESP', 'gRPC', 'fault', 'changed data', 'stops writes', 'meaning'], rows)
}

function metrics(): string {
  const rows = describedMetrics()
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ name, kind, labels, help }) => [code(name), kind, labels.map(code).join(', '), help])
  return table(['metric', 'kind', 'labels', 'meaning'], rows)
}

type CommandRow = (typeof COMMANDS)[number]

const COMMAND_GROUPS: Readonly<Record<CommandRow['group'], string>> = {
  string: 'String commands',
  bitmap: 'Bitmap commands',
  hyperloglog: 'HyperLogLog commands',
  hash: 'Hash commands',
  list: 'List commands',
  set: 'Set commands',
  sortedset: 'Sorted set commands',
  stream: 'Stream commands',
  generic: 'Key commands',
  search: 'Search',
  transactions: 'Transactions',
  scripting: 'Scripts',
  pubsub: 'Publish and subscribe',
  connection: 'Connection commands',
  server: 'Server commands',
  cluster: 'Cluster commands',
}

/** Generates one table for each group, with a heading. */
function commands(): string {
  const sections = Object.entries(COMMAND_GROUPS).map(([group, title]) => {
    const rows = COMMANDS.filter((row) => row.group === group).flatMap(commandRows)
    return `\n## ${title}\n\n${table(['command', 'what it does'], rows)}`
  })
  return `${sections.join('')}\n`
}

/** Returns one row, or one for each subcommand. */
function commandRows({ name, syntax, summary, action }: CommandRow): string[][] {
  if (action.kind !== 'container') return [[code(`${name} ${syntax}`.trim()), summary]]
  return action.subcommands
    .filter((sub) => sub.name !== 'HELP')
    .map((sub) => [code(`${name} ${sub.name} ${sub.syntax}`.trim()), sub.summary])
}

function routes(): string {
  const rows = ALL_ROUTES.flatMap(({ path, methods }) =>
    [...methods.values()]
      .filter(({ isUnlisted }) => !isUnlisted)
      .map((route) => {
        const responses = route.responses.map(({ status, description }) => `${status}: ${description}`).join(' ')
        const parameters = route.parameters.map(({ name }) => code(name)).join(', ')
        return [
          code(`${route.method} ${path}`),
          route.summary,
          parameters,
          route.permission === EACH_COMMAND
            ? 'that of each command'
            : route.permission === null
              ? ''
              : code(route.permission),
          responses,
        ]
      }),
  )
  // Routes with the same description share a row.
  const merged = [...Map.groupBy(rows, (row) => row.slice(1).join('|')).values()].map((same) => [
    same.map(([request]) => request).join(', '),
    ...(same[0] ?? []).slice(1),
  ])
  return table(['request', 'what it does', 'parameters', 'permission', 'responses'], merged)
}
