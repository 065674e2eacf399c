/**
 * Which test files run in which tier.
 *
 * - `quick` (`npm test`): unit tests except `NOT_QUICK`, and `ALSO_QUICK`. It needs only Node.js.
 * - `ci` (`.ci/run`, pull requests): `quick`, every file outside `NOT_CI`, and `ALSO_CI`.
 * - `all` (`npm run test:all`): every file, with the full number of seeds (`rounds.ts`).
 * - `added`: what `all` adds to `quick`, for a run that has done `quick` already.
 *
 * Scenarios for Kubernetes and other programs with the name `run.ts` have their own commands.
 */
import { globSync, readFileSync } from 'node:fs'

export const TIERS = ['quick', 'ci', 'all', 'added'] as const
export type Tier = (typeof TIERS)[number]

/** Files in these folders take seconds to minutes. They start first, in this order. */
const SLOW = [
  'test/simulation/mutants',
  'test/simulation/chaos',
  'test/model-check/',
  'test/namespaces/',
  'test/integration/',
  'test/simulation/',
]

/** The slow files that belong to `quick` all the same, so that it covers every part. */
export const ALSO_QUICK = [
  'test/simulation/chaos-2.test.ts',
  'test/simulation/changes.test.ts',
  'test/simulation/collections.test.ts',
  'test/simulation/conflicts.test.ts',
  'test/simulation/copies.test.ts',
  'test/simulation/readiness.test.ts',
  'test/simulation/round-trips.test.ts',
  'test/simulation/several-keys-1.test.ts',
  'test/simulation/several-keys/check.test.ts',
  'test/simulation/topology.test.ts',
  'test/integration/processes.test.ts',
  'test/integration/allocation.test.ts',
  'test/integration/cli/cluster-command.test.ts',
  'test/integration/collections.test.ts',
  'test/integration/data-dir.test.ts',
  'test/integration/backup-restore.test.ts',
]

/** Unit tests that take several seconds, mostly to reach a limit. Others cover their parts. */
export const NOT_QUICK = [
  'test/cache/execute/large-collections.test.ts',
  'test/cache/execute/large-writes.test.ts',
  'test/cache/locks/cross-slot.test.ts',
  'test/cache/scan/cursor-scan.test.ts',
  'test/cache/scan/export.test.ts',
  'test/cache/scan/image-export.test.ts',
  'test/cache/scan/ordered-scan.test.ts',
  'test/collections/refused.test.ts',
  'test/collections/sizes.test.ts',
  'test/commands/execute/long-command.test.ts',
  'test/commands/command-budget.test.ts',
  'test/commands/scripts/sliced-calls.test.ts',
  'test/discovery/dns-node.test.ts',
  'test/formats/backups.test.ts',
  'test/formats/directories.test.ts',
  'test/launcher/launch.test.ts',
  'test/node/size-warnings.test.ts',
  'test/persistence/disk-log.test.ts',
  'test/persistence/faults.test.ts',
  'test/persistence/recovery.test.ts',
  'test/placement/ring.test.ts',
  'test/protocols/backpressure.test.ts',
  'test/protocols/stalled-member.test.ts',
  'test/connections/client-memory.test.ts',
  'test/protocols/grpc/grpc-server.test.ts',
  'test/protocols/grpc/limits.test.ts',
  'test/protocols/http/commands/command-client.test.ts',
  'test/protocols/http/connection.test.ts',
  'test/protocols/http/limits.test.ts',
  'test/protocols/http/routes/scan-response.test.ts',
  'test/commands/table/keys/keyspace.test.ts',
  'test/protocols/resp/limits.test.ts',
  'test/protocols/resp/pubsub-turns.test.ts',
  'test/protocols/resp/turns.test.ts',
  'test/protocols/slow-clients.test.ts',
  'test/protocols/text/limits.test.ts',
  'test/replication/stream/old-copies.test.ts',
  'test/scripts/licenses.test.ts',
  'test/server/options.test.ts',
  'test/server/reports.test.ts',
  'test/server/searches.test.ts',
  'test/store/free-memory.test.ts',
  'test/store/indexes/sorted-index.test.ts',
  'test/store/slab-store.test.ts',
  'test/store/slot-images.test.ts',
  'test/store/tag-rules.test.ts',
  'test/support/runner.test.ts',
]

/** Scripted simulations with about 15 s of CPU time or more, except those of the basic rules. */
export const LONG_SIMULATIONS = [
  'test/simulation/acknowledgement.test.ts',
  'test/simulation/all-slots.test.ts',
  'test/simulation/clock-steps.test.ts',
  'test/simulation/commit.test.ts',
  'test/simulation/complete-copies.test.ts',
  'test/simulation/cut-link.test.ts',
  'test/simulation/disks.test.ts',
  'test/simulation/evictable-databases.test.ts',
  'test/simulation/failing-volumes.test.ts',
  'test/simulation/full-store.test.ts',
  'test/simulation/malformed-messages.test.ts',
  'test/simulation/many-members.test.ts',
  'test/simulation/member-keys.test.ts',
  'test/simulation/message-rate.test.ts',
  'test/simulation/minority-reads.test.ts',
  'test/simulation/mixed.test.ts',
  'test/simulation/new-volume.test.ts',
  'test/simulation/noeviction.test.ts',
  'test/simulation/one-pod.test.ts',
  'test/simulation/one-server.test.ts',
  'test/simulation/only-complete-copy.test.ts',
  'test/simulation/operations.test.ts',
  'test/simulation/outdated-volumes.test.ts',
  'test/simulation/own-writes.test.ts',
  'test/simulation/planned-acknowledgement.test.ts',
  'test/simulation/random-pipelines.test.ts',
  'test/simulation/refuse.test.ts',
  'test/simulation/remote-collections.test.ts',
  'test/simulation/resize.test.ts',
  'test/simulation/second-cache.test.ts',
  'test/simulation/several-keys-2.test.ts',
  'test/simulation/several-keys/scenario.test.ts',
  'test/simulation/stale-reads.test.ts',
  'test/simulation/start.test.ts',
  'test/simulation/stop-gate.test.ts',
  'test/simulation/stopped-scripts.test.ts',
  'test/simulation/streams.test.ts',
  'test/simulation/unsharded.test.ts',
  'test/simulation/volumes.test.ts',
  'test/simulation/wrong-mtu.test.ts',
  'test/simulation/zones.test.ts',
]

/**
 * What does not fit into the time of CI: real processes, the long model check, the mutants, the
 * long simulations, the seeds from 39 on, and the repeated seeds.
 */
const NOT_CI = [
  ...LONG_SIMULATIONS,
  'test/model-check/',
  'test/integration/',
  'test/namespaces/',
  'test/simulation/mutants',
  'test/simulation/chaos-3.',
  'test/simulation/chaos-4.',
  'test/simulation/chaos-once.',
  'test/simulation/chaos-replay.',
]

/** The files of `NOT_CI` that belong to `ci` all the same. They are short, and need no root. */
export const ALSO_CI = [
  'test/integration/acl-differential.test.ts',
  'test/integration/cli/login.test.ts',
  'test/integration/cli/rdb-file.test.ts',
  'test/integration/cli/terminal.test.ts',
  'test/integration/client-readme.test.ts',
  'test/integration/dev-cluster.test.ts',
  'test/integration/collection-keys-differential.test.ts',
  'test/integration/console-changes.test.ts',
  'test/integration/dashboard.test.ts',
  'test/integration/figures.test.ts',
  'test/integration/group-differential.test.ts',
  'test/integration/hash-differential.test.ts',
  'test/integration/hyperloglog-differential.test.ts',
  'test/integration/largest-values.test.ts',
  'test/integration/list-differential.test.ts',
  'test/integration/logins.test.ts',
  'test/integration/node-client.test.ts',
  'test/integration/pubsub-differential.test.ts',
  'test/integration/resp-differential.test.ts',
  'test/integration/set-differential.test.ts',
  'test/integration/sorted-set-differential.test.ts',
  'test/integration/start-cluster.test.ts',
  'test/integration/stock-clients.test.ts',
  'test/integration/stop-under-load.test.ts',
  'test/integration/stream-differential.test.ts',
  'test/integration/tls.test.ts',
  'test/integration/varnish.test.ts',
  'test/namespaces/history.test.ts',
]

/**
 * Returns paths below `root`, the slowest first. If there are filters, the result has the files of
 * all tiers whose path contains one of them.
 */
export function testFiles(root: string, tier: Tier, filters: readonly string[]): string[] {
  const rank = (file: string): number => [...SLOW, ''].findIndex((prefix) => file.startsWith(prefix))
  const isQuick = (file: string): boolean =>
    rank(file) === SLOW.length ? !NOT_QUICK.includes(file) : ALSO_QUICK.includes(file)
  const hasRounds = (file: string): boolean => readFileSync(`${root}${file}`, 'utf8').includes('/support/rounds.ts')
  const isChosen = (file: string): boolean => {
    if (filters.length > 0) return filters.some((filter) => file.includes(filter))
    if (tier === 'ci') return isQuick(file) || ALSO_CI.includes(file) || !NOT_CI.some((path) => file.startsWith(path))
    return tier === 'all' || (tier === 'quick' ? isQuick(file) : !isQuick(file) || hasRounds(file))
  }
  return globSync('test/**/*.test.ts', { cwd: root })
    .filter(isChosen)
    .sort((a, b) => rank(a) - rank(b) || a.localeCompare(b))
}
