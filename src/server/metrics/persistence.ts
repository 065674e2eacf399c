/** Metrics of the data on disk. All are 0 without `dataDir`. */
import type { Metrics } from '../../observability/index.ts'
import type { Persistence, PersistenceStats } from '../../persistence/index.ts'

export function registerPersistenceMetrics(metrics: Metrics, persistence: Persistence | null): void {
  const gauge = (name: string, help: string, of: (stats: PersistenceStats) => number): void =>
    metrics.gauge(`jackdaw_disk_${name}`, help, () => (persistence === null ? 0 : of(persistence.stats())))
  const counter = (name: string, help: string, of: (stats: PersistenceStats) => number): void =>
    metrics.counter(`jackdaw_disk_${name}`, help, () => (persistence === null ? 0 : of(persistence.stats())))
  gauge('behind_seconds', 'Age of the oldest change that is not synced to disk.', ({ behindMs }) => behindMs / 1000)
  gauge('behind_bytes', 'Size of the changes that wait for the disk.', ({ behindBytes }) => behindBytes)
  gauge('log_bytes', 'Size of the log since the last snapshot.', ({ logBytes }) => logBytes)
  gauge('snapshot_bytes', 'Size of the last snapshot.', ({ snapshotBytes }) => snapshotBytes)
  gauge('loaded_records', 'Records read at the start. 0 on a new volume.', ({ loadedRecords }) => loadedRecords)
  gauge('free_bytes', 'Free space of the volume.', ({ freeBytes }) => freeBytes)
  gauge('capacity_bytes', 'Size of the volume.', ({ capacityBytes }) => capacityBytes)
  gauge('failing', '1 while the volume is full or failing, or its files lack changes.', ({ hasFailed }) =>
    Number(hasFailed),
  )
  counter('snapshots_total', 'Snapshots written.', ({ snapshotsTotal }) => snapshotsTotal)
  counter(
    'failures_total',
    'How often the disk failed, was too slow, or had no space for a snapshot.',
    ({ failuresTotal }) => failuresTotal,
  )
}
