/** Lists the numbers that members and their files agree on: fields of `peer.proto`, and codes. */
import { loadSync } from '@grpc/proto-loader'
import { AckMode, Condition, ExpiryMode, Flag, Op } from '../../src/cache/operation.ts'
import * as cacheCalls from '../../src/cache/remote/call-table.ts'
import * as lockCalls from '../../src/cache/remote/lock-calls.ts'
import { ResponseStatus } from '../../src/cache/remote/operation-messages.ts'
import { HashCommand } from '../../src/collections/hashes.ts'
import { ItemPart } from '../../src/collections/items.ts'
import { ListCommand } from '../../src/collections/lists.ts'
import { SetCommand } from '../../src/collections/sets.ts'
import { AddOption, RangeBy, RangeOption, SortedSetCommand } from '../../src/collections/sorted-sets.ts'
import { StreamCommand, StreamRefusal, TrimBy } from '../../src/collections/streams/entry-commands.ts'
import { ClaimOption, GroupCommand } from '../../src/collections/streams/group-commands.ts'
import { Section } from '../../src/collections/streams/stream.ts'
import { CallKind } from '../../src/generated/peer.ts'
import { assetPath } from '../../src/lib/asset-path.ts'
import { FieldAction, Overflow } from '../../src/model/bit-field.ts'
import { ValueKind } from '../../src/model/item.ts'
import { EventCode } from '../../src/model/key-event.ts'
import { StringQuery } from '../../src/model/string-query.ts'
import { FrameType } from '../../src/replication/stream/frames.ts'

const GROUPS = {
  AckMode,
  AddOption,
  CallKind,
  ClaimOption,
  Condition,
  EventCode,
  ExpiryMode,
  FieldAction,
  StringQuery,
  Flag,
  FrameType,
  GroupCommand,
  HashCommand,
  ItemPart,
  ListCommand,
  Op,
  Overflow,
  RangeBy,
  RangeOption,
  ResponseStatus,
  Section,
  SetCommand,
  SortedSetCommand,
  StreamCommand,
  StreamRefusal,
  TrimBy,
  ValueKind,
}

interface Field {
  readonly name: string
  readonly number: number
  readonly label?: string
  readonly type?: string
  readonly typeName?: string
}

/** Returns one line for each field, value of an enum, and code. */
export function numbers(): string {
  const lines: string[] = []
  const schema = loadSync(assetPath('proto/jackdaw/peer/v1/peer.proto'), { keepCase: true })
  for (const [path, definition] of Object.entries(schema)) {
    const { field = [], value = [] } = (definition.type ?? {}) as { field?: Field[]; value?: Field[] }
    for (const { name, number, label, type = '', typeName } of [...field, ...value]) {
      const kind = (typeName || type.replace('TYPE_', '').toLowerCase()) + (label === 'LABEL_REPEATED' ? '[]' : '')
      lines.push(`${path.replace('jackdaw.peer.v1.', '')}.${name} = ${number} ${kind}`.trim())
    }
  }
  for (const [group, codes] of Object.entries(GROUPS))
    for (const [name, number] of Object.entries(codes)) lines.push(`${group}.${name} = ${number}`)
  for (const [name, call] of Object.entries({ ...cacheCalls, ...lockCalls })) lines.push(`call ${name} = ${call.kind}`)
  return `${lines.sort().join('\n')}\n`
}
