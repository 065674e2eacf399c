/** The command `top`: prints the report of TOP as tables, or as it is with `--json`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { ProtocolError } from '../../packages/client/src/index.ts'
import { bytes, clock, milliseconds, percent, rate, tenths, whole } from '../lib/format.ts'
import { listOf } from '../lib/words.ts'
import type { Named, Prefix, Rates, TopReport } from '../observability/top/top-report.ts'
import { EXIT, type ExitCode } from './exit-code.ts'
import { clientCommand, type Session, type Shell, withClient } from './session.ts'
import { table } from './table.ts'

/**
 * Members scan their keys in the background for the report. Until all have finished, the command
 * asks for the report again, at most `RETRIES` times and `RETRY_MS` apart. If they have still not
 * finished, it prints their estimate.
 */
const RETRIES = 10
const RETRY_MS = 500

export function addTopCommand(shell: Shell): void {
  clientCommand(
    shell,
    'top',
    'print hot and large keys, memory by prefix, clients, and slow and refused commands',
  ).action(withClient(shell, top))
}

async function top({ client, terminal, json }: Session<unknown>): Promise<ExitCode> {
  const ask = async (): Promise<TopReport> => {
    const reply = await client.command(['TOP'], { idempotent: true })
    if (!Buffer.isBuffer(reply)) throw new ProtocolError('the server did not return a report')
    return JSON.parse(reply.toString()) as TopReport
  }
  let report = await ask()
  for (let i = 0; i < RETRIES && report.examined < 1; i++) report = await sleep(RETRY_MS).then(ask)
  if (json) await terminal.writeJson(report)
  else {
    await terminal.write(tablesOf(report).join('\n'))
    terminal.say(
      `sampled ${percent(report.sampled)} of the operations, examined ${percent(report.examined)} of the keys`,
    )
  }
  if (report.missing.length > 0) terminal.say(`not included: ${listOf(report.missing)} did not respond`)
  return EXIT.ok
}

function tablesOf(report: TopReport): string[] {
  const rates = ({ hits, misses, writes, total }: Rates): string[] => [
    ...[hits, misses, writes].map(rate),
    percent(total / report.operations),
  ]
  const refused = (title: string, isRoutine: boolean): string =>
    section(
      [title, 'PROTOCOL', 'CODE', 'COUNT', 'LAST UTC', 'LAST CLIENT', 'REASON'],
      report.refused.filter((row) => row.isRoutine === isRoutine),
      ({ command, inScript, protocol, code, count, lastMs, clients: [client], reason }) => [
        `${(protocol === 'resp' ? command.toUpperCase() : command) || '-'}${inScript ? ' in a script' : ''}`,
        protocol,
        code,
        whole(count),
        clock(lastMs),
        client === undefined ? '-' : `${client.host} ${client.name}`.trim(),
        reason,
      ],
    )
  return [
    section(['HOT KEY', 'HITS', 'MISSES', 'WRITES', 'SHARE', 'MEMBER'], report.hotKeys, (row) => [
      key(row),
      ...rates(row),
      row.member,
    ]),
    section(['HOT PREFIX', 'HITS', 'MISSES', 'WRITES', 'SHARE'], report.hotPrefixes, (row) => [
      prefix(row),
      ...rates(row),
    ]),
    section(['MISSED KEY', 'MISSES', 'REASON'], report.missedKeys, (row) => [key(row), rate(row.misses), row.reason]),
    section(['PREFIX', 'MEMORY', 'SHARE', 'KEYS', 'WITHOUT TTL'], report.memory, (row) => [
      prefix(row),
      bytes(row.bytes),
      percent(row.bytes / report.bytes),
      whole(row.keys),
      whole(row.keysWithoutTtl),
    ]),
    adviceTable(report.advice),
    section(['LARGE KEY', 'SIZE', 'TTL', 'MEMBER'], report.largestKeys, (row) => [
      key(row),
      bytes(row.bytes),
      row.expires ? 'yes' : 'no',
      row.member,
    ]),
    section(['CLIENT', 'HOST', 'PROTOCOL', 'CONNECTIONS', 'REQUESTS', 'BUFFERED'], report.clients, (row) => [
      row.name || '-',
      row.host,
      row.protocol,
      whole(row.connections),
      rate(row.requests),
      bytes(row.bufferedBytes),
    ]),
    section(
      ['SLOW COMMAND', 'KEY', 'UTC', 'MEMBER', 'TOOK', 'QUEUE', 'FORWARD', 'EXECUTE', 'REPLICATE', 'WAITED FOR'],
      report.slowest,
      (row) => [
        row.command,
        row.key,
        clock(row.atMs),
        row.member,
        ...[row.durationMs, row.queueMs, row.forwardMs, row.executeMs, row.replicateMs].map(milliseconds),
        row.waitedFor,
      ],
    ),
    refused('REFUSED COMMAND', false),
    refused('ROUTINE ERROR', true),
  ].filter((text) => text !== '')
}

function adviceTable(advice: TopReport['advice']): string {
  if (advice === null) return ''
  const rows = advice.sizes.map(({ factor, missRatio }) => [`${factor} times`, tenths(missRatio)])
  const command = advice.command === null ? '' : `  ${advice.command}\n`
  return `${table([['MEMORY', 'MISSES'], ['now', tenths(advice.missRatio)], ...rows])}${advice.text}\n${command}`
}

function section<Row>(head: readonly string[], rows: readonly Row[], cells: (row: Row) => readonly string[]): string {
  return rows.length === 0 ? '' : table([head, ...rows.map((row) => cells(row).map(printable))])
}

function key({ name, database }: Named): string {
  return database === 0 ? name : `${name} (database ${database})`
}

function prefix({ name, database, isNested }: Prefix): string {
  return `${isNested ? '  ' : ''}${key({ name: name || '(no prefix)', database })}`
}

/** Escapes control characters, even line breaks, so that a cell stays in its row and column. */
function printable(text: string): string {
  return text.replace(/\p{Cc}/gu, (found) => `\\x${found.charCodeAt(0).toString(16).padStart(2, '0')}`)
}
