/**
 * The Top view: rankings of what causes the most traffic in the cluster and what uses the most
 * memory.
 */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { bytes, clock, milliseconds, percent, rate, whole } from '../../../src/lib/format.ts'
import { listOf } from '../../../src/lib/words.ts'
import type { Named, Prefix, Rates, SlowCommand, TopReport } from '../../../src/observability/top/top-report.ts'
import { viewLink } from './address.ts'
import { getJson } from './api.ts'
import { REASON_NAMES } from './explain.tsx'
import { Icon, MemberName, type MemberNumbers, Panel, PROTOCOL_NAMES, Switch } from './parts.tsx'
import { usePolling } from './polling.ts'
import { Refused } from './refused.tsx'
import { shownName } from './shown-name.ts'
import { type Column, shareColumn, Table } from './table.tsx'

const INTERVAL_MS = 2000
/**
 * The view points out a key prefix if its keys use at least this share of the memory and none of
 * them expires.
 */
const NOTED_MEMORY_SHARE = 1 / 4
const WARNED_BUFFER_BYTES = 2 ** 20
const NO_TRAFFIC = 'No key stands out in the last 30 s.'
const NO_KEYS = 'There are no keys.'
const PHASES = [
  { field: 'queueMs', name: 'queue', mark: 'q' },
  { field: 'forwardMs', name: 'forward', mark: 'f' },
  { field: 'executeMs', name: 'execute', mark: 'x' },
  { field: 'replicateMs', name: 'wait for replica', mark: 'r' },
] as const

interface Props {
  readonly report: TopReport
  readonly numbers: MemberNumbers
}

export function TopView({ numbers }: Pick<Props, 'numbers'>): JSX.Element {
  const { value: report, error } = usePolling(() => getJson<TopReport>('/top'), INTERVAL_MS)
  return (
    <div class="stack">
      <h1 class="sr">Top</h1>
      {error !== null && (
        <p role="alert">
          <Icon name="bad" /> {report === null ? 'No figures' : 'These figures are not current'}: {error.message}
        </p>
      )}
      {report !== null && report.missing.length > 0 && (
        <p role="status">
          <Icon name="warn" /> These figures are incomplete: {listOf(report.missing)} did not respond.
        </p>
      )}
      {report === null ? (
        error === null && <p class="dim">Loading.</p>
      ) : (
        <div class="two">
          <Refused rows={report.refused} />
          <Hottest report={report} numbers={numbers} />
          <Memory report={report} numbers={numbers} />
          <Slowest report={report} numbers={numbers} />
          <Clients report={report} />
        </div>
      )}
      <p class="dim">
        In a terminal: <code>jackdaw top</code>
      </p>
    </div>
  )
}

function Hottest({ report, numbers }: Props): JSX.Element {
  const [list, setList] = useState<'keys' | 'prefixes' | 'misses'>('keys')
  const { hotKeys, hotPrefixes, missedKeys, operations, sampled } = report
  const rates = (rows: readonly Rates[]): Column<Rates>[] => [
    { title: 'Reads', class: 'num small', cell: ({ hits, misses }) => rate(hits + misses) },
    { title: 'Writes', class: 'num small', cell: ({ writes }) => rate(writes) },
    shareColumn(`Of ${rate(operations)}`, rows, ({ total }) => total, operations),
  ]
  const hitRate: Column<Rates> = {
    title: 'Hit rate',
    class: 'num',
    cell: ({ hits, misses }) => (hits + misses === 0 ? '–' : percent(hits / (hits + misses))),
  }
  return (
    <Panel
      title="Hottest"
      note={sampled < 1 ? `last 30 s, sampled: ${percent(sampled)}` : 'last 30 s'}
      control={
        <Switch
          label="Hottest"
          options={{ keys: 'Keys', prefixes: 'Prefixes', misses: 'Misses' }}
          value={list}
          onChange={setList}
        />
      }
    >
      {list === 'keys' && (
        <Table rows={hotKeys} empty={NO_TRAFFIC} columns={[KEY, memberColumn(numbers), ...rates(hotKeys)]} />
      )}
      {list === 'prefixes' && (
        <Table rows={hotPrefixes} empty={NO_TRAFFIC} columns={[PREFIX, hitRate, ...rates(hotPrefixes)]} />
      )}
      {list === 'misses' && (
        <Table
          rows={missedKeys}
          empty={NO_TRAFFIC}
          columns={[
            KEY,
            { title: 'Reason', cell: ({ reason }) => REASON_NAMES[reason] },
            { title: 'Misses', class: 'num', cell: ({ misses }) => rate(misses) },
          ]}
        />
      )}
    </Panel>
  )
}

function Memory({ report, numbers }: Props): JSX.Element {
  const [list, setList] = useState<'prefixes' | 'keys'>('prefixes')
  const { memory, largestKeys, examined } = report
  const lasting = memory.find(
    (row) => row.name !== '' && row.keysWithoutTtl === row.keys && row.bytes >= report.bytes * NOTED_MEMORY_SHARE,
  )
  return (
    <Panel
      title="Memory"
      note={examined < 1 ? `sampled: ${percent(examined)} of the keys so far` : 'all keys, without replicas'}
      control={
        <Switch
          label="Memory"
          options={{ prefixes: 'By prefix', keys: 'Largest keys' }}
          value={list}
          onChange={setList}
        />
      }
    >
      {list === 'prefixes' ? (
        <Table
          rows={memory}
          empty={NO_KEYS}
          columns={[
            PREFIX,
            { title: 'Keys', class: 'num small', cell: ({ keys }) => whole(keys) },
            {
              title: 'Without TTL',
              class: 'num small',
              cell: (row) => (
                <span class={row === lasting ? 'warn' : ''}>{percent(row.keysWithoutTtl / row.keys)}</span>
              ),
            },
            { title: 'Memory', class: 'num', cell: (row) => bytes(row.bytes) },
            shareColumn(`Of ${bytes(report.bytes)}`, memory, (row) => row.bytes, report.bytes),
          ]}
        />
      ) : (
        <Table
          rows={largestKeys}
          empty={NO_KEYS}
          columns={[
            KEY,
            memberColumn(numbers),
            { title: 'Expires', class: 'small', cell: ({ expires }) => (expires ? 'yes' : 'never') },
            { title: 'Size', class: 'num', cell: (row) => bytes(row.bytes) },
          ]}
        />
      )}
      {list === 'prefixes' && lasting !== undefined && (
        <p class="note">
          <Icon name="warn" /> No key under <code>{lasting.name}</code> has a TTL. They stay until they are deleted or
          evicted.
        </p>
      )}
    </Panel>
  )
}

function Slowest({ report: { slowest }, numbers }: Props): JSX.Element {
  return (
    <Panel class="wide" title="Slowest commands" note="last 15 minutes">
      <Table
        rows={slowest}
        empty="No slow commands."
        columns={[
          { title: 'UTC', class: 'dim small', cell: ({ atMs }) => clock(atMs) },
          {
            title: 'Command',
            class: 'cut',
            cell: ({ command, key, client }) => (
              <span title={`${command} ${key} from ${client}`}>
                <b>{command}</b> <code>{key}</code>
              </span>
            ),
          },
          memberColumn(numbers),
          { title: 'Took', class: 'num', cell: ({ durationMs }) => milliseconds(durationMs) },
          { title: 'Spent in', cell: (command) => <PhaseBar command={command} /> },
          { title: 'Waited for', class: 'dim small', cell: ({ waitedFor }) => waitedFor },
        ]}
      />
      {slowest.length > 0 && (
        <p class="note legend">
          {PHASES.map(({ name, mark }) => (
            <span key={name}>
              <i class={`sw ${mark}`} />
              {name}
            </span>
          ))}
        </p>
      )}
    </Panel>
  )
}

function PhaseBar({ command }: { readonly command: SlowCommand }): JSX.Element {
  const phases = PHASES.filter(({ field }) => command[field] > 0)
  const text = phases.map(({ field, name }) => `${name} ${milliseconds(command[field])}`).join(', ')
  return (
    <span class="parts" role="img" aria-label={text} title={text}>
      {phases.map(({ field, mark }) => (
        <i key={field} class={mark} style={{ width: `${(100 * command[field]) / command.durationMs}%` }} />
      ))}
    </span>
  )
}

function Clients({ report }: Pick<Props, 'report'>): JSX.Element {
  return (
    <Panel class="wide" title="Clients" note="last 30 s, by name and host">
      <Table
        rows={report.clients}
        empty="No client has sent a request."
        columns={[
          {
            title: 'Name',
            class: 'cut',
            cell: ({ name }) => (name === '' ? <span class="dim">no name</span> : <span title={name}>{name}</span>),
          },
          { title: 'Host', class: 'dim', cell: ({ host }) => host },
          { title: 'Protocol', class: 'dim small', cell: ({ protocol }) => PROTOCOL_NAMES[protocol] },
          { title: 'Connections', class: 'num small', cell: ({ connections }) => whole(connections) },
          { title: 'Requests', class: 'num', cell: ({ requests }) => rate(requests) },
          {
            title: 'Buffered',
            class: 'num small',
            cell: ({ bufferedBytes }) => (
              <>
                {bufferedBytes >= WARNED_BUFFER_BYTES && <Icon name="warn" />} {bytes(bufferedBytes)}
              </>
            ),
          },
        ]}
      />
    </Panel>
  )
}

const KEY: Column<Named> = { title: 'Key', class: 'cut', cell: (row) => <NameLink view="explain" {...row} /> }

const PREFIX: Column<Prefix> = {
  title: 'Prefix',
  class: 'cut',
  cell: (row) => (
    <span class={row.isNested ? 'nested' : ''}>
      {row.name === '' && <span class="dim">no prefix</span>}
      <NameLink view="keys" {...row} />
    </span>
  ),
}

function memberColumn(numbers: MemberNumbers): Column<{ readonly member: string }> {
  return { title: 'Member', class: 'small', cell: ({ member }) => <MemberName name={member} numbers={numbers} /> }
}

/**
 * Shows a key or prefix as a link to another view. A name that is truncated or not UTF-8 gets no
 * link, because the other views need the exact name.
 */
function NameLink({ view, name, database }: Named & { readonly view: string }): JSX.Element {
  const shown = name === '' ? '' : shownName(name)
  return (
    <>
      <code title={name}>
        {name !== '' && !/\ufffd|…$/.test(name) ? <a href={viewLink(view, database, name)}>{shown}</a> : shown}
      </code>
      {database !== 0 && <span class="dim"> in database {database}</span>}
    </>
  )
}
