/**
 * Volume claims: which pods of a StatefulSet have a volume, including those that were scaled down.
 *
 * Kubernetes names a claim `TEMPLATE-POD`, and keeps it after a scale-down. Claims are matched by
 * that name and not by labels, because a claim that was created by hand has none. A claim that was
 * never bound to a volume has no data, and does not count.
 */

interface ClaimObject {
  readonly metadata?: { readonly name?: unknown }
  readonly spec?: { readonly volumeName?: unknown }
}

interface StatefulSetObject {
  readonly spec?: { readonly volumeClaimTemplates?: unknown }
}

export class VolumeClaims {
  /** Splits the name of a claim into those of its template and its pod. */
  readonly #pattern: RegExp
  #templates: readonly unknown[] = []
  /** The bound claims that may belong to the StatefulSet, by name. `null` until they are listed. */
  #claims: Map<string, { readonly template: string; readonly pod: string }> | null = null

  constructor(statefulSet: string) {
    this.#pattern = new RegExp(`^(.+)-(${RegExp.escape(statefulSet)}-\\d+)$`)
  }

  /** The sorted names of the pods that have a volume. `null` while that is unknown. */
  get pods(): readonly string[] | null {
    if (this.#templates.length === 0) return []
    if (this.#claims === null) return null
    const own = this.#claims.values().filter(({ template }) => this.#templates.includes(template))
    return [...new Set(own.map(({ pod }) => pod))].sort()
  }

  statefulSetSeen(object: unknown): void {
    const templates = (object as StatefulSetObject | null)?.spec?.volumeClaimTemplates
    this.#templates = Array.isArray(templates) ? templates.map((one: ClaimObject | null) => one?.metadata?.name) : []
  }

  /** Applies a complete list of the claims in the namespace. */
  listed(items: readonly unknown[]): void {
    this.#claims = new Map()
    for (const item of items) this.claimSeen(item, true)
  }

  claimSeen(object: unknown, exists: boolean): void {
    const { metadata, spec } = (object ?? {}) as ClaimObject
    const [name, template, pod] = this.#pattern.exec(String(metadata?.name)) ?? []
    if (name === undefined || template === undefined || pod === undefined) return
    if (exists && spec?.volumeName) this.#claims?.set(name, { template, pod })
    else this.#claims?.delete(name)
  }
}
