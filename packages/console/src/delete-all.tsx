/**
 * The dialog that deletes all keys with a prefix. It first shows how many keys match, and then
 * deletes them in batches.
 */
import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { whole } from '../../../src/lib/format.ts'
import type { KeyList } from '../../../src/requests/key-facts.ts'
import { type ApiError, getJson, request } from './api.ts'

const PART = '1000'
/** If more keys than this would be deleted, the user must type the prefix to confirm. */
const MANY = 1000
const EXAMPLES = 5

interface DeleteAllProps {
  readonly database: number
  readonly prefix: string
  /**
   * The result of the search for the prefix: the first matching keys, and the number of matches.
   */
  readonly found: KeyList
  readonly onDeleted: () => void
}

export function DeleteAll({ database, prefix, found, onDeleted }: DeleteAllProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const [typed, setTyped] = useState('')
  /** The number of keys deleted so far, or `null` while no deletion is running. */
  const [deleted, setDeleted] = useState<number | null>(null)
  const [error, setError] = useState('')
  const { keys, count, isComplete } = found
  const total = `${isComplete ? '' : 'more than '}${whole(count)} ${count === 1 ? 'key' : 'keys'}`
  const needsTyping = count > MANY

  const run = async (): Promise<void> => {
    setDeleted(0)
    setError('')
    try {
      let cursor: string | null = null
      let sum = 0
      do {
        const parameters = new URLSearchParams({ prefix, limit: PART, ...(cursor === null ? {} : { cursor }) })
        const part: KeyList = await getJson<KeyList>(`/console/keys?database=${database}&${parameters}`)
        const body = JSON.stringify(part.keys.map(({ key }) => key))
        const answer = await request(`/delete?database=${database}`, {
          method: 'POST',
          body,
          headers: { 'content-type': 'application/json' },
        })
        sum += ((await answer.json()) as { deleted: number }).deleted
        setDeleted(sum)
        cursor = part.cursor
      } while (cursor !== null)
      dialog.current?.close()
      onDeleted()
    } catch (failure) {
      setError(`${(failure as ApiError).message} Retry to delete the remaining keys.`)
    }
    setDeleted(null)
  }
  const open = (): void => {
    setTyped('')
    setError('')
    dialog.current?.showModal()
  }
  return (
    <>
      <button type="button" class="btn danger" onClick={open}>
        Delete all…
      </button>
      <dialog ref={dialog} aria-label="Delete all of these keys?">
        <h2>Delete {total}?</h2>
        <p>
          All keys in database {database} that start with <code>{prefix}</code>, on all members. This cannot be undone.
        </p>
        <ul class="mono examples">
          {keys.slice(0, EXAMPLES).map(({ key }) => (
            <li key={key}>{key}</li>
          ))}
          {count > EXAMPLES && <li class="dim">and more</li>}
        </ul>
        {needsTyping && (
          <label>
            Type <b class="mono">{prefix}</b> to confirm
            <input
              class="field mono"
              autocomplete="off"
              value={typed}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
          </label>
        )}
        <p role="status" class={error === '' ? '' : 'bad'}>
          {error === '' ? deleted !== null && `${whole(deleted)} deleted so far.` : error}
        </p>
        <div class="actions">
          <button type="button" class="btn" disabled={deleted !== null} onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button
            type="button"
            class="btn danger main"
            disabled={deleted !== null || (needsTyping && typed !== prefix)}
            onClick={() => void run()}
          >
            Delete {total}
          </button>
        </div>
      </dialog>
    </>
  )
}
