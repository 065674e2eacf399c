/**
 * Resize command: builds the shell command that gives each member a larger store. The console and
 * `jackdaw top` show it with their advice on memory.
 */
import type { ContainerMemory, Options } from '../config/index.ts'
import type { StoreSize } from './store-size.ts'

const MIB = 2 ** 20
/** The suggested memory limit of a container is rounded up to a multiple of this. */
const LIMIT_STEP_MIB = 64

export interface ResizeParts {
  readonly options: Pick<Options, 'kubernetesNamespace'>
  readonly container: Pick<ContainerMemory, 'storeBytesFor'>
  readonly size: Pick<StoreSize, 'containerLimitBytes' | 'followsLimit' | 'targetBytes'>
}

/**
 * Returns the command that makes the store `factor` times as large. In Kubernetes, `members` are
 * the names of the pods.
 */
export function resizeCommand(
  { options, container, size }: ResizeParts,
  factor: number,
  members: readonly string[],
): string {
  const storeMib = Math.ceil((size.targetBytes * factor) / MIB)
  const start = `jackdaw start --max-memory-bytes=${storeMib}MiB`
  if (size.containerLimitBytes === null) return start
  let limitMib = LIMIT_STEP_MIB
  while (container.storeBytesFor(limitMib * MIB) < storeMib * MIB) limitMib += LIMIT_STEP_MIB
  const namespace = options.kubernetesNamespace
  if (namespace === null) {
    if (!size.followsLimit) return `${start} # with a memory limit of ${limitMib} MiB`
    return `docker update --memory=${limitMib}m --memory-swap=${limitMib}m CONTAINER...`
  }
  const memory = `${limitMib}Mi`
  if (!size.followsLimit)
    return `helm upgrade RELEASE CHART -n ${namespace} --reset-then-reuse-values --set maxMemoryBytes=${storeMib}MiB,resources.limits.memory=${memory}`
  const patch = { spec: { containers: [{ name: 'jackdaw', resources: { requests: { memory }, limits: { memory } } }] } }
  return `kubectl patch pod ${members.join(' ')} -n ${namespace} --subresource resize -p '${JSON.stringify(patch)}'`
}
