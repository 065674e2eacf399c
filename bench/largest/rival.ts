/** Valkey with the values of `largest-values.ts`. It runs the cases that have stalled a member. */
import { dumpValue } from '../../src/commands/table/dump/rdb-value.ts'
import { valkeyServer } from '../servers.ts'
import { Pod } from './pods.ts'
import { largestValue, type Shape } from './values.ts'

type Commands = readonly (readonly string[])[]

/**
 * Returns how long `commands` make another client of Valkey wait, in ms of CPU time. The commands
 * `prepare` run first, and then each of `keys` gets the largest value.
 */
export async function waitAtValkey(
  shape: Shape,
  prepare: Commands,
  keys: readonly string[],
  commands: Commands,
): Promise<number> {
  const pod = await Pod.of(await valkeyServer(true).start(), null)
  const dumped = keys.length === 0 ? '' : dumpValue(largestValue(shape, 1)).toString('latin1')
  await pod.send([...prepare, ...keys.map((key) => ['RESTORE', key, '0', dumped, 'REPLACE'])])
  await pod.measure()
  await pod.send(commands)
  const { waitMs, busyMs } = await pod.measure()
  await pod.end()
  return Math.min(waitMs, busyMs)
}
