/**
 * The dialog that deletes all keys with a prefix. It first shows how many keys match, and then
 * deletes them in batches.
 */
import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { whole } from '../../../src/lib/format.ts'
import { countOf } from '../../../src/lib/words.ts'
import type { KeyList } from '../../../src/requests/key-facts.ts'
import { type ApiError, getJson, jsonOf, request } from './api.ts'
import { shownName } from './shown-name.ts'

const PART = 1000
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

  const list = (cursor: string | null): Promise<KeyList> => {
    const parameters = new URLSearchParams({ prefix, limit: String(PART), ...(cursor === null ? {} : { cursor }) })
    return getJson<KeyList>(`/console/keys?database=${database}&${parameters}`)
  }
  const run = async (): Promise<void> => {
    setDeleted(0)
    setError('')
    try {
      let cursor: string | null = null
      let sum = 0
      do {
        const part: KeyList = await list(cursor)
        const body = JSON.stringify(part.keys.map(({ key }) => key))
        const answer = await request(`/delete?database=${database}`, {
          method: 'POST',
          body,
          headers: { 'content-type': 'application/json' },
        })
        sum += (await jsonOf<{ deleted: number }>(answer)).deleted
        setDeleted(sum)
        cursor = part.cursor
      } while (cursor !== null)
      // A list counts the keys that are not UTF-8, but cannot name them.
      const rest = await list(null)
      const left = rest.keys.length < PART ? rest.count - rest.keys.length : 0
      if (left === 0) dialog.current?.close()
      else setError(`Deleted ${whole(sum)}, and left ${countOf(left, 'key')} whose name is not UTF-8. Use redis-cli.`)
      onDeleted()
    } catch (failure) {
      setError(`${(failure as ApiError).message} Some keys may be deleted. Retry to delete the others.`)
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
          All keys in database {database} that start with <code>{shownName(prefix)}</code>, on all members. This cannot
          be undone.
        </p>
        <ul class="mono examples">
          {keys.slice(0, EXAMPLES).map(({ key }) => (
            <li key={key}>{shownName(key)}</li>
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
