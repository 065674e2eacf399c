/**
 * The panel for the selected key: shows which members hold the key and what its value is, and lets
 * the user edit or delete it.
 */
import type { JSX } from 'preact'
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { KeyExplanation } from '../../../src/requests/key-facts.ts'
import { type ApiError, getJson, keyPath, request } from './api.ts'
import { ChangeDialog } from './change-dialog.tsx'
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
  readonly isSaving?: boolean
}

interface KeyPanelProps {
  readonly database: number
  readonly name: string | null
  /** The panel loads the key again whenever this number changes. */
  readonly openings: number
  readonly numbers: MemberNumbers
  readonly mayWrite: boolean
  readonly onBack: () => void
  readonly onLoaded: (name: string, value: KeyExplanation['value']) => void
  readonly onDeleted: () => void
}

export function KeyPanel({
  database,
  name,
  openings,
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
  const loads = useRef(0)
  const shown = loaded?.name === name ? loaded : null
  const isEditing = draft !== null
  useDraftGuard(isEditing && draft.text !== draft.base.text)
  useLayoutEffect(() => editor.current?.focus(), [isEditing])

  const load = useCallback(
    async (wanted: string): Promise<void> => {
      const number = latest.current === wanted ? ++loads.current : null
      let result: Loaded | null = null
      let failure = ''
      try {
        const facts = await getJson<KeyExplanation>(keyPath('explain', database, wanted))
        onLoaded(wanted, facts.value)
        // Set the result before reading the value, so that the key's description is shown even if
        // that read fails.
        result = { name: wanted, facts, heardMs: Date.now(), value: null }
        if (facts.value !== null)
          result = {
            ...result,
            value: await readStart(await request(keyPath('value', database, wanted)), facts.value.type),
          }
        if (facts.value?.type === 'stream') result = { ...result, groups: await readGroups(database, wanted) }
      } catch (error) {
        failure = (error as ApiError).message
      }
      // Responses can arrive out of order.
      if (latest.current !== wanted || number !== loads.current) return
      setLoaded(result)
      setMessage(failure)
    },
    [database, onLoaded],
  )

  useLayoutEffect(() => {
    setMessage('')
    setDraft(null)
  }, [name])

  useLayoutEffect(() => {
    if (name !== null) void load(name)
  }, [name, openings, load])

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
  const path = keyPath('value', database, name)
  const fail = (error: ApiError): void =>
    setMessage((latest.current === name ? '' : `${shownName(name)}: `) + failureOf(error))
  const typed = (text: string): void => setDraft((last) => last && { ...last, text })
  /** Closes the editor afterwards, unless the user has typed more text in the meantime. */
  const save = async ({ text, base }: Draft): Promise<void> => {
    // The user may be editing another key when the response arrives.
    const update = (next: (last: Draft) => Draft | null): void =>
      setDraft((last) => (last?.base === base ? next(last) : last))
    const type = base.kind === 'json' ? 'application/json' : 'text/plain'
    const headers = { 'content-type': type, 'if-match': base.tag }
    update((last) => ({ ...last, isSaving: true }))
    try {
      const response = await request(`${path}&keep=ttl,tags`, { method: 'PUT', body: text, headers })
      const saved = { ...base, text, tag: response.headers.get('etag') ?? base.tag }
      update((last) => (last.text === text ? null : { text: last.text, base: saved }))
      // The value from before the edit must not reappear while the new one loads.
      setLoaded((last) => (last?.name === name ? null : last))
      void load(name)
    } catch (error) {
      update((last) => ({ ...last, isSaving: false }))
      fail(error as ApiError)
    }
  }
  const setTtl = async (ttl: string): Promise<string | null> => {
    try {
      await request(`${path}&ttl=${encodeURIComponent(ttl === '' ? 'none' : ttl)}`, { method: 'PATCH' })
      await load(name)
    } catch (error) {
      // The user can correct an invalid TTL in the dialog.
      if ((error as ApiError).status === 400) return (error as ApiError).message
      fail(error as ApiError)
    }
    return null
  }
  const remove = async (): Promise<null> => {
    await request(path, { method: 'DELETE' }).then(() => (latest.current === name ? onDeleted() : load(name)), fail)
    return null
  }
  return (
    <section class="panel" aria-label="Key">
      <div class="head" onClickCapture={ignoreSecondClick}>
        <button type="button" class="btn back" aria-label="Back to the list" onClick={onBack}>
          ←
        </button>
        <h2 class="keyname">{shownName(name)}</h2>
        {draft !== null ? (
          <DraftActions draft={draft} onSave={() => void save(draft)} onCancel={() => setDraft(null)} />
        ) : (
          shown?.facts.value != null && (
            <Actions mayWrite={mayWrite} shown={shown} onEdit={setDraft} setTtl={setTtl} remove={remove} />
          )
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
            onInput={(event) => typed(event.currentTarget.value)}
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

interface DraftActionsProps {
  readonly draft: Draft
  readonly onSave: () => void
  readonly onCancel: () => void
}

function DraftActions({ draft: { text, base, isSaving }, onSave, onCancel }: DraftActionsProps): JSX.Element {
  const isValid = base.kind !== 'json' || isJsonText(text)
  return (
    <div class="actions">
      {!isValid && <span class="bad">This is not valid JSON yet.</span>}
      <button type="button" class="btn" disabled={isSaving} onClick={onCancel}>
        Cancel
      </button>
      <button type="button" class="btn main" disabled={isSaving || !isValid} onClick={onSave}>
        {isSaving ? 'Saving…' : 'Save'}
      </button>
    </div>
  )
}

interface ActionsProps {
  readonly mayWrite: boolean
  readonly shown: Loaded
  readonly onEdit: (draft: Draft) => void
  readonly setTtl: (ttl: string) => Promise<string | null>
  readonly remove: () => Promise<null>
}

/** Delete and Set TTL apply to any version, so they work on a key that keeps changing. */
function Actions({ mayWrite, shown: { name, facts, value }, onEdit, setTtl, remove }: ActionsProps): JSX.Element {
  const [dialog, setDialog] = useState<'ttl' | 'delete' | null>(null)
  if (!mayWrite) return <span class="dim">Read-only: you have no write permission.</span>
  const base = facts.value?.type === 'json' || facts.value?.type === 'string' ? value : null
  const obstacle = base === null ? null : whyNotEditable(base)
  const close = (): void => setDialog(null)
  return (
    <div class="actions">
      {obstacle !== null && <span class="dim">Not editable: {obstacle}.</span>}
      {base !== null && obstacle === null && (
        <button type="button" class="btn" onClick={() => onEdit({ text: base.text ?? '', base })}>
          Edit
        </button>
      )}
      <button type="button" class="btn" onClick={() => setDialog('ttl')}>
        Set TTL
      </button>
      <button type="button" class="btn danger" onClick={() => setDialog('delete')}>
        Delete
      </button>
      {dialog === 'delete' && (
        <ChangeDialog
          title="Delete this key?"
          action="Delete"
          isDangerous
          progress="Deleting."
          run={remove}
          onClose={close}
        >
          <p class="mono">{shownName(name)}</p>
          <p>This cannot be undone.</p>
        </ChangeDialog>
      )}
      {dialog === 'ttl' && (
        <ChangeDialog
          title="Set TTL"
          action="Set TTL"
          progress="Saving."
          run={(form) => setTtl(String(form.get('ttl')).trim())}
          onClose={close}
        >
          <label>
            Expires after
            <input class="field" name="ttl" defaultValue="30m" autocomplete="off" />
          </label>
          <p class="dim">For example 90s, 30m, 2h or 1d. Empty: never.</p>
        </ChangeDialog>
      )}
    </div>
  )
}

/** Returns why a string or JSON cannot be edited, or `null` if it can. */
function whyNotEditable({ isComplete, text, tag }: ShownValue): string | null {
  if (tag === '') return 'a proxy has removed its ETag'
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
