/** Cluster benchmarks: real members in network namespaces on this machine. */
import type { Section } from '../report.ts'
import { measureFailover } from './failover.ts'
import type { Figure } from './figure.ts'
import { measurePlannedStop } from './planned-stop.ts'

export async function measureFailovers(quick: boolean): Promise<Section> {
  return section('Failover', await measureFailover(quick))
}

export async function measureStops(quick: boolean): Promise<Section> {
  return section('Planned stop', await measurePlannedStop(quick))
}

function section(title: string, figures: readonly Figure[]): Section {
  return {
    title,
    text: 'Real processes with default options and one replica, each in its own network namespace. Members and load share the cores of this machine.',
    head: ['', 'measured'],
    rows: figures.map(({ what, measured }) => [what, measured]),
    notes: [],
  }
}
