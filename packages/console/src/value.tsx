/**
 * Displays a value according to its type: JSON and collections as a tree, text as it is, and other
 * bytes in hexadecimal. If a value is large, only its beginning is read.
 */
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { bytes, whole } from '../../../src/lib/format.ts'
import type { ShownType } from '../../../src/requests/key-facts.ts'
import { keyPath, urlOf } from './api.ts'
import { firstItems, type SourceTree, sourceTree, streamByIds } from './json-text.ts'
import { shownName } from './shown-name.ts'

const MAX_BYTES = 64 * 1024
const HEX_BYTES = 512
const ROW_BYTES = 16
/** How many items of an object or array are shown at first. */
const PART = 100
/**
 * When a JSON value is first shown as a tree, at most this many rows are expanded. The remaining
 * nodes start collapsed.
 */
const OPEN_ROWS = 1000

export const TYPE_NAMES: Readonly<Record<ShownType, string>> = {
  string: 'string',
  json: 'JSON',
  list: 'list',
  set: 'set',
  hash: 'hash',
  zset: 'sorted set',
  stream: 'stream',
}

export interface ShownValue {
  readonly kind: 'json' | 'text' | 'bytes'
  readonly isComplete: boolean
  /** The value as text, or `null` if it is not UTF-8. */
  readonly text: string | null
  /** The end of JSON that was cut off, which is not a part of `text`. */
  readonly rest: string
  readonly start: Uint8Array
  /** The version of the value, as an entity tag. Empty if the response had none. */
  readonly tag: string
}

/** Reads the first 64 KiB of a response. */
export async function readStart(response: Response, type: ShownType): Promise<ShownValue> {
  const reader = (response.body as ReadableStream<Uint8Array>).getReader()
  const start = new Uint8Array(MAX_BYTES)
  let length = 0
  let isComplete = false
  while (!isComplete && length <= MAX_BYTES) {
    const { done, value } = await reader.read()
    if (done) isComplete = true
    else {
      start.set(value.subarray(0, MAX_BYTES - length), length)
      length += value.length
    }
  }
  void reader.cancel()
  const read = start.subarray(0, Math.min(length, MAX_BYTES))
  const text = decode(read, isComplete)
  // The key may have changed since `type` was read.
  const isJson = response.headers.get('content-type')?.startsWith('application/json') && text !== null
  // The items of a collection, such as the entries of a stream, are shown only as a whole.
  const cut = isJson && !isComplete ? firstItems(text, type === 'json' ? Number.POSITIVE_INFINITY : 1) : null
  const json = isJson && isComplete ? text : (cut?.json ?? null)
  return {
    kind: json !== null ? 'json' : text === null ? 'bytes' : 'text',
    isComplete,
    text: json !== null && type === 'stream' ? streamByIds(json) : (json ?? text),
    rest: cut?.rest ?? '',
    start: read,
    tag: response.headers.get('etag') ?? '',
  }
}

/**
 * Decodes UTF-8, or returns `null` if the bytes are not valid UTF-8. If `isComplete` is false, the
 * bytes are only the start of a value, so a truncated last character is tolerated.
 */
function decode(part: Uint8Array, isComplete: boolean): string | null {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(part, { stream: !isComplete })
  } catch {
    return null
  }
}

interface ValueProps {
  readonly value: ShownValue
  readonly database: number
  readonly name: string
}

export function ValueView({ value, database, name }: ValueProps): JSX.Element {
  const { kind, isComplete, text, rest, start } = value
  // The page is rendered every second. The tree is memoized, so that Preact does not compare it
  // again each time.
  const tree = useMemo(() => kind === 'json' && <Tree key={text} value={sourceTree(text ?? 'null')} />, [kind, text])
  return (
    <>
      {!isComplete && <p class="dim">Showing the first {bytes(start.length)}.</p>}
      {kind === 'json' && <div class="tree">{tree}</div>}
      {rest !== '' && <pre class="dim">{rest}…</pre>}
      {kind === 'text' && <pre>{text}</pre>}
      {kind === 'bytes' && (
        <>
          <p class="dim">{start.length <= HEX_BYTES ? 'Bytes:' : `The first ${HEX_BYTES} bytes:`}</p>
          <pre class="hex">{hexOf(start.subarray(0, HEX_BYTES))}</pre>
        </>
      )}
      {(!isComplete || kind === 'bytes') && (
        <a class="btn" href={urlOf(keyPath('value', database, name))} download={name}>
          Download the value
        </a>
      )}
    </>
  )
}

interface TreeProps {
  readonly value: SourceTree
  readonly name?: string
  /** The number of rows to which this subtree may be expanded initially. */
  readonly rows?: number
}

function Tree({ value, name, rows = OPEN_ROWS }: TreeProps): JSX.Element {
  const items = typeof value === 'string' ? [] : Object.entries(value)
  const first = Math.min(items.length, PART)
  // The items of a collapsed object or array are not rendered until it is opened.
  const [shown, setShown] = useState(first <= rows ? PART : 0)
  const label = name === undefined ? null : <span class="k">{shownName(name)}: </span>
  if (typeof value === 'string') {
    return (
      <>
        {label}
        {value}
      </>
    )
  }
  const count = Array.isArray(value) ? `[${items.length}]` : `{${items.length}}`
  return (
    <details open={first <= rows} onToggle={() => setShown(Math.max(shown, PART))}>
      <summary>
        {label}
        <span class="dim">{count}</span>
      </summary>
      <ul>
        {items.slice(0, shown).map(([key, item]) => (
          <li key={key}>
            <Tree name={String(JSON.parse(key))} value={item} rows={rows / first - 1} />
          </li>
        ))}
        {items.length > shown && (
          <li>
            <button type="button" class="link" onClick={() => setShown(shown + PART * 10)}>
              {whole(items.length - shown)} more
            </button>
          </li>
        )}
      </ul>
    </details>
  )
}

function hexOf(part: Uint8Array): string {
  const rows: string[] = []
  for (let at = 0; at < part.length; at += ROW_BYTES) {
    const row = Array.from(part.subarray(at, at + ROW_BYTES), (byte) => byte.toString(16).padStart(2, '0'))
    rows.push(`${at.toString(16).padStart(4, '0')}  ${row.join(' ')}`)
  }
  return rows.join('\n')
}
