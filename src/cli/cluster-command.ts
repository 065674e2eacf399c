/**
 * The command `cluster`: prints one line for each member as the connected member sees it, or the
 * whole report of CLUSTER REPORT with `--json`. The command `explain` prints where one key is, or
 * why it is gone.
 */

import { ProtocolError, ServerError } from '../../packages/client/src/index.ts'
import { countOf, listOf } from '../lib/words.ts'
import { EXIT, type ExitCode } from './exit-code.ts'
import { clientCommand, databaseCommand, type Session, type Shell, withClient } from './session.ts'
import { table } from './table.ts'

/** The fields of the report that this command uses. */
interface Report {
  readonly seenBy: string
  readonly slots: number
  readonly unservedSlots: number
  readonly slotsWithoutReplica: number
  readonly absent: readonly string[]
  readonly members: readonly MemberOfReport[]
}

interface MemberOfReport {
  readonly name: string
  /** Present only if no database is sharded. */
  readonly role?: string
  readonly state: string
  readonly leaving: boolean
  readonly zone: string
  readonly slots: number
  readonly addresses: { readonly gossip: string }
  readonly stats: {
    readonly ready: boolean
    readonly inSyncSlots: number
    readonly entries: number
    readonly bytes: number
    readonly replicas: readonly {
      readonly lagMs: number
      readonly backlogBytes: number
      readonly outOfSyncSlots: number
    }[]
  } | null
}

/** The fields of EXPLAIN that this command uses. */
interface Explanation {
  readonly slot: number
  readonly primary: string | null
  readonly replicas: readonly { readonly name: string; readonly inSync: boolean }[]
  readonly value: {
    readonly type: string
    readonly bytes: number
    readonly memoryBytes: number
    readonly expiresInMs: number | null
    readonly writtenMs: number
    readonly writer: string
    readonly version: string
    readonly idleMs: number
  } | null
  readonly absence: { readonly text: string } | null
}

const HEAD = [
  'member',
  'role',
  'state',
  'ready',
  'slots',
  'in sync',
  'entries',
  'bytes',
  'lag ms',
  'backlog',
  'out of sync',
  'gossip',
  'zone',
]
/** These columns count slots, which say nothing if no database is sharded. */
const SLOT_COLUMNS = ['slots', 'in sync', 'out of sync']
const UNKNOWN = '-'
const NODE_RUNBOOK = 'docs/operating/runbooks/cluster.md#jackdawnodelossrisk'

export function addClusterCommand(shell: Shell): void {
  clientCommand(
    shell,
    'cluster',
    'list the cluster members; exit code 1 if a slot has no primary, 6 if a member is missing',
  )
    .option('--ranges', 'with --json: include the slot ranges of each member')
    .action(withClient<{ readonly ranges?: true }>(shell, cluster))

  databaseCommand(
    shell,
    'explain <key>',
    'print where a key is, or why it is gone; exit code 1 if it does not exist',
  ).action(withClient(shell, explain))
}

/**
 * The command `explain`: prints details of a key's value and which members hold it, or the reason
 * why the key does not exist.
 */
async function explain({ client, terminal, json, operands }: Session<unknown>): Promise<ExitCode> {
  const reply = await client.command(['EXPLAIN', String(operands[0])], { idempotent: true })
  if (!Buffer.isBuffer(reply)) throw new ProtocolError('the server did not return an explanation')
  const { slot, primary, replicas, value, absence } = JSON.parse(reply.toString()) as Explanation
  if (json) await terminal.write(`${reply}\n`)
  else if (value === null) await terminal.write(`${absence?.text}\n`)
  else {
    const expiry = value.expiresInMs === null ? 'never' : `in ${Math.ceil(value.expiresInMs / 1000)} s`
    await terminal.write(
      `type ${value.type}, ${value.bytes} bytes, ${value.memoryBytes} bytes of memory\nexpires ${expiry}\n`,
    )
    await terminal.write(
      `written ${new Date(value.writtenMs).toISOString()} by ${value.writer}\nversion ${value.version}\n`,
    )
    await terminal.write(`last access ${Math.floor(value.idleMs / 1000)} s ago\n`)
  }
  const copies = replicas.map(({ name, inSync }) => (inSync ? name : `${name} (copying)`)).join(', ') || 'none'
  terminal.say(`slot ${slot}, primary ${primary ?? 'none'}, replicas ${copies}`)
  return value === null ? EXIT.negative : EXIT.ok
}

/**
 * The command `cluster`: prints the members. The exit code is 1 if a slot has no primary, and
 * otherwise 6 if a member is missing, so that shell scripts can check for either.
 */
async function cluster({ client, terminal, json, options }: Session<{ readonly ranges?: true }>): Promise<ExitCode> {
  const words = options.ranges === true ? ['CLUSTER', 'REPORT', 'RANGES'] : ['CLUSTER', 'REPORT']
  const reply = await client.command(words, { idempotent: true })
  if (!Buffer.isBuffer(reply)) throw new ProtocolError('the server did not return a cluster report')
  const report = JSON.parse(reply.toString()) as Report
  const members = report.members.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const isSharded = members.every(({ role }) => role === undefined)
  const { absent } = report
  const missing = [...absent, ...members.filter(({ state }) => state === 'dead').map(({ name }) => name)].sort()
  if (json) await terminal.write(`${reply}\n`)
  else {
    const rows = [...members.filter(({ name }) => !absent.includes(name)).map(row), ...absent.map(absentRow)]
    const hidden = (isSharded ? ['role'] : SLOT_COLUMNS).map((column) => HEAD.indexOf(column))
    await terminal.write(table([HEAD, ...rows].map((cells) => cells.filter((_, i) => !hidden.includes(i)))))
    terminal.say(`seen by ${report.seenBy}: ${isSharded ? slotSummary(report) : roleSummary(members)}`)
    if (missing.length > 0) terminal.say(missingSummary(missing, members))
    const warning = await nodeWarning(client)
    if (warning !== undefined) terminal.say(`WARNING: ${warning} See ${NODE_RUNBOOK}`)
  }
  const isServed = isSharded ? report.unservedSlots === 0 : members.some(({ role }) => role === 'primary')
  if (!isServed) return EXIT.negative
  return missing.length > 0 ? EXIT.incomplete : EXIT.ok
}

/** Returns the console's warning about a Kubernetes node, unless the user may not run INFO. */
async function nodeWarning(client: Session<unknown>['client']): Promise<string | undefined> {
  try {
    return /^node_loss_warning:(.+)/m.exec(await client.info('cluster'))?.[1]
  } catch (error) {
    if (error instanceof ServerError) return undefined
    throw error
  }
}

function missingSummary(missing: readonly string[], members: readonly MemberOfReport[]): string {
  const running = members.filter(isRunning).length
  const names = `${listOf(missing)} ${missing.length === 1 ? 'is' : 'are'} missing`
  return `WARNING: ${running} of ${running + missing.length} members running: ${names}. On Kubernetes, see why with kubectl describe pod ${missing[0]}`
}

function isRunning({ state }: MemberOfReport): boolean {
  return state === 'alive' || state === 'suspect'
}

function slotSummary({ members, slots, unservedSlots, slotsWithoutReplica }: Report): string {
  const alone = members.filter(isRunning).length === 1
  const replicas = alone ? 'no replicas: there is only one member' : `${slotsWithoutReplica} without an in-sync replica`
  return `${slots} slots, ${unservedSlots} without a primary, ${replicas}`
}

function roleSummary(members: readonly MemberOfReport[]): string {
  const primary = members.find(({ role }) => role === 'primary')
  const replicas = countOf(members.filter(({ role }) => role === 'replica').length, 'replica')
  return primary === undefined ? 'no primary' : `primary ${primary.name}, ${replicas} in sync`
}

function absentRow(name: string): string[] {
  return HEAD.map((column) => (column === 'member' ? name : column === 'state' ? 'not running' : UNKNOWN))
}

function row({ name, role = UNKNOWN, state, leaving, zone, slots, addresses, stats }: MemberOfReport): string[] {
  const status = leaving ? `${state}, leaving` : state
  const place = [addresses.gossip, zone === '' ? UNKNOWN : zone]
  if (stats === null)
    return [name, role, status, UNKNOWN, String(slots), ...Array.from({ length: 6 }, () => UNKNOWN), ...place]
  const { ready, inSyncSlots, entries, bytes, replicas } = stats
  const lagMs = Math.max(0, ...replicas.map((replica) => replica.lagMs))
  const sum = (of: (replica: (typeof replicas)[number]) => number): number =>
    replicas.reduce((total, one) => total + of(one), 0)
  return [
    name,
    role,
    status,
    ready ? 'yes' : 'no',
    ...[slots, inSyncSlots, entries, bytes, Math.round(lagMs)].map(String),
    String(sum(({ backlogBytes }) => backlogBytes)),
    String(sum(({ outOfSyncSlots }) => outOfSyncSlots)),
    ...place,
  ]
}
