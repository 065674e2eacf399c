/**
 * The panel for the selected key: shows which members hold the key and what its value is, and lets
 * the user edit or delete it.
 */
import type { JSX } from 'preact'
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { KeyExplanation } from '../../../src/requests/key-facts.ts'
import { type ApiError, getJson, keyPath, request } from './api.ts'
import { mayDiscardDraft, useDraftGuard } from './draft-guard.ts'
import { absenceIcon, Facts } from './key-facts.tsx'
import { Icon, type MemberNumbers } from './parts.tsx'
import { shownName } from './shown-name.ts'
import { readGroups, type StreamGroup, StreamGroups } from './stream-groups.tsx'
import { readStart, type ShownValue, ValueView } from './value.tsx'

/** The panel loads a key again this long after its expiry. */
const AFTER_EXPIRY_MS = 250
/** A timer with a longer delay fires at once. */
const MAX_DELAY_MS = 2 ** 31 - 1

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

interface Draft {
  readonly text: string
  /** The value at the start of the edit. Save replaces only this version. */
  readonly base: ShownValue
}

interface KeyPanelProps {
  readonly database: number
  readonly name: string | null
  readonly numbers: MemberNumbers
  readonly mayWrite: boolean
  readonly onBack: () => void
  readonly onLoaded: (name: string, value: KeyExplanation['value']) => void
  readonly onDeleted: () => void
}

export function KeyPanel({
  database,
  name,
  numbers,
  mayWrite,
  onBack,
  onLoaded,
  onDeleted,
}: KeyPanelProps): JSX.Element {
  const [loaded, setLoaded] = useState<Loaded | null>(null)
  const [message, setMessage] = useState('')
  const [draft, setDraft] = useState<Draft | null>(null)
  const editor = useRef<HTMLTextAreaElement>(null)
  const latest = useRef(name)
  latest.current = name
  const shown = loaded?.name === name ? loaded : null
  const isEditing = draft !== null
  useDraftGuard(isEditing && draft.text !== draft.base.text)
  useLayoutEffect(() => editor.current?.focus(), [isEditing])

  const load = useCallback(
    async (wanted: string): Promise<void> => {
      let result: Loaded | null = null
      let failure = ''
      try {
        const facts = await getJson<KeyExplanation>(keyPath('/explain', database, wanted))
        onLoaded(wanted, facts.value)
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
    [database, onLoaded],
  )

  useLayoutEffect(() => {
    setMessage('')
    setDraft(null)
    if (name !== null) void load(name)
  }, [name, load])

  useEffect(() => {
    const leftMs = shown?.facts.value?.expiresInMs
    if (shown === null || leftMs == null || isEditing) return
    const delayMs = Math.min(shown.heardMs + leftMs + AFTER_EXPIRY_MS - Date.now(), MAX_DELAY_MS)
    const timer = setTimeout(() => void load(shown.name), Math.max(0, delayMs))
    return () => clearTimeout(timer)
  }, [shown, isEditing, load])

  if (name === null) {
    return (
      <section class="panel" aria-label="Key">
        <p class="pad dim">Select a key to see its value.</p>
      </section>
    )
  }
  const reload = (): void => {
    // The value from before the edit must not reappear while the new one loads.
    if (isEditing) setLoaded(null)
    setDraft(null)
    void load(name)
  }
  /** Sends a request that modifies or deletes the key, and shows what became of it. */
  const change = async (options: RequestInit, query: string): Promise<void> => {
    const path = (): string => keyPath('/v1', database, name)
    try {
      await request(path() + query, options).catch(async (error: ApiError) => {
        if (error.status !== 412) throw error
        // A browser repeats a request whose connection broke, so a Save can conflict with itself.
        const current = await request(path())
          .then((response) => readStart(response, 'string'))
          .catch(() => null)
        if (!current?.isComplete || current.text !== options.body) throw error
      })
      // If the user has opened another key in the meantime, `load` only updates the list.
      if (latest.current !== name) void load(name)
      else if (options.method === 'DELETE') onDeleted()
      else reload()
    } catch (error) {
      setMessage((latest.current === name ? '' : `${shownName(name)}: `) + failureOf(error as ApiError))
    }
  }
  return (
    <section class="panel" aria-label="Key">
      <div class="head" onClickCapture={ignoreSecondClick}>
        <button type="button" class="btn back" aria-label="Back to the list" onClick={onBack}>
          ←
        </button>
        <h2 class="keyname">{shownName(name)}</h2>
        {draft !== null ? (
          <DraftActions draft={draft} change={change} onCancel={() => setDraft(null)} />
        ) : (
          shown?.facts.value != null && <Actions mayWrite={mayWrite} shown={shown} onEdit={setDraft} change={change} />
        )}
      </div>
      {message !== '' && (
        <p class="pad bad" role="alert">
          {message}{' '}
          <button type="button" class="link" onClick={() => mayDiscardDraft() && reload()}>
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
      {draft !== null && (
        <div class="value">
          <textarea
            ref={editor}
            class="field"
            aria-label="Value"
            spellcheck={false}
            value={draft.text}
            onInput={(event) => setDraft({ ...draft, text: event.currentTarget.value })}
          />
        </div>
      )}
      {draft === null && shown?.value != null && (
        <div class="value">
          <ValueView value={shown.value} database={database} name={name} />
        </div>
      )}
    </section>
  )
}

function failureOf({ status, message, isOutcomeUnknown }: ApiError): string {
  if (isOutcomeUnknown) return `The outcome is unknown. ${message}`
  if (status === 412) return 'Not changed: someone else has changed this key since you opened it, or it has expired.'
  return `Not changed: ${message}`
}

type Change = (options: RequestInit, query: string) => Promise<void>

interface DraftActionsProps {
  readonly draft: Draft
  readonly change: Change
  readonly onCancel: () => void
}

function DraftActions({ draft: { text, base }, change, onCancel }: DraftActionsProps): JSX.Element {
  const isJson = base.kind === 'json'
  const isValid = !isJson || isJsonText(text)
  const headers = { 'content-type': isJson ? 'application/json' : 'text/plain', 'if-match': base.tag ?? '*' }
  const save = (): void => void change({ method: 'PUT', body: text, headers }, '&keep=ttl,tags')
  return (
    <div class="actions">
      {!isValid && <span class="bad">This is not valid JSON yet.</span>}
      <button type="button" class="btn" onClick={onCancel}>
        Cancel
      </button>
      <button type="button" class="btn main" disabled={!isValid} onClick={save}>
        Save
      </button>
    </div>
  )
}

interface ActionsProps {
  readonly mayWrite: boolean
  readonly shown: Loaded
  readonly onEdit: (draft: Draft) => void
  readonly change: Change
}

/** Delete and Set TTL apply to any version, so they work on a key that keeps changing. */
function Actions({ mayWrite, shown: { name, facts, value }, onEdit, change }: ActionsProps): JSX.Element {
  const deletion = useRef<HTMLDialogElement>(null)
  const expiry = useRef<HTMLDialogElement>(null)
  if (!mayWrite) return <span class="dim">Read-only: you have no write permission.</span>
  const base = facts.value?.type === 'json' || facts.value?.type === 'string' ? value : null
  const obstacle = base === null ? null : whyNotEditable(base)
  return (
    <div class="actions">
      {obstacle !== null && <span class="dim">Not editable: {obstacle}.</span>}
      {base !== null && obstacle === null && (
        <button type="button" class="btn" onClick={() => onEdit({ text: base.text ?? '', base })}>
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
          <p class="mono">{shownName(name)}</p>
          <p>This cannot be undone.</p>
          <div class="actions">
            <button type="submit" class="btn">
              Cancel
            </button>
            <button type="submit" class="btn danger main" onClick={() => void change({ method: 'DELETE' }, '')}>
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
            void change({ method: 'PATCH' }, `&ttl=${encodeURIComponent(ttl === '' ? 'none' : ttl)}`)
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

/** Returns why a string or JSON cannot be edited, or `null` if it can. */
function whyNotEditable({ isComplete, text }: ShownValue): string | null {
  if (!isComplete) return 'it is over 64 KiB'
  if (text === null) return 'it is not UTF-8'
  // A text area would replace this character.
  return text.includes('\r') ? 'it has a carriage return' : null
}

/** Stops the second click of a double click, which would hit the button that the first revealed. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2 || !(event.target instanceof HTMLButtonElement)) return
  event.preventDefault()
  event.stopPropagation()
}

function isJsonText(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
