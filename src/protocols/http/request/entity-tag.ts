/**
 * Entity tags (RFC 9110, sections 8.8.3 and 13.1). The tag of a value is its version,
 * `"ms-counter-writer"`. It is a strong tag: two values with the same version have the same bytes.
 *
 * A proxy that compresses a response changes its tag: nginx and HAProxy put `W/` before it, and
 * Apache and Caddy append the encoding, as in `-gzip`. The changed tag still names exactly one
 * version, so it matches that version. The RFC requires a strong comparison for `If-Match` instead,
 * but then no conditional write behind such a proxy would succeed.
 */
import { CacheError } from '../../../model/errors.ts'
import { formatVersion, type Version } from '../../../model/version.ts'

/** The parsed value of an `If-Match` or `If-None-Match` header. */
export interface EntityTags {
  /** True if the header is `*`, which matches every version. */
  readonly any: boolean
  /** The listed tags with their quotes, without `W/`. */
  readonly tags: ReadonlySet<string>
}

/** Empty elements of the list are skipped (RFC 9110, section 5.6.1.2). */
const ONE_TAG = /[ \t,]*(?:W\/)?("[\x21\x23-\x7e\x80-\xff]*")[ \t]*(?:,[ \t,]*|$)/y
const ENCODING_SUFFIX = /-(?:gzip|br|zstd)"$/

export function formatEntityTag(version: Version): string {
  return `"${formatVersion(version)}"`
}

/**
 * Parses the value of the header with the name `header`. Throws `CacheError` REQUEST_INVALID if
 * `text` is neither `*` nor a list of entity tags.
 */
export function parseEntityTags(header: string, text: string): EntityTags {
  const tags = new Set<string>()
  if (text.trim() === '*') return { any: true, tags }
  ONE_TAG.lastIndex = 0
  do {
    const match = ONE_TAG.exec(text)
    if (match === null)
      throw new CacheError(
        'REQUEST_INVALID',
        `${header} must be * or a list of entity tags such as "1732176000000-0-node"`,
      )
    const tag = match[1] as string
    // Accept the entity tag both with and without a suffix such as `-gzip`. A compressing proxy may
    // have appended the suffix. But the tag ends with a member name, and that name could itself end
    // in `-gzip`.
    tags.add(tag).add(tag.replace(ENCODING_SUFFIX, '"'))
  } while (ONE_TAG.lastIndex < text.length)
  return { any: false, tags }
}

/** The conditional headers of a request. A field is `null` if its header is absent. */
export interface Preconditions {
  readonly ifMatch: EntityTags | null
  readonly ifNoneMatch: EntityTags | null
}

/**
 * Whether the request's `If-Match` header, if it has one, is satisfied. `current` is the entity tag
 * of the stored value, or `null` if the key does not exist.
 */
export function meetsIfMatch({ ifMatch }: Preconditions, current: string | null): boolean {
  return ifMatch === null || matches(ifMatch, current)
}

export function meetsIfNoneMatch({ ifNoneMatch }: Preconditions, current: string | null): boolean {
  return ifNoneMatch === null || !matches(ifNoneMatch, current)
}

function matches({ any, tags }: EntityTags, current: string | null): boolean {
  return current !== null && (any || tags.has(current))
}
