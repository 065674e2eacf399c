/**
 * The panel for the selected key: shows which members hold the key and what its value is, and lets
 * the user edit or delete it.
 */
import type { JSX } from 'preact'
import { useCallback, useEffect, useRef, useState } from 'preact/hooks'
import { bytes, clock, span, whole } from '../../../src/lib/format.ts'
import type { Absence, KeyExplanation } from '../../../src/requests/key-facts.ts'
import { type ApiError, getJson, keyPath, request } from './api.ts'
import { indented } from './json-text.ts'
import { Icon, type IconName, MemberName, type MemberNumbers } from './parts.tsx'
import { readGroups, type StreamGroup, StreamGroups } from './stream-groups.tsx'
import { readStart, type ShownValue, TYPE_NAMES, ValueView } from './value.tsx'

/**
 * Matches a tag that can be sent in the HTTP header `Cache-Tag`. Saving an edit must send the
 * value's tags again, so a value with any other tag cannot be edited.
 */
const PLAIN_TAG = /^[!-+\--~]+$/

interface Loaded {
  readonly name: string
  readonly facts: KeyExplanation
  /**
   * The time at which the description of the key (`facts`) arrived, by the browser's `Date.now()`.
   */
  readonly heardMs: number
  readonly value: ShownValue | null
  readonly groups?: readonly StreamGroup[]
}

interface KeyPanelProps {
  readonly database: number
  readonly name: string | null
  readonly numbers: MemberNumbers
  readonly mayWrite: boolean
  readonly onBack: () => void
  readonly onDeleted: () => void
}

export function KeyPanel({ database, name, numbers, mayWrite, onBack, onDeleted }: KeyPanelProps): JSX.Element {
  const [loaded, setLoaded] = useState<Loaded | null>(null)
  const [message, setMessage] = useState('')
  const [draft, setDraft] = useState<string | null>(null)
  const latest = useRef(name)
  latest.current = name

  const load = useCallback(
    async (wanted: string): Promise<void> => {
      let result: Loaded | null = null
      let failure = ''
      try {
        const facts = await getJson<KeyExplanation>(keyPath('/explain', database, wanted))
        // Set the result before reading the value, so that the key's description is shown even if
        // that read fails.
        result = { name: wanted, facts, heardMs: Date.now(), value: null }
        if (facts.value !== null)
          result = {
            ...result,
            value: await readStart(await request(keyPath('/v1', database, wanted)), facts.value.type),
          }
        if (facts.value?.type === 'stream') result = { ...result, groups: await readGroups(database, wanted) }
      } catch (error) {
        failure = (error as ApiError).message
      }
      if (latest.current !== wanted) return
      setLoaded(result)
      setMessage(failure)
    },
    [database],
  )

  useEffect(() => {
    setMessage('')
    setDraft(null)
    if (name !== null) void load(name)
  }, [name, load])

  if (name === null) {
    return (
      <section class="panel" aria-label="Key">
        <p class="pad dim">Select a key to see its value.</p>
      </section>
    )
  }
  const shown = loaded?.name === name ? loaded : null
  /**
   * Sends a request that modifies or deletes the key, and shows the error if the server refuses it.
   */
  const change = async (options: RequestInit, query: string, done: () => void): Promise<void> => {
    try {
      await request(keyPath('/v1', database, name) + query, {
        ...options,
        headers: { 'if-match': shown?.value?.tag ?? '*', ...options.headers },
      })
      setMessage('')
      done()
    } catch (error) {
      const { status, message: reason } = error as ApiError
      setMessage(
        status === 412
          ? 'Not changed: someone else has changed this key since you opened it.'
          : `Not changed: ${reason}`,
      )
    }
  }
  const reload = (): void => {
    setDraft(null)
    void load(name)
  }
  return (
    <section class="panel" aria-label="Key">
      <div class="head">
        <button type="button" class="btn back" aria-label="Back to the list" onClick={onBack}>
          ←
        </button>
        <h2 class="keyname">{name}</h2>
        {shown?.facts.value != null && (
          <Actions
            mayWrite={mayWrite}
            shown={shown}
            draft={draft}
            setDraft={setDraft}
            change={change}
            reload={reload}
            onDeleted={onDeleted}
          />
        )}
      </div>
      {message !== '' && (
        <p class="pad bad" role="alert">
          {message}{' '}
          <button type="button" class="link" onClick={reload}>
            Reload the key
          </button>
        </p>
      )}
      {shown?.facts.absence != null && (
        <p class="absent">
          <Icon name={absenceIcon(shown.facts.absence)} /> <b>This key does not exist.</b> {shown.facts.absence.text}
        </p>
      )}
      {shown !== null && <Facts facts={shown.facts} heardMs={shown.heardMs} numbers={numbers} />}
      {shown?.groups !== undefined && <StreamGroups groups={shown.groups} />}
      {shown?.value != null && (
        <div class="value">
          {draft === null ? (
            <ValueView value={shown.value} database={database} name={name} />
          ) : (
            <textarea
              class="field"
              aria-label="Value"
              spellcheck={false}
              value={draft}
              onInput={(event) => setDraft(event.currentTarget.value)}
            />
          )}
        </div>
      )}
    </section>
  )
}

interface ActionsProps {
  readonly mayWrite: boolean
  readonly shown: Loaded
  readonly draft: string | null
  readonly setDraft: (draft: string | null) => void
  readonly change: (options: RequestInit, query: string, done: () => void) => Promise<void>
  readonly reload: () => void
  readonly onDeleted: () => void
}

function Actions({ mayWrite, shown, draft, setDraft, change, reload, onDeleted }: ActionsProps): JSX.Element {
  const deletion = useRef<HTMLDialogElement>(null)
  const expiry = useRef<HTMLDialogElement>(null)
  const { name, facts, heardMs, value } = shown
  const tags = facts.value?.tags ?? []
  if (!mayWrite) return <span class="dim">Read-only: you have no write permission.</span>
  if (draft !== null) {
    const isJson = value?.kind === 'json'
    const isValid = !isJson || isJsonText(draft)
    const left = facts.value?.expiresInMs
    const save = (): void => {
      const headers = {
        'content-type': isJson ? 'application/json' : 'text/plain',
        ...(tags.length > 0 && { 'cache-tag': tags.join() }),
      }
      void change(
        { method: 'PUT', body: draft, headers },
        left == null ? '' : `&ttl=${Math.max(1, Math.round(heardMs + left - Date.now()))}ms`,
        reload,
      )
    }
    return (
      <div class="actions">
        {!isValid && <span class="bad">This is not valid JSON yet.</span>}
        <button type="button" class="btn" onClick={() => setDraft(null)}>
          Cancel
        </button>
        <button type="button" class="btn main" disabled={!isValid} onClick={save}>
          Save
        </button>
      </div>
    )
  }
  // A string with a carriage return is not editable, because a text area would replace that
  // character.
  const isEditable =
    value?.isComplete === true &&
    value.text !== null &&
    (facts.value?.type === 'json' || (facts.value?.type === 'string' && !value.text.includes('\r')))
  return (
    <div class="actions">
      {isEditable && tags.every((tag) => PLAIN_TAG.test(tag)) && (
        <button
          type="button"
          class="btn"
          onClick={() => setDraft(value?.kind === 'json' ? indented(value.text ?? '') : (value?.text ?? ''))}
        >
          Edit
        </button>
      )}
      <button type="button" class="btn" onClick={() => expiry.current?.showModal()}>
        Set TTL
      </button>
      <button type="button" class="btn danger" onClick={() => deletion.current?.showModal()}>
        Delete
      </button>
      <dialog ref={deletion} aria-label="Delete this key?">
        <form method="dialog">
          <h2>Delete this key?</h2>
          <p class="mono">{name}</p>
          <p>This cannot be undone.</p>
          <div class="actions">
            <button type="submit" class="btn">
              Cancel
            </button>
            <button
              type="submit"
              class="btn danger main"
              onClick={() => void change({ method: 'DELETE' }, '', onDeleted)}
            >
              Delete
            </button>
          </div>
        </form>
      </dialog>
      <dialog ref={expiry} aria-label="Set TTL">
        <form
          method="dialog"
          onSubmit={(event) => {
            const ttl = String(new FormData(event.currentTarget).get('ttl')).trim()
            void change({ method: 'PATCH' }, `&ttl=${encodeURIComponent(ttl === '' ? 'none' : ttl)}`, reload)
          }}
        >
          <h2>Set TTL</h2>
          <label>
            Expires after
            <input class="field" name="ttl" defaultValue="30m" autocomplete="off" />
          </label>
          <p class="dim">For example 90s, 30m, 2h or 1d. Empty: never.</p>
          <div class="actions">
            <button type="button" class="btn" onClick={() => expiry.current?.close()}>
              Cancel
            </button>
            <button type="submit" class="btn main">
              Set TTL
            </button>
          </div>
        </form>
      </dialog>
    </div>
  )
}

/**
 * Returns the icon for a missing key. The icon is a warning if the cache removed the key on its
 * own, without a request from a client.
 */
export function absenceIcon({ reason }: Absence): IconName {
  return reason === 'evicted' || reason === 'lost' || reason === 'conflict' ? 'warn' : 'gone'
}

interface FactsProps {
  readonly facts: KeyExplanation
  readonly heardMs: number
  readonly numbers: MemberNumbers
}

export function Facts({ facts, heardMs, numbers }: FactsProps): JSX.Element {
  const { slot, primary, replicas, value } = facts
  const nowMs = Date.now()
  return (
    <dl class="facts">
      {value !== null && (
        <>
          <div>
            <dt>Expires</dt>
            <dd>
              {value.expiresInMs === null ? 'never' : `in ${span(heardMs + value.expiresInMs - nowMs)}`}
              <small>
                {value.expiresInMs === null ? 'it has no TTL' : `at ${clock(heardMs + value.expiresInMs)} UTC`}
              </small>
            </dd>
          </div>
          <div>
            <dt>Value</dt>
            <dd>
              {TYPE_NAMES[value.type]}, {bytes(value.bytes)}
              <small>{bytes(value.memoryBytes)} in memory</small>
            </dd>
          </div>
          <div>
            <dt>Written</dt>
            <dd>
              {span(nowMs - value.writtenMs)} ago
              <small>
                at {clock(value.writtenMs)} UTC by {value.writer}
              </small>
            </dd>
          </div>
          <div>
            <dt>Last access</dt>
            <dd>
              {span(value.idleMs + nowMs - heardMs)} ago
              <small>read or write</small>
            </dd>
          </div>
          <div>
            <dt>Version</dt>
            <dd class="mono">{value.version}</dd>
          </div>
          {value.tags.length > 0 && (
            <div>
              <dt>Tags</dt>
              <dd class="mono">{value.tags.join(', ')}</dd>
            </div>
          )}
        </>
      )}
      <div>
        <dt>Primary</dt>
        <dd>
          {primary === null ? <span class="bad">none</span> : <MemberName name={primary} numbers={numbers} />}
          <small>slot {whole(slot)}</small>
        </dd>
      </div>
      <div>
        <dt>{replicas.length > 1 ? 'Replicas' : 'Replica'}</dt>
        <dd>
          {replicas.length === 0 && <span class="dim">none</span>}
          {replicas.map(({ name, inSync }) => (
            <span key={name} class="replica">
              <MemberName name={name} numbers={numbers} />
              {!inSync && (
                <span class="warn">
                  <Icon name="warn" /> copying
                </span>
              )}
            </span>
          ))}
        </dd>
      </div>
    </dl>
  )
}

function isJsonText(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
