/** Tables of ranked rows. */
import type { ComponentChildren, JSX } from 'preact'
import { percent } from '../../../src/lib/format.ts'
import { Bar } from './parts.tsx'

export interface Column<Row> {
  readonly title: string
  /**
   * The CSS classes of the cells: `num` aligns right, `cut` takes the remaining width, and `small`
   * is hidden on phones.
   */
  readonly class?: string
  readonly cell: (row: Row) => ComponentChildren
}

interface TableProps<Row> {
  readonly rows: readonly Row[]
  readonly columns: readonly Column<NoInfer<Row>>[]
  /** The text that is shown instead of the table if there are no rows. */
  readonly empty: string
}

export function Table<Row>({ rows, columns, empty }: TableProps<Row>): JSX.Element {
  if (rows.length === 0) return <p class="pad dim">{empty}</p>
  return (
    <table class="ranks">
      <thead>
        <tr>
          {columns.map((column) => (
            <th key={column.title} class={column.class}>
              {column.title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, rank) => (
          <tr key={rank}>
            {columns.map((column) => (
              <td key={column.title} class={column.class}>
                {column.cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

/**
 * Returns a table column that shows a bar and a percentage for each row. The bar's length is
 * relative to the largest value in the table, and the percentage is relative to `total`.
 */
export function shareColumn<Row>(
  title: string,
  rows: readonly Row[],
  size: (row: Row) => number,
  total: number,
): Column<Row> {
  const largest = Math.max(...rows.map(size))
  const cell = (row: Row): JSX.Element => (
    <span class="share">
      <Bar share={size(row) / largest} />
      {percent(size(row) / total)}
    </span>
  )
  return { title, class: 'num', cell }
}
