/**
 * MEMORY: the memory of this member and of its keys.
 */

import { containerRow, directRows, helpRow } from '../builders.ts'
import type { Call, CommandRow } from '../command.ts'
import { MEMORY_USAGE } from './object.ts'

/**
 * MEMORY DOCTOR reports a member as full above this share of its memory limit. The share is below
 * 1, because the store keeps some memory free and so evicts or rejects writes before the limit.
 */
const FULL_SHARE = 0.95
/** MEMORY DOCTOR reports client memory above this share of the memory limit. */
const CLIENTS_SHARE = 0.1

const row = directRows('server', () => 'O(1)')

const MEMORY_SUBCOMMANDS: readonly CommandRow[] = [
  MEMORY_USAGE,
  row('STATS', 2, [], 'Returns how this member uses its memory.', '', '4.0.0', stats),
  row('DOCTOR', 2, [], 'Reports memory problems of this member.', '', '4.0.0', ({ session, reply }) => {
    reply.verbatim('txt', `${problemsOf(memoryOf(session)).join('\n') || 'No problems found.'}\n`)
  }),
  row('PURGE', 2, [], 'Accepted for compatibility: free memory is released automatically.', '', '4.0.0', ({ reply }) =>
    reply.ok(),
  ),
  row('MALLOC-STATS', 2, [], 'Accepted for compatibility.', '', '4.0.0', ({ reply }) => {
    reply.verbatim('txt', 'Stats not supported for the current allocator')
  }),
  helpRow('MEMORY', 'server', '4.0.0', [
    'DOCTOR',
    '    Return memory problems of this member.',
    'MALLOC-STATS',
    '    Accepted for compatibility.',
    'PURGE',
    '    Accepted for compatibility.',
    'STATS',
    '    Return how this member uses its memory.',
    'USAGE <key> [SAMPLES <count>]',
    '    Return the memory that <key> and its value use, in bytes. <count> is accepted and ignored.',
  ]),
]

export const MEMORY: CommandRow = containerRow(
  'MEMORY',
  'server',
  '4.0.0',
  'Container for memory commands.',
  MEMORY_SUBCOMMANDS,
  'subcommand [key]',
)

interface Memory {
  readonly usedBytes: number
  readonly limitBytes: number
  readonly policy: string
  readonly backlogBytes: number
  readonly clientBytes: number
  readonly fragmentation: number
  readonly keys: number
}

/** Reads the memory figures from the fields of INFO, so that MEMORY and INFO agree. */
function memoryOf(session: Call['session']): Memory {
  const fields = new Map(session.server.info(session.database).flatMap(({ fields }) => fields))
  const number = (name: string): number => Number(fields.get(name) ?? 0)
  return {
    usedBytes: number('used_memory'),
    limitBytes: number('maxmemory'),
    policy: String(fields.get('maxmemory_policy')),
    backlogBytes: number('mem_replication_backlog'),
    clientBytes: number('mem_clients_normal'),
    fragmentation: number('mem_fragmentation_ratio'),
    keys: number('stored_keys'),
  }
}

function stats({ session, reply }: Call): void {
  const { usedBytes, backlogBytes, clientBytes, fragmentation, keys } = memoryOf(session)
  const fields: readonly (readonly [string, number])[] = [
    ['total.allocated', usedBytes],
    ['replication.backlog', backlogBytes],
    ['clients.normal', clientBytes],
    ['keys.count', keys],
    ['keys.bytes-per-key', keys === 0 ? 0 : Math.round(usedBytes / keys)],
  ]
  reply.map(fields.length + 1)
  for (const [name, value] of fields) {
    reply.text(name)
    reply.integer(value)
  }
  reply.text('fragmentation')
  reply.double(fragmentation)
}

function problemsOf({ usedBytes, limitBytes, policy, clientBytes }: Memory): string[] {
  const problems: string[] = []
  if (usedBytes > limitBytes * FULL_SHARE) {
    const effect = policy === 'noeviction' ? 'writes fail' : `entries are evicted (${policy})`
    problems.push(`* The memory limit is reached: ${effect}. Raise maxmemory or add members.`)
  }
  if (clientBytes > limitBytes * CLIENTS_SHARE) {
    problems.push(
      `* Clients use ${clientBytes} bytes for unread replies and queued commands. CLIENT LIST shows them (tot-mem).`,
    )
  }
  return problems
}
