/** The public interface of metrics, logs and health checks. */
export { AdminServer, type Health, type ProbeResult } from './admin.ts'
export type { Histogram } from './histogram.ts'
export { openLog } from './log.ts'
export { Metrics, type Sample } from './metric-registry.ts'
