/** Cluster benchmarks: real members in network namespaces on this machine. */
import type { Section } from '../report.ts'
import { measureFailover } from './failover.ts'
import type { Figure } from './figure.ts'
import { measurePlannedStop } from './planned-stop.ts'
import { measureQueue } from './queue.ts'
import { measureReplicationLag } from './replication-lag.ts'
import { measureScaling } from './scaling.ts'
import { measureThrottled } from './throttled.ts'
import { measureForwarding, measureReplicationCost } from './throughput.ts'

type Measure = (quick: boolean) => Promise<Figure[]>

const CLUSTER: Readonly<Record<string, Measure>> = {
  scaling: measureScaling,
  forwarding: measureForwarding,
  'replication lag': measureReplicationLag,
  'cost of replication': measureReplicationCost,
  queue: measureQueue,
}

export function measureFailovers(quick: boolean): Promise<Section> {
  return section('Failover', { failover: measureFailover }, quick)
}

export function measureStops(quick: boolean): Promise<Section> {
  return section('Planned stop', { 'planned stop': measurePlannedStop }, quick)
}

export function measureCluster(quick: boolean): Promise<Section> {
  return section('The cluster', CLUSTER, quick)
}

/** Takes about 11 minutes, or 2 if `quick`. */
export function measurePatience(quick: boolean): Promise<Section> {
  return section('A slow member is not declared dead', { 'a throttled member': measureThrottled }, quick)
}

async function section(title: string, measures: Readonly<Record<string, Measure>>, quick: boolean): Promise<Section> {
  const figures: Figure[] = []
  const notes: string[] = []
  for (const [name, measure] of Object.entries(measures)) {
    console.error(`cluster: ${name}`)
    const startedMs = performance.now()
    try {
      figures.push(...(await measure(quick)))
    } catch (error) {
      // The other benchmarks continue after a failure.
      process.exitCode = 1
      notes.push(`Not measured: ${name}. ${(error as Error).message.split('\n')[0]}`)
      console.error((error as Error).message)
    }
    console.error(`cluster: ${name} took ${((performance.now() - startedMs) / 1_000).toFixed(0)} s`)
  }
  return {
    title,
    text: 'Real processes with default options and one replica, each in its own network namespace. Members and load share the cores of this machine.',
    head: ['', 'measured'],
    rows: figures.map(({ what, measured }) => [what, measured]),
    notes,
  }
}
