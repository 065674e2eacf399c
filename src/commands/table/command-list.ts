/**
 * All commands, in the order of COMMAND and of the documentation.
 */

import { HASH_COMMANDS } from './collections/hash.ts'
import { LIST_COMMANDS } from './collections/list.ts'
import { LIST_MOVE_COMMANDS } from './collections/list-moves.ts'
import { SET_COMMANDS } from './collections/set.ts'
import { SET_OPERATION_COMMANDS } from './collections/set-operations.ts'
import { SORT_COMMANDS } from './collections/sort.ts'
import { SORTED_SET_COMMANDS } from './collections/sorted-set.ts'
import { SORTED_SET_COMBINATION_COMMANDS } from './collections/sorted-set-combinations.ts'
import { SORTED_SET_RANGE_COMMANDS } from './collections/sorted-set-range.ts'
import type { CommandRow } from './command.ts'
import { DUMP_COMMANDS } from './dump/dump.ts'
import { EXPORT_COMMAND } from './dump/export.ts'
import { ENTRY_COMMANDS } from './keys/entry.ts'
import { GENERIC_COMMANDS } from './keys/generic.ts'
import { LEASE_COMMANDS } from './keys/lease.ts'
import { aclCommand } from './server/acl.ts'
import { CLUSTER_COMMANDS } from './server/cluster.ts'
import { commandCommand } from './server/command.ts'
import { CONNECTION_COMMANDS } from './server/connection.ts'
import { MONITORING_COMMANDS } from './server/monitoring.ts'
import { PUBSUB_COMMANDS } from './server/pubsub.ts'
import { SCRIPTING_COMMANDS } from './server/scripting.ts'
import { SERVER_COMMANDS } from './server/server.ts'
import { TRANSACTION_COMMANDS } from './server/transactions.ts'
import { STREAM_COMMANDS } from './streams/entries.ts'
import { STREAM_GROUP_COMMANDS } from './streams/groups.ts'
import { XINFO } from './streams/info.ts'
import { STREAM_READ_COMMANDS } from './streams/read.ts'
import { HYPERLOGLOG_COMMANDS } from './strings/hyperloglog.ts'
import { STRING_COMMANDS } from './strings/string.ts'

export const COMMANDS: readonly CommandRow[] = [
  ...STRING_COMMANDS,
  ...HYPERLOGLOG_COMMANDS,
  ...HASH_COMMANDS,
  ...LIST_COMMANDS,
  ...LIST_MOVE_COMMANDS,
  ...SET_COMMANDS,
  ...SET_OPERATION_COMMANDS,
  ...SORTED_SET_COMMANDS,
  ...SORTED_SET_RANGE_COMMANDS,
  ...SORTED_SET_COMBINATION_COMMANDS,
  ...STREAM_COMMANDS,
  ...STREAM_READ_COMMANDS,
  ...STREAM_GROUP_COMMANDS,
  XINFO,
  ...SORT_COMMANDS,
  ...ENTRY_COMMANDS,
  ...LEASE_COMMANDS,
  ...GENERIC_COMMANDS,
  ...DUMP_COMMANDS,
  EXPORT_COMMAND,
  ...TRANSACTION_COMMANDS,
  ...SCRIPTING_COMMANDS,
  ...PUBSUB_COMMANDS,
  ...CONNECTION_COMMANDS,
  ...SERVER_COMMANDS,
  ...MONITORING_COMMANDS,
  ...CLUSTER_COMMANDS,
  aclCommand(() => COMMANDS),
  commandCommand(() => COMMANDS),
]
