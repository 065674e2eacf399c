/** The public interface of the monitoring that the console shows. */
export type { Counters } from './history.ts'
export { Monitor, type MonitorParts } from './monitor.ts'
export { Top } from './top/top.ts'
