/** The types through which an export reads pages of entries, from Jackdaw, Redis or Valkey. */
import type { DumpEntry } from './dump-line.ts'

export interface ExportPage {
  readonly entries: readonly DumpEntry[]
  /** The progress of the export after this page, in the same unit as `Export.total`. */
  readonly done: number
}

export interface Export {
  readonly total: number
  /** What `total` counts, such as `slots` or `keys`. */
  readonly unit: string
  readonly pages: AsyncIterable<ExportPage>
}
