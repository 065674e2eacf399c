/** Lets the garbage limit of this process free discarded buffers, as in a server. */
import { garbage, processHeap } from '../../src/lib/garbage.ts'

export function freeDiscardedBuffers(): void {
  garbage.watch(processHeap(() => 0))
}

/** Whether the memory of each view is freed at the end of this turn. */
export async function areFreed(views: readonly ArrayBufferView[]): Promise<boolean[]> {
  await new Promise(setImmediate)
  return views.map(isFreed)
}

export function isFreed({ buffer }: ArrayBufferView): boolean {
  return (buffer as ArrayBuffer).detached
}
