/** What an export reads from a server of any kind. */
import type { DumpEntry } from './dump-line.ts'

export interface ExportPage {
  readonly entries: readonly DumpEntry[]
  /** How much of `Export.total` was read. */
  readonly done: number
}

export interface Export {
  readonly total: number
  /** What `total` counts, such as `slots` or `keys`. */
  readonly unit: string
  readonly pages: AsyncIterable<ExportPage>
}
