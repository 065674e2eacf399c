/** The descriptions of a member's metrics, without a member. */
import { SystemClock } from '../../src/lib/clock.ts'
import { Metrics } from '../../src/observability/index.ts'
import { registerHealthMetrics } from '../../src/server/metrics/health.ts'
import {
  describeProcess,
  registerMissMetrics,
  registerNodeMetrics,
  registerSizeMetrics,
} from '../../src/server/metrics/node.ts'
import { registerPersistenceMetrics } from '../../src/server/metrics/persistence.ts'
import { registerProtocolMetrics } from '../../src/server/metrics/protocols.ts'

export function describedMetrics(): ReturnType<Metrics['list']> {
  const described = new Metrics('0')
  const nothing = (): never => {
    throw new Error('a description reads no numbers')
  }
  describeProcess(described, nothing)
  registerNodeMetrics(described, new SystemClock(), nothing)
  registerSizeMetrics(described, { containerLimitBytes: null, targetBytes: 0 })
  registerMissMetrics(described, nothing, nothing)
  registerHealthMetrics(described, {
    role: nothing,
    protectedShare: nothing,
    refusedWrites: nothing,
    errors: nothing,
    nodeRisks: nothing,
  })
  registerPersistenceMetrics(described, null)
  registerProtocolMetrics(described, nothing, nothing, nothing)
  return described.list()
}
