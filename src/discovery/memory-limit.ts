/** Reads the memory limit of the server from the spec of its pod. */

/**
 * The name of the server's container in the Helm chart. In a pod with only one container, the name
 * does not matter.
 */
const CONTAINER = 'jackdaw'

/** A quantity of Kubernetes: a number with an exponent or a suffix. */
const QUANTITY = /^(\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)(m|[kMGT]|[KMGT]i)?$/
const FACTORS: Readonly<Record<string, number>> = {
  m: 1e-3,
  k: 1e3,
  M: 1e6,
  G: 1e9,
  T: 1e12,
  Ki: 2 ** 10,
  Mi: 2 ** 20,
  Gi: 2 ** 30,
  Ti: 2 ** 40,
}

interface Container {
  readonly name?: unknown
  readonly resources?: { readonly limits?: { readonly memory?: unknown } }
}

/**
 * Returns the memory limit of Jackdaw's container in bytes, given the pod's `spec.containers`.
 * Returns `null` if the limit is missing or invalid.
 */
export function memoryLimitOf(containers: unknown): number | null {
  if (!Array.isArray(containers)) return null
  const all: readonly (Container | null)[] = containers
  const own = all.length === 1 ? all[0] : all.find((container) => container?.name === CONTAINER)
  const [, number, suffix = ''] = QUANTITY.exec(String(own?.resources?.limits?.memory)) ?? []
  const bytes = Math.floor(Number(number) * (FACTORS[suffix] ?? 1))
  return Number.isSafeInteger(bytes) && bytes > 0 ? bytes : null
}
