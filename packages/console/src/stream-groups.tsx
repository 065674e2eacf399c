/** The consumer groups of a stream, as `XINFO GROUPS` reports them. */
import type { JSX } from 'preact'
import { whole } from '../../../src/lib/format.ts'
import { request } from './api.ts'
import { Table } from './table.tsx'

export interface StreamGroup {
  readonly name: string
  readonly consumers: number
  /** The number of entries that were delivered, but not acknowledged. */
  readonly pending: number
  /**
   * The number of entries that were not delivered yet. `null` if deletions have made it unknown.
   */
  readonly lag: number | null
}

export async function readGroups(database: number, key: string): Promise<StreamGroup[]> {
  const body = JSON.stringify(['XINFO', 'GROUPS', key])
  const response = await request(`/?database=${database}`, {
    method: 'POST',
    body,
    headers: { 'content-type': 'application/json' },
  })
  const { result } = (await response.json()) as { result: unknown[][] }
  return result.map((fields) =>
    Object.fromEntries(fields.flatMap((name, i) => (i % 2 === 0 ? [[name, fields[i + 1]]] : []))),
  )
}

export function StreamGroups({ groups }: { readonly groups: readonly StreamGroup[] }): JSX.Element {
  return (
    <Table
      rows={groups}
      empty="This stream has no consumer groups."
      columns={[
        { title: 'Group', class: 'cut', cell: ({ name }) => <code>{name}</code> },
        { title: 'Consumers', class: 'num', cell: ({ consumers }) => whole(consumers) },
        { title: 'Pending', class: 'num', cell: ({ pending }) => whole(pending) },
        { title: 'Lag', class: 'num', cell: ({ lag }) => (lag === null ? 'unknown' : whole(lag)) },
      ]}
    />
  )
}
