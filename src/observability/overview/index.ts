/** The public interface of the monitoring that the console shows. */

export { Top } from '../top/top.ts'
export type { Counters } from './history.ts'
export { Monitor, type MonitorParts } from './monitor.ts'
export { type NodeRisk, warningOf } from './node-risks.ts'
export { WARNING_SHARE } from './overview-types.ts'
