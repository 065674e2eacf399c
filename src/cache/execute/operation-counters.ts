/** Counters of operations, by kind. */
import { OPERATION_DELETE, OPERATION_GET, OPERATION_SET } from '../operation.ts'

export class OperationCounters {
  gets = 0
  hits = 0
  sets = 0
  deletes = 0
  /** All others, including those in transactions. */
  others = 0

  count(code: number): void {
    if (code === OPERATION_GET) this.gets++
    else if (code === OPERATION_SET) this.sets++
    else if (code === OPERATION_DELETE) this.deletes++
    else this.others++
  }
}
