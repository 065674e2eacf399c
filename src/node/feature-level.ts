/**
 * The feature level is a cluster-wide version number that determines which record types, key
 * layouts and placement rules the members use. The levels are listed at `FEATURE_LEVEL`, the
 * reasons in docs/decisions/cluster.md#feature-level.
 *
 * Each member gossips the level that it uses and the highest one that it supports. It raises its
 * level in three cases, and never lowers it:
 *
 * - Another live member uses a higher level.
 * - All live members support a higher level, and no member is absent.
 * - All live members support a higher level that this member used before its restart.
 *
 * A member that does not support the level in use is unsupported. It gets no slots.
 */

import type { Logger } from '../lib/logger.ts'
import type { Member, Swim } from '../membership/index.ts'
import { isLive } from '../model/member-state.ts'

export interface FeatureLevelParts {
  readonly membership: Pick<Swim, 'members' | 'updateMeta'>
  readonly logger: Logger
  /** Tells whether any member is absent that may still be running or is expected to return. */
  readonly members: { isAnyMissing(): boolean }
  /** The highest level that this member supports. */
  readonly supportedLevel: number
  /**
   * Returns the feature level that is recorded in the data directory. Returns 0 if there is no data
   * directory, and also while this member still waits for other members to start.
   */
  readonly restoredLevel: () => number
}

export class FeatureLevel {
  readonly #parts: FeatureLevelParts
  #level = 0

  constructor(parts: FeatureLevelParts) {
    this.#parts = parts
  }

  /** The feature level that this member uses. */
  get level(): number {
    return this.#level
  }

  /** Whether the cluster uses a higher level than this build supports. */
  get isUnsupported(): boolean {
    return this.#level > this.#parts.supportedLevel
  }

  /** Whether the given member supports the feature level that the cluster uses. */
  isSupportedBy({ meta }: Member): boolean {
    return meta.maxFeatureLevel >= this.#level
  }

  /**
   * Raises this member's feature level if another live member already uses a higher one, or if all
   * members support a higher one. Returns true if the level was raised.
   */
  update(): boolean {
    const { membership, members, logger, supportedLevel, restoredLevel } = this.#parts
    const live = membership.members().filter(isLive)
    let level = Math.max(this.#level, ...live.map(({ meta }) => meta.featureLevel))
    const common = Math.min(supportedLevel, ...live.map(({ meta }) => meta.maxFeatureLevel))
    if (common > level) level = members.isAnyMissing() ? Math.max(level, Math.min(common, restoredLevel())) : common
    if (level === this.#level) return false
    this.#level = level
    if (this.isUnsupported) {
      logger.error(
        { featureLevel: level, supported: supportedLevel },
        'the cluster uses a feature level of a later release: this member gets no slots',
      )
      return true
    }
    logger.info({ featureLevel: level }, 'feature level raised')
    membership.updateMeta({ featureLevel: level })
    for (const member of live) this.warnIfUnsupported(member)
    return true
  }

  /**
   * Logs a warning if the given member does not support the cluster's feature level. Called for
   * each live member that is new or was restarted.
   */
  warnIfUnsupported(member: Member): void {
    if (this.isSupportedBy(member)) return
    const fields = { member: member.name, supported: member.meta.maxFeatureLevel, featureLevel: this.#level }
    this.#parts.logger.warn(
      fields,
      'member gets no slots: its release does not support the feature level of the cluster',
    )
  }
}
