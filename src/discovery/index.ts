/**
 * The public interface of discovery, and the sources without Kubernetes.
 *
 * `kubernetes.ts` is not exported, because the Kubernetes client needs tens of megabytes and 0.1 s
 * at the start. Import it only if it is used: `await import('./discovery/kubernetes.ts')`.
 */
export type { Candidate, Discovery, DiscoveryEvents, DiscoverySnapshot, PodLabel, PodLabels } from './discovery.ts'
export {
  DnsDiscovery,
  type DnsDiscoveryOptions,
  type DnsResolver,
  ownHosts,
  type Service,
  systemResolver,
} from './dns.ts'
export { type Seed, StaticDiscovery, type StaticDiscoveryOptions } from './static.ts'
