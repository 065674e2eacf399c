/** The dialog that creates a key with a string or JSON. It never replaces an existing key. */
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { type ApiError, keyPath, request } from './api.ts'

interface NewKeyProps {
  readonly database: number
  readonly onCreated: (key: string) => void
}

export function NewKey({ database, onCreated }: NewKeyProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const [error, setError] = useState('')
  const [isOpen, setIsOpen] = useState(false)

  const create = async (form: FormData): Promise<void> => {
    const [key = '', type = '', body = '', ttl = ''] = ['key', 'type', 'value', 'ttl'].map((name) =>
      String(form.get(name)),
    )
    try {
      const query = ttl.trim() === '' ? '' : `&ttl=${encodeURIComponent(ttl.trim())}`
      const headers = { 'content-type': type, 'if-none-match': '*' }
      await request(keyPath('/v1', database, key) + query, { method: 'PUT', body, headers })
      dialog.current?.close()
      onCreated(key)
    } catch (failure) {
      const { status, message, isOutcomeUnknown } = failure as ApiError
      if (isOutcomeUnknown) setError(`The outcome is unknown: search for the key. ${message}`)
      else setError(status === 412 ? 'This key already exists.' : message)
    }
  }
  const open = (): void => {
    setError('')
    setIsOpen(true)
  }
  useEffect(() => dialog.current?.showModal(), [isOpen])
  return (
    <>
      <button type="button" class="btn new" onClick={open}>
        New key…
      </button>
      {isOpen && (
        <dialog ref={dialog} aria-label="New key" onClose={() => setIsOpen(false)}>
          <form
            onSubmit={(event) => {
              event.preventDefault()
              void create(new FormData(event.currentTarget))
            }}
          >
            <h2>New key in database {database}</h2>
            <label>
              Key
              <input class="field mono" name="key" required autocomplete="off" autocapitalize="off" />
            </label>
            <label>
              Type
              <select class="field" name="type">
                <option value="text/plain">string</option>
                <option value="application/json">JSON</option>
              </select>
            </label>
            <label>
              Value
              <textarea class="field" name="value" spellcheck={false} />
            </label>
            <label>
              Expires after, such as 90s or 2h. Empty: never
              <input class="field" name="ttl" autocomplete="off" />
            </label>
            <p role="status" class="bad">
              {error}
            </p>
            <div class="actions">
              <button type="button" class="btn" onClick={() => dialog.current?.close()}>
                Cancel
              </button>
              <button type="submit" class="btn main">
                Create
              </button>
            </div>
          </form>
        </dialog>
      )}
    </>
  )
}
