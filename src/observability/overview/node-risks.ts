/**
 * Node risks: the Kubernetes nodes whose loss would lose keys or stop writes. The console, INFO
 * and a metric report them. Nothing here moves a pod or a copy.
 *
 * Keys are at risk only on a node with several members. The verdict and other metrics report slots
 * that have no replica at all.
 */
import type { ClusterMember, SlotRange } from '../../cache/index.ts'
import { isLive } from '../../model/member-state.ts'

export interface NodeRisk {
  readonly node: string
  /** The live members on the node. */
  readonly members: readonly string[]
  /** `keys`: the node has all copies of some keys. `writes`: the others could not write. */
  readonly effect: 'keys' | 'writes'
}

export interface NodeLayout {
  readonly pods: readonly { readonly name: string | null; readonly node?: string }[]
  readonly wantedPods: number
  /** True with `partition=refuse`. */
  readonly needsMajority: boolean
  /** True unless `ack=local`. */
  readonly needsReplica: boolean
}

/** Returns the warning. INFO has it too, whose parsers would split a value at `,` and `=`. */
export function warningOf({ node, effect }: NodeRisk): string {
  return `The loss of node ${node} would ${effect === 'keys' ? 'lose keys' : 'stop writes'}.`
}

/** Returns the risks for keys first. `ranges` are the slots that can have keys. */
export function nodeRisksOf(
  { pods, wantedPods, needsMajority, needsReplica }: NodeLayout,
  all: readonly ClusterMember[],
  ranges: readonly SlotRange[],
): NodeRisk[] {
  if (wantedPods < 2) return []
  const live = all.flatMap((member) => (isLive(member) ? member.name : [])).sort()
  const nodes = new Map(pods.map(({ name, node }) => [name, node]))
  const risks: NodeRisk[] = []
  for (const [node, members] of Map.groupBy(live, (name) => nodes.get(name))) {
    if (node === undefined) continue
    const isHere = (name: string | null): boolean => name !== null && members.includes(name)
    // The slots that have their primary and a replica on this node.
    const doubled = ranges.filter(({ owner, copies }) => isHere(owner) && copies.some(({ name }) => isHere(name)))
    const others = live.length - members.length
    // With `partition=refuse`, a failover needs a majority, and all in-sync copies but one.
    const lacksQuorum = 2 * others <= wantedPods || doubled.length > 0
    if (doubled.some(({ copies }) => copies.every(({ name, complete }) => !complete || isHere(name))))
      risks.push({ node, members, effect: 'keys' })
    else if (others < (needsReplica ? 2 : 1) || (needsMajority && lacksQuorum))
      risks.push({ node, members, effect: 'writes' })
  }
  return risks.sort((a, b) => a.effect.localeCompare(b.effect) || b.members.length - a.members.length)
}
