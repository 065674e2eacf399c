/**
 * Scan with room: a scan with backpressure, which reserves response memory before it reads a page.
 * The memory must be reserved in advance, because a page cannot be read a second time. A page may
 * end with a value of the maximum size, so memory for one such value stays reserved until the page
 * has arrived. The first page is always small, so it needs no reservation and never waits.
 */
import type { Cache, Scan, ScanQuery } from '../cache/cache.ts'
import { type ResponseRoom, SMALL_RESULT_BYTES, UNKNOWN_BYTES } from '../cache/response-room.ts'
import type { Timing } from '../model/timing.ts'

/**
 * Starts a scan that reserves response memory for its pages. The function `heldBytes` returns the
 * size of the earlier pages that the caller has not sent yet. Memory for those pages stays
 * reserved.
 */
export function scanWithRoom(
  cache: Pick<Cache, 'scan' | 'limits'>,
  query: ScanQuery,
  room: ResponseRoom | null,
  timing: Timing | null,
  heldBytes: () => number,
): Scan {
  const scan = cache.scan(query)
  if (room === null) return scan
  let isClosed = false
  let mayBeLarge = false
  const next: Scan['next'] = (done) => {
    const read = (): void =>
      scan.next((error, page) => {
        if (error === null) mayBeLarge = query.values
        const pageBytes = query.values ? (page?.bytes ?? 0) : 0
        room.release(heldBytes() + pageBytes)
        if (error === null) done(null, page)
        else done(error, null)
      })
    room.release(heldBytes())
    if (!mayBeLarge && heldBytes() <= SMALL_RESULT_BYTES) {
      read()
      return
    }
    timing?.wait('response-memory')
    room.wait(mayBeLarge ? cache.limits.maxValueBytes : UNKNOWN_BYTES, (error) => {
      timing?.enter('execute')
      if (isClosed) room.release()
      else if (error === null) read()
      else done(error, null)
    })
  }
  const close = (): void => {
    isClosed = true
    scan.close()
  }
  return { next, close }
}
