/** Refused commands: the errors that clients have received, with their reasons. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { clock, whole } from '../../../src/lib/format.ts'
import type { RefusedCommand } from '../../../src/observability/top/top-report.ts'
import { Panel, PROTOCOL_NAMES, Switch } from './parts.tsx'
import { Table } from './table.tsx'

export function Refused({ rows }: { readonly rows: readonly RefusedCommand[] }): JSX.Element {
  const [list, setList] = useState<'errors' | 'routine'>('errors')
  return (
    <Panel
      title="Refused commands"
      class="refused"
      note={list === 'errors' ? 'until an hour after the last one' : 'redirects and probes, which clients expect'}
      control={
        <Switch
          label="Refused commands"
          options={{ errors: 'Errors', routine: 'Routine' }}
          value={list}
          onChange={setList}
        />
      }
    >
      <Table
        rows={rows.filter(({ isRoutine }) => isRoutine === (list === 'routine'))}
        empty="None in the last hour."
        columns={[
          { title: 'Command and reason', class: 'reason', cell: (row) => <Reason {...row} /> },
          { title: 'Latest clients', class: 'small', cell: (row) => <Clients {...row} /> },
          { title: 'Protocol', class: 'dim small', cell: ({ protocol }) => PROTOCOL_NAMES[protocol] },
          { title: 'Count', class: 'num', cell: ({ count }) => whole(count) },
          {
            title: 'Last, UTC',
            class: 'num dim',
            cell: ({ firstMs, lastMs }) => (
              <span title={`since ${new Date(firstMs).toUTCString()}`}>{clock(lastMs)}</span>
            ),
          },
        ]}
      />
    </Panel>
  )
}

function Reason({ protocol, command, inScript, code, reason }: RefusedCommand): JSX.Element {
  return (
    <>
      <b>{(protocol === 'resp' ? command.toUpperCase() : command) || 'No command'}</b>
      {inScript && <span class="dim"> in a script</span>} <code class="warn">{code}</code> {reason}
    </>
  )
}

function Clients({ clients }: RefusedCommand): JSX.Element {
  if (clients.length === 0) return <span class="dim">see the script's row</span>
  return (
    <>
      {clients.map(({ host, name }) => (
        <div key={`${host} ${name}`} class="client" title={name}>
          <span class="dim">{host}</span> {name}
        </div>
      ))}
    </>
  )
}
