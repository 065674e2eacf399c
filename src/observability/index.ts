/** The public interface of metrics, logs and memory advice. */
export type { Histogram } from './histogram.ts'
export { openLog } from './log.ts'
export { memoryAdviceOf } from './memory-advice.ts'
export { Metrics, type Sample } from './metric-registry.ts'
