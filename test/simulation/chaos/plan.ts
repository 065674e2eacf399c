/**
 * The plan of one run, derived from its seed: the number of members, the quality of the network,
 * wrong clocks, and the faults with their times. A plan is plain data.
 *
 * The faults decide which guarantees are checked (`strict`). If all changes are planned, no request
 * may fail. If members only crash, no slot may have two primaries. Consecutive seeds have different
 * kinds of plans, so that any hundred seeds cover all kinds.
 */
import type { EvictionPolicy } from '../../../src/lib/eviction-policies.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'

export type FaultKind =
  | 'roll'
  | 'scale-up'
  | 'scale-down'
  | 'stop'
  | 'crash'
  | 'silent-crash'
  | 'crash-in-place'
  | 'blackout'
  | 'pause'
  | 'split'
  | 'deaf'
  | 'one-way'
  | 'pair'
  | 'exile'
  | 'reset'
  | 'sidecar'
  | 'storm'
  | 'jump'
  | 'platform-away'

export interface Fault {
  readonly kind: FaultKind
  /** From the start of the chaos. */
  readonly atMs: number
  readonly forMs: number
  /** Selects one of the running members: 0 to 1. */
  readonly draw: number
  readonly secondDraw: number
}

/** The guarantees that hold under the faults of a run. */
export interface Strictness {
  /**
   * All changes are planned: no request fails, no write is lost and no read is stale. In a full
   * store, a primary may evict keys, and the policy may refuse writes.
   */
  readonly flawless: boolean
  /** No member is partitioned or paused, so no slot has two primaries. */
  readonly oneExecutor: boolean
}

export interface Plan {
  readonly seed: number
  readonly kind: 'planned' | 'crashes' | 'exile' | 'expiry' | 'blackout' | 'link' | 'mixed'
  readonly nodes: number
  readonly replicas: number
  /** By ordinal. Reads that accept a replica go to one in their member's zone. */
  readonly zones: readonly string[]
  readonly partition: 'serve' | 'refuse'
  /** The stores are full before the first fault, and stay so (`workloads/fillers.ts`). */
  readonly full: boolean
  readonly maxMemoryBytes: number
  readonly evictionPolicy: EvictionPolicy
  /** A bit for each database that is not sharded. See `keyPrefixOf`. */
  readonly unshardedDatabases: number
  /** Clients remove items of lists and hashes, and delete keys that are cold or were evicted. */
  readonly removals: boolean
  /** No fault happens for `CALM_MS` before one of the faults. */
  readonly calm: boolean
  /** Shorter times for absent members and tombstones than the defaults. */
  readonly lifetimes: { readonly rejoinGraceMs?: number; readonly tombstoneMs?: number }
  /** Cut links reject connections, as a firewall can. */
  readonly rejects: boolean
  readonly loss: number
  readonly duplication: number
  readonly maxDelayMs: number
  readonly wallOffsetsMs: readonly number[]
  /** Between the starts of two members. */
  readonly staggerMs: number
  /** Duration of a partition at the start. 0 for none. */
  readonly dividedMs: number
  /** Clients wait for elements of empty lists, so their members hear of all changes. */
  readonly blockingPops: boolean
  /** The busy keys are read from every replica several times a second. */
  readonly pollsReplicas: boolean
  /** Clients with transactions over several slots. */
  readonly transfers: boolean
  /** Clients with transactions in one slot. A partition or a truncated volume could divide them. */
  readonly pairs: boolean
  /** Clients that run scripts. */
  readonly scripts: boolean
  /** Redis clients that pipeline commands, scripts, transactions and messages. */
  readonly pipelines: boolean
  /** Clients that change lists and hashes. */
  readonly collections: boolean
  /** Clients that change parts of strings. */
  readonly patches: boolean
  /** Clients that keep values in their own memory. */
  readonly nearCaches: boolean
  /** Clients that compute values under leases, and clients that watch their keys. */
  readonly leasedFills: boolean
  /** Members have volumes (`volumes.ts`). */
  readonly disks: boolean
  /** Kubernetes reports a crashed or exiled pod as failed, so the others purge tombstones. */
  readonly reportsFailures: boolean
  readonly faults: readonly Fault[]
  readonly chaosMs: number
  readonly strict: Strictness
}

const HOUR_MS = 3_600_000
const PLANNED: readonly FaultKind[] = ['roll', 'scale-up', 'scale-down', 'stop', 'jump', 'platform-away', 'storm']
const CRASHES: readonly FaultKind[] = ['crash', 'silent-crash', 'crash-in-place', 'jump', 'platform-away']
const ALL: readonly FaultKind[] = [
  ...CRASHES,
  'roll',
  'scale-up',
  'scale-down',
  'stop',
  'pause',
  'split',
  'deaf',
  'one-way',
  'pair',
  'reset',
  'storm',
]
const KINDS = ['mixed', 'planned', 'mixed', 'crashes', 'mixed', 'mixed', 'mixed', 'mixed'] as const
/** The memory limit of a full store: 512 KiB of fixed tables, and a few hundred values. */
const FULL_BYTES = 768 * 1024
const AMPLE_BYTES = 64 * 1024 * 1024
/**
 * One of so many seeds has an exile: a member is isolated for longer than it stays on the ring and
 * than tombstones live.
 */
const RARE = 16
const EXILE_SEED = 10
/** In one of four exiles, the member still counts as running, and the others may be divided too. */
const THREE_PARTS_SEED = 42
/** As many seeds have clients whose keys expire, and that flush the cache. */
const EXPIRY_SEED = 3
/** In as many seeds, one link breaks, and later the member at one of its ends crashes. */
const LINK_SEED = 7
/** In one of four such seeds, the TCP proxy of a member restarts instead. */
const SIDECAR_SEED = 55
/** Three of sixteen seeds have transfers between slots: planned, crashes and mixed. */
const TRANSFER_SEEDS: readonly number[] = [1, 11, 14]
/** Four of 64 seeds have pairs of keys: two planned and two of crashes, all without volumes. */
const PAIR_SEEDS: readonly number[] = [1, 11, 27, 57]
/** The seeds of `npm test`. They include runs with volumes. */
export const QUICK_SEEDS = { from: 33, to: 38 } as const
/** Five of 32 seeds have pipelining clients. So do `QUICK_SEEDS` and all seeds from a million. */
const PIPELINE_SEEDS: readonly number[] = [12, 15, 19, 21, 30]
const ALL_PIPELINES_FROM = 1_000_000
/** Four of 32 seeds run scripts: two planned, crashes and mixed. */
const SCRIPT_SEEDS: readonly number[] = [4, 9, 17, 27]
/** Five of 32 seeds have collections: planned, crashes and three mixed. */
const COLLECTION_SEEDS: readonly number[] = [6, 13, 17, 18, 27]
/** Six of 64 seeds change parts of strings, four of them with volumes. */
const PATCH_SEEDS: readonly number[] = [13, 18, 33, 37, 43, 46]
/** Five of 32 seeds have clients with near caches: planned, crashes and three mixed. */
const NEAR_CACHE_SEEDS: readonly number[] = [8, 20, 21, 25, 27]
/** Eight of 64 seeds have leases and watches: planned, two of crashes and five mixed. */
const LEASED_FILL_SEEDS: readonly number[] = [2, 16, 30, 43, 47, 49, 54, 59]
/** Eight of 64 seeds have volumes: two planned, two of crashes, two mixed, and these two. */
const BLACKOUT_SEEDS: readonly number[] = [38, 48]
const DISK_SEEDS: readonly number[] = [33, 37, 43, 46, 49, 59, ...BLACKOUT_SEEDS]
/** One of so many seeds has two zones. */
const ZONE_SEEDS = 5
/** In two of seven seeds, firewalls reject. */
const REJECT_SEEDS: readonly number[] = [2, 5]
/** One of so many seeds polls its replicas. In the others, idle streams stay quiet. */
const POLL_SEEDS = 3
/** A third of all seeds are full: one of eight, which is mixed, and three of 13 of every kind. */
const FULL_MIXED_SEED = 5
const FULL_SEEDS: readonly number[] = [2, 5, 12]
/** The policies of full stores, as often as plans have them. */
const POLICIES: readonly EvictionPolicy[] = [
  'allkeys-lhd',
  'allkeys-lhd',
  'allkeys-lhd',
  'allkeys-lru',
  'allkeys-lfu',
  'volatile-lru',
  'volatile-lfu',
  'volatile-ttl',
  'noeviction',
  'noeviction',
]
/** The same for other stores. The policy decides what conflicts do. */
const AMPLE_POLICIES: readonly EvictionPolicy[] = [
  ...new Array<EvictionPolicy>(6).fill('allkeys-lhd'),
  ...new Array<EvictionPolicy>(4).fill('noeviction'),
  'volatile-lru',
]
/** The shares of full plans with a calm gap, and with a database that is not sharded. */
const CALM_SHARE = 0.35
const UNSHARDED_SHARE = 0.25
/** Of 29 seeds, one has a calm gap and two have such a database, whether they are full or not. */
const CALM_SEED = 17
const UNSHARDED_SEEDS: readonly number[] = [7, 20]
const UNSHARDED_DATABASE = 1
/** Longer than members expect another history, or keep copies that are not assigned to them. */
const CALM_MS = 30_000
/** The usual time that a rolling update takes for one member. */
const ROLL_MS = 10_000
/** An absent member outlives its place on the ring. */
const BLACKOUT_LIFETIMES: Plan['lifetimes'] = { rejoinGraceMs: 3000 }
/** Short enough that an exile lasts longer than both. */
const BRIEF: Plan['lifetimes'] = { rejoinGraceMs: 3000, tombstoneMs: 2000 }
const BESIDE_EXILE: readonly FaultKind[] = ['storm', 'reset', 'jump', 'platform-away', 'pair']
const BESIDE_BLACKOUT: readonly FaultKind[] = ['reset', 'platform-away', 'blackout']

function kindOf(seed: number): Plan['kind'] {
  if (seed % RARE === EXILE_SEED) return 'exile'
  if (seed % RARE === EXPIRY_SEED) return 'expiry'
  if (seed % RARE === LINK_SEED) return 'link'
  if (BLACKOUT_SEEDS.includes(seed % (4 * RARE))) return 'blackout'
  return KINDS[seed % KINDS.length] as Plan['kind']
}

type Storage = Pick<Plan, 'full' | 'maxMemoryBytes' | 'evictionPolicy' | 'unshardedDatabases' | 'removals'>

function storageOf(seed: number, random: SeededRandom): Storage {
  const full = seed % KINDS.length === FULL_MIXED_SEED || FULL_SEEDS.includes(seed % 13)
  const isUnsharded = (full && random.next() < UNSHARDED_SHARE) || UNSHARDED_SEEDS.includes(seed % 29)
  return {
    full,
    maxMemoryBytes: full ? FULL_BYTES : AMPLE_BYTES,
    evictionPolicy: full
      ? (POLICIES[randomBelow(random, POLICIES.length)] as EvictionPolicy)
      : (AMPLE_POLICIES[seed % AMPLE_POLICIES.length] as EvictionPolicy),
    unshardedDatabases: isUnsharded ? 1 << UNSHARDED_DATABASE : 0,
    removals: full || isUnsharded,
  }
}

/** Delays the faults from index `first` on until `CALM_MS` after the end of the earlier ones. */
function withCalmGap(faults: readonly Fault[], first: number, nodes: number): Fault[] {
  const endOf = ({ kind, atMs, forMs }: Fault): number => atMs + (kind === 'roll' ? nodes * ROLL_MS : forMs)
  const delayMs = Math.max(0, ...faults.slice(0, first).map(endOf)) + CALM_MS - (faults[first] as Fault).atMs
  return faults.map((fault, i) => (i < first ? fault : { ...fault, atMs: fault.atMs + delayMs }))
}

/** The start of the `n`th stored key of a client. A third are in the unsharded database, if any. */
export function keyPrefixOf({ unshardedDatabases }: Plan, n: number): string {
  return unshardedDatabases !== 0 && n % 3 === 0 ? String.fromCharCode(0, UNSHARDED_DATABASE) : ''
}

/** Whether this error is the refusal of a full store whose policy protects entries. */
export function mayRefuse({ evictionPolicy }: Plan, code: string | undefined): boolean {
  return code === 'OUT_OF_MEMORY' && !evictionPolicy.startsWith('allkeys')
}

export function planOf(seed: number): Plan {
  const random = new SeededRandom(Math.imul(seed, 0x9e3779b1) ^ 0xc4a05)
  const between = (low: number, high: number): number => low + random.next() * (high - low)
  const whole = (low: number, high: number): number => Math.floor(between(low, high + 1))
  const often = (probability: number): boolean => random.next() < probability
  const kind = kindOf(seed)
  const exile = kind === 'exile'
  const blackout = kind === 'blackout'
  const link = kind === 'link'
  const reportsFailures = blackout || (exile && seed % (4 * RARE) !== THREE_PARTS_SEED)
  const nodes = often(0.6) ? 3 : whole(exile || blackout || link ? 3 : 2, 5)
  const skewed = often(kind === 'planned' ? 0.5 : 0.25)
  const wallOffsetsMs = Array.from({ length: nodes + 2 }, () => {
    if (!skewed) return 0
    return Math.floor(often(0.3) ? between(-HOUR_MS, HOUR_MS) : between(-400, 400))
  })
  const known = exile
    ? BESIDE_EXILE
    : blackout
      ? BESIDE_BLACKOUT
      : kind === 'planned'
        ? PLANNED
        : kind === 'crashes'
          ? CRASHES
          : ALL
  // Each run has only some kinds of faults, because one kind can hide the effect of another.
  const kinds = known.filter(() => often(0.45))
  if (kinds.length === 0) kinds.push(known[whole(0, known.length - 1)] as FaultKind)
  let faults: Fault[] = []
  let atMs = 0
  const count = link ? 0 : kind === 'planned' ? whole(1, 3) : whole(2, 7)
  for (let i = 0; i < count; i++) {
    atMs += kind === 'crashes' ? between(500, 9000) : between(0, 5000)
    const fault = kinds[whole(0, kinds.length - 1)] as FaultKind
    const forMs = often(0.3) ? between(50, 1000) : between(1000, 14_000)
    const drawn = { kind: fault, atMs, forMs, draw: random.next(), secondDraw: random.next() }
    // Three parts and a wrong report can bring back deleted keys.
    if (!reportsFailures || nodes > 3 || fault !== 'pair') faults.push(drawn)
  }
  if (exile)
    faults.push({
      kind: 'exile',
      atMs: between(3000, 6000),
      forMs: between(14_000, 24_000),
      draw: random.next(),
      secondDraw: random.next(),
    })
  if (link && seed % (4 * RARE) === SIDECAR_SEED)
    faults.push({
      kind: 'sidecar',
      atMs: between(2000, 6000),
      forMs: between(1500, 4000),
      draw: random.next(),
      secondDraw: random.next(),
    })
  else if (link) {
    // Equal draws select the same member.
    const [draw, brokenMs, crashMs, forMs] = [
      random.next(),
      between(2000, 6000),
      between(500, 12_000),
      between(500, 8000),
    ]
    faults.push(
      { kind: 'pair', atMs: brokenMs, forMs: crashMs + forMs, draw, secondDraw: random.next() },
      { kind: often(0.5) ? 'crash' : 'silent-crash', atMs: brokenMs + crashMs, forMs, draw, secondDraw: 0 },
    )
  }
  if (blackout) {
    // One member is away, mostly for long. It returns when all others restart.
    const crashMs = Math.max(...faults.map((fault) => fault.atMs + fault.forMs)) + between(5000, 15_000)
    const awayMs = often(0.7) ? between(40_000, 50_000) : between(0, 20_000)
    const forMs = between(100, 10_000)
    faults.push(
      { kind: 'crash', atMs: crashMs, forMs: awayMs + forMs, draw: random.next(), secondDraw: 0 },
      { kind: 'blackout', atMs: crashMs + awayMs, forMs, draw: 0, secondDraw: 0 },
    )
  }
  // A generator of their own, so that these properties change nothing else in a plan.
  const separate = new SeededRandom(Math.imul(seed, 0x85ebca6b) ^ 0xf0770)
  const storage = storageOf(seed, separate)
  // The faults of the other kinds depend on each other's times.
  const calm =
    !exile && !blackout && !link && ((storage.full && separate.next() < CALM_SHARE) || seed % 29 === CALM_SEED)
  if (calm) faults = withCalmGap(faults, faults.length === 1 ? 0 : 1 + randomBelow(separate, faults.length - 1), nodes)
  // The entries of a full cluster that may not evict do not fit into fewer members.
  if (kind === 'planned' && storage.full && storage.evictionPolicy === 'noeviction')
    faults = faults.map((fault) => (fault.kind === 'scale-down' ? { ...fault, kind: 'stop' } : fault))
  const mayStartDivided = kind === 'mixed' && seed % KINDS.length !== FULL_MIXED_SEED
  const dividedMs = mayStartDivided && often(0.15) ? between(500, 12_000) : 0
  // Without the API, a removed pod still counts and a new one cannot join. `refuse` must then fail
  // writes, which a run of planned changes does not allow.
  const has = (wanted: FaultKind): boolean => faults.some((fault) => fault.kind === wanted)
  const mayLackQuorum = kind === 'planned' && has('platform-away') && has('scale-down')
  return {
    seed,
    kind,
    nodes,
    replicas: often(0.75) ? 1 : 2,
    zones: seed % ZONE_SEEDS === 0 ? Array.from({ length: nodes + 2 }, (_, i) => `zone-${i % 2}`) : [],
    ...storage,
    calm,
    lifetimes: exile ? BRIEF : blackout ? BLACKOUT_LIFETIMES : {},
    loss: often(0.5) ? 0 : between(0, 0.05),
    duplication: often(0.5) ? 0 : between(0, 0.05),
    maxDelayMs: between(1, often(0.8) ? 6 : 25),
    wallOffsetsMs,
    staggerMs: often(0.5) ? 0 : between(0, 600),
    dividedMs,
    blockingPops: often(0.25),
    partition: often(storage.evictionPolicy === 'noeviction' ? 0.5 : 0.25) && !mayLackQuorum ? 'refuse' : 'serve',
    rejects: REJECT_SEEDS.includes(seed % 7),
    pollsReplicas: seed % POLL_SEEDS === 1,
    transfers: TRANSFER_SEEDS.includes(seed % RARE),
    // The long values of pairs would take half of a full store.
    pairs: !storage.full && PAIR_SEEDS.includes(seed % (4 * RARE)),
    scripts: SCRIPT_SEEDS.includes(seed % (2 * RARE)),
    pipelines:
      seed >= ALL_PIPELINES_FROM ||
      (seed >= QUICK_SEEDS.from && seed <= QUICK_SEEDS.to) ||
      PIPELINE_SEEDS.includes(seed % (2 * RARE)),
    collections: COLLECTION_SEEDS.includes(seed % (2 * RARE)),
    patches: PATCH_SEEDS.includes(seed % (4 * RARE)),
    nearCaches: NEAR_CACHE_SEEDS.includes(seed % (2 * RARE)),
    leasedFills: LEASED_FILL_SEEDS.includes(seed % (4 * RARE)),
    disks: DISK_SEEDS.includes(seed % (4 * RARE)),
    reportsFailures,
    faults,
    chaosMs: Math.max(...faults.map((fault) => fault.atMs + fault.forMs)),
    strict: {
      flawless: kind === 'planned',
      oneExecutor: kind === 'planned' || kind === 'crashes',
    },
  }
}

export function describePlan(plan: Plan): string {
  const { seed, kind, nodes, replicas, loss, duplication, maxDelayMs, wallOffsetsMs, staggerMs, dividedMs } = plan
  const offsets = wallOffsetsMs.some((offset) => offset !== 0) ? `, clocks off by ${wallOffsetsMs.join(', ')} ms` : ''
  const lines = plan.faults.map(
    (fault) => `  ${(fault.atMs / 1000).toFixed(3)} s ${fault.kind} for ${(fault.forMs / 1000).toFixed(3)} s`,
  )
  const cuts = plan.rejects ? ', cuts reject' : ''
  const network = `loss ${loss.toFixed(3)}, doubled ${duplication.toFixed(3)}, delay up to ${maxDelayMs.toFixed(1)} ms${cuts}`
  const start = `started ${staggerMs.toFixed(0)} ms apart${dividedMs > 0 ? `, divided for ${dividedMs.toFixed(0)} ms` : ''}`
  const properties = [
    kind,
    plan.full ? `full with ${plan.evictionPolicy}` : plan.evictionPolicy,
    ...(plan.disks ? ['volumes'] : []),
    ...(plan.unshardedDatabases === 0 ? [] : ['unsharded']),
    ...(plan.calm ? ['calm'] : []),
  ]
  return [
    `seed ${seed}: ${properties.join(', ')}, ${nodes} members, ${replicas} replicas, ${plan.zones.length > 0 ? '2 zones, ' : ''}${plan.partition}, ${network}${offsets}, ${start}`,
    ...lines,
  ].join('\n')
}
