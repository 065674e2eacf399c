/** The dialog that creates a key with a string or JSON. It never replaces an existing key. */
import type { JSX } from 'preact'
import type { KeyExplanation } from '../../../src/requests/key-facts.ts'
import { type ApiError, getJson, keyPath, request } from './api.ts'
import { ChangeDialog } from './change-dialog.tsx'

const EXISTS = 'This key already exists.'

interface NewKeyProps {
  readonly database: number
  readonly onCreated: (key: string) => void
  readonly onClose: () => void
}

export function NewKey({ database, onCreated, onClose }: NewKeyProps): JSX.Element {
  const create = async (form: FormData): Promise<string | null> => {
    const [key = '', type = '', body = '', ttl = ''] = ['key', 'type', 'value', 'ttl'].map((name) =>
      String(form.get(name)),
    )
    // The member takes an existing key with the same value for a repeated request, so look first.
    const facts = await getJson<KeyExplanation>(keyPath('explain', database, key)).catch(() => null)
    if (facts?.value != null) return EXISTS
    try {
      const query = ttl.trim() === '' ? '' : `&ttl=${encodeURIComponent(ttl.trim())}`
      const headers = { 'content-type': type, 'if-none-match': '*' }
      await request(keyPath('value', database, key) + query, { method: 'PUT', body, headers })
      onCreated(key)
      return null
    } catch (failure) {
      const { status, message, isOutcomeUnknown } = failure as ApiError
      if (isOutcomeUnknown) return `The outcome is unknown: search for the key. ${message}`
      return status === 412 ? EXISTS : message
    }
  }
  return (
    <ChangeDialog
      title={`New key in database ${database}`}
      action="Create"
      progress="Saving."
      run={create}
      onClose={onClose}
    >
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
    </ChangeDialog>
  )
}
