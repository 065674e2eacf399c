/**
 * The Keys view: a list of keys that is searched as the user types, and the details of the selected
 * key.
 */
import type { JSX } from 'preact'
import { useCallback, useEffect, useLayoutEffect, useReducer, useRef, useState } from 'preact/hooks'
import { span, whole } from '../../../src/lib/format.ts'
import { countOf, listOf } from '../../../src/lib/words.ts'
import type { KeyExplanation, KeyList, ListedKey } from '../../../src/requests/key-facts.ts'
import { type Address, type Match, viewLink } from './address.ts'
import { type ApiError, getJson } from './api.ts'
import { DeleteAll } from './delete-all.tsx'
import { mayDiscardDraft } from './draft-guard.ts'
import { useShortcuts } from './help.tsx'
import { KeyPanel } from './key-panel.tsx'
import { NewKey } from './new-key.tsx'
import { DatabaseChoice, type MemberNumbers, Switch } from './parts.tsx'
import { shownName } from './shown-name.ts'
import { TYPE_NAMES } from './value.tsx'

/** A search starts when the user has stopped typing for this long. */
const PAUSE_MS = 150

interface Row extends ListedKey {
  /** The time from which `expiresInMs` counts, by the browser's `Date.now()`. */
  readonly heardMs: number
  /** True if the panel has found that the key no longer exists. */
  readonly isGone?: boolean
}

/**
 * A list of keys, together with the search text that produced it. The user may have typed a newer
 * search text in the meantime.
 */
interface Found extends KeyList {
  readonly keys: readonly Row[]
  readonly text: string
  readonly match: Match
}

const NOTHING: Found = {
  text: '',
  match: 'prefix',
  keys: [],
  count: 0,
  isComplete: false,
  cursor: null,
  mayWrite: false,
  mayCreate: false,
  databases: [],
}

interface KeysProps {
  /** The search and the selection. They are in the URL, so that Back returns to them. */
  readonly address: Address
  readonly amend: (change: Partial<Address>) => void
  readonly numbers: MemberNumbers
}

export function KeysView({ address, amend, numbers }: KeysProps): JSX.Element {
  const { database, argument: text, match, selected } = address
  const [found, setFound] = useState<Found>(NOTHING)
  const [error, setError] = useState<string | null>(null)
  const [isOpen, setIsOpen] = useState(selected !== null)
  const [dialog, setDialog] = useState<'new' | 'delete' | null>(null)
  /** What the last deletion of all keys with a prefix has done. */
  const [report, setReport] = useState('')
  /** Each call loads the list again, or the selected key. */
  const [searches, searchAgain] = useReducer<number, void>((count) => count + 1, 0)
  const [openings, openAgain] = useReducer<number, void>((count) => count + 1, 0)
  const list = useRef<HTMLDivElement>(null)
  const search = useRef(0)

  // A dialog and a report belong to one search, which Back can change.
  useLayoutEffect(() => {
    setDialog(null)
    setReport('')
  }, [text, match])

  const load = useCallback(
    async (wanted: string, by: Match, earlier: Found | null): Promise<void> => {
      const number = ++search.current
      const parameters = new URLSearchParams({
        database: String(database),
        [by]: wanted,
        ...(earlier?.cursor == null ? {} : { cursor: earlier.cursor }),
      })
      try {
        const part = await getJson<KeyList>(`/console/keys?${parameters}`)
        // Ignore the response to an outdated search, because responses can arrive out of order.
        if (number !== search.current) return
        const before = earlier?.keys ?? []
        setFound({
          ...part,
          databases: (earlier ?? part).databases,
          text: wanted,
          match: by,
          keys: [...before, ...part.keys.map((key) => ({ ...key, heardMs: Date.now() }))],
          count: before.length + part.count,
        })
        setError(null)
      } catch (failure) {
        if (number === search.current) setError((failure as ApiError).message)
      }
    },
    [database],
  )

  useEffect(() => {
    const timer = setTimeout(() => void load(text, match, null), text === '' ? 0 : PAUSE_MS)
    return () => clearTimeout(timer)
  }, [text, match, load, searches])

  const updateRow = useCallback((name: string, value: KeyExplanation['value']): void => {
    const news =
      value === null
        ? { isGone: true }
        : { isGone: false, type: value.type, expiresInMs: value.expiresInMs, heardMs: Date.now() }
    setFound((last) => ({ ...last, keys: last.keys.map((row) => (row.key === name ? { ...row, ...news } : row)) }))
  }, [])
  /** Returns false if the user prefers to keep editing the selected key. */
  const select = (key: string | null): boolean => {
    if (key !== selected && !mayDiscardDraft()) return false
    amend({ selected: key })
    return true
  }
  const step = (by: number): void => {
    const at = found.keys.findIndex(({ key }) => key === selected)
    const next = found.keys[Math.max(0, at + by)]
    if (next === undefined || !select(next.key)) return
    list.current?.children[found.keys.indexOf(next)]?.scrollIntoView({ block: 'nearest' })
  }
  useShortcuts({
    j: () => step(1),
    k: () => step(-1),
  })
  const open = (key: string): void => {
    if (!select(key)) return
    setIsOpen(true)
    openAgain()
  }
  const moved = (event: KeyboardEvent): void => {
    if (event.key === 'Enter') {
      const isInList = event.currentTarget === list.current
      const key = isInList ? selected : text || selected
      if (!isInList) searchAgain()
      if (key) open(key)
    }
    if (event.key !== 'ArrowDown' && event.key !== 'ArrowUp') return
    event.preventDefault()
    step(event.key === 'ArrowDown' ? 1 : -1)
  }
  /**
   * Clears the selection after a deletion, because the selected key may be gone, and searches
   * again.
   */
  const deleted = (): void => {
    if (select(null)) setIsOpen(false)
    setReport('')
    searchAgain()
  }
  const deletedAll = (count: number): void => {
    deleted()
    setReport(`Deleted ${countOf(count, 'key')}. `)
  }
  const created = (key: string): void => {
    searchAgain()
    open(key)
  }
  const isCurrent = error === null && found.text === text && found.match === match
  const total = `${found.isComplete ? '' : 'more than '}${whole(found.count)}`
  const others = [...found.databases.entries()].filter(([number, keys]) => number !== database && keys > 0)
  return (
    <>
      <h1 class="sr">Keys</h1>
      <div class={`keys ${isOpen ? 'open' : ''}`}>
        <section class="panel" aria-label="Search">
          <div class="find databases">
            <DatabaseChoice
              value={database}
              sizes={found.databases}
              onChange={(next) => location.assign(viewLink('keys', next, text, { match }))}
            />
            {others.length > 0 && (
              <span class="dim">
                {countOf(
                  others.reduce((sum, [, keys]) => sum + keys, 0),
                  'more key',
                )}{' '}
                in {others.length === 1 ? 'database' : 'databases'} {listOf(others.map(([number]) => String(number)))}
              </span>
            )}
            {found.mayCreate && (
              <button type="button" class="btn new" onClick={() => setDialog('new')}>
                New key…
              </button>
            )}
          </div>
          <div class="find">
            <input
              class="field mono"
              type="search"
              placeholder="Search keys"
              aria-label="Search keys"
              value={text}
              autocomplete="off"
              spellcheck={false}
              autocapitalize="off"
              onInput={(event) => amend({ argument: event.currentTarget.value })}
              onKeyDown={moved}
            />
            <Switch
              label="Match"
              options={{ prefix: 'Prefix', suffix: 'Suffix' }}
              value={match}
              onChange={(next) => amend({ match: next })}
            />
          </div>
          <div class="row found">
            <p role="status">
              {report}
              {error !== null ? (
                <span class="bad">
                  {error}{' '}
                  <button type="button" class="link" onClick={() => searchAgain()}>
                    Search again
                  </button>
                </span>
              ) : found === NOTHING ? (
                <span class="dim">Loading.</span>
              ) : (
                <>
                  <b>
                    {total} {found.count === 1 ? 'key' : 'keys'}
                  </b>
                  {found.text !== '' && (
                    <>
                      {' '}
                      {found.match === 'prefix' ? 'starting' : 'ending'} with <code>{shownName(found.text)}</code>
                    </>
                  )}
                </>
              )}
            </p>
            {isCurrent && found.mayWrite && text !== '' && match === 'prefix' && found.count > 0 && (
              <button type="button" class="btn danger" onClick={() => setDialog('delete')}>
                Delete all…
              </button>
            )}
          </div>
          {isCurrent && text !== '' && found.isComplete && !found.keys.some(({ key }) => key === text) && (
            <button type="button" class="btn more" onClick={() => open(text)}>
              Why is there no key “{text}”?
            </button>
          )}
          <div class="cols dim" aria-hidden="true">
            <span>Key, sorted</span>
            <span>Type</span>
            <span class="num">Expires</span>
          </div>
          <div class="list" ref={list} role="listbox" aria-label="Keys" tabIndex={0} onKeyDown={moved}>
            {found.keys.map(({ key, type, ...expiry }) => (
              // biome-ignore lint/a11y/useKeyWithClickEvents: the list handles the keyboard
              <div key={key} role="option" tabIndex={-1} aria-selected={key === selected} onClick={() => open(key)}>
                <Matched name={key} text={found.text} match={found.match} />
                <span class="dim">{TYPE_NAMES[type]}</span>
                <Expiry {...expiry} />
              </div>
            ))}
          </div>
          {isCurrent && found.cursor !== null && (
            <button type="button" class="btn more" onClick={() => void load(text, match, found)}>
              Show more keys
            </button>
          )}
        </section>
        <KeyPanel
          openings={openings}
          database={database}
          // The panel waits for the list, which says whether the user may write.
          name={found === NOTHING && error === null ? null : selected}
          numbers={numbers}
          mayWrite={found.mayWrite}
          onBack={() => setIsOpen(false)}
          onLoaded={updateRow}
          onDeleted={deleted}
        />
      </div>
      {dialog === 'new' && <NewKey database={database} onCreated={created} onClose={() => setDialog(null)} />}
      {dialog === 'delete' && (
        <DeleteAll database={database} prefix={text} onDeleted={deletedAll} onClose={() => setDialog(null)} />
      )}
    </>
  )
}

function Expiry({ expiresInMs, heardMs, isGone }: Omit<Row, 'key' | 'type'>): JSX.Element {
  if (isGone || expiresInMs === null) return <span class="num dim">{isGone ? 'gone' : 'never'}</span>
  const leftMs = heardMs + expiresInMs - Date.now()
  return <span class="num">{leftMs > 0 ? span(leftMs) : 'due'}</span>
}

/** The name of a key, with the text that was searched for in bold. */
function Matched({
  name,
  text,
  match,
}: {
  readonly name: string
  readonly text: string
  readonly match: Match
}): JSX.Element {
  const shown = shownName(name)
  if (shown !== name) return <code title={shown}>{shown}</code>
  const at = match === 'prefix' ? text.length : name.length - text.length
  const [before, after] = [name.slice(0, at), name.slice(at)]
  return (
    <code title={name}>
      {match === 'prefix' ? <b>{before}</b> : before}
      {match === 'prefix' ? after : <b>{after}</b>}
    </code>
  )
}
