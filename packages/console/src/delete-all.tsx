/**
 * The dialog that deletes all keys with a prefix. It lists the keys when it opens, and deletes only
 * those that it has counted. If they are too many to list, it says "more than", and deletes all
 * keys that match at that time.
 */
import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { whole } from '../../../src/lib/format.ts'
import { countOf } from '../../../src/lib/words.ts'
import type { KeyList } from '../../../src/requests/key-facts.ts'
import { type ApiError, getJson, jsonOf, request } from './api.ts'
import { ChangeDialog } from './change-dialog.tsx'
import { shownName } from './shown-name.ts'

/** The number of keys in one request. */
const BATCH = 1000
const MAX_LISTED = 10_000
/** If more keys than this would be deleted, the user must type the prefix to confirm. */
const MANY = 1000
const EXAMPLES = 5

interface Listed {
  readonly names: readonly string[]
  /** Where the keys after `names` begin. `null` if there are none. */
  readonly cursor: string | null
}

interface DeleteAllProps {
  readonly database: number
  readonly prefix: string
  /** Called with the number of deleted keys. */
  readonly onDeleted: (count: number) => void
  readonly onClose: () => void
}

export function DeleteAll({ database, prefix, onDeleted, onClose }: DeleteAllProps): JSX.Element {
  const [listed, setListed] = useState<Listed | null>(null)
  const [listError, setListError] = useState('')
  const [typed, setTyped] = useState('')
  const [deleted, setDeleted] = useState(0)
  useEffect(() => {
    list(database, prefix, null).then(setListed, ({ message }: ApiError) => setListError(message))
  }, [database, prefix])
  const names = listed?.names ?? []
  const total =
    listed === null ? 'keys' : `${listed.cursor === null ? '' : 'more than '}${countOf(names.length, 'key')}`
  const needsTyping = names.length > MANY || listed?.cursor != null

  const run = async (): Promise<string | null> => {
    let sum = deleted
    try {
      for (
        let part = listed;
        part !== null;
        part = part.cursor === null ? null : await list(database, prefix, part.cursor)
      ) {
        for (let at = 0; at < part.names.length; at += BATCH) {
          sum += await deleteKeys(database, part.names.slice(at, at + BATCH))
          setDeleted(sum)
        }
      }
      // A page counts the keys that are not UTF-8, but cannot name them.
      const rest = await page(database, prefix, null)
      const left = rest.keys.length < BATCH ? rest.count - rest.keys.length : 0
      onDeleted(sum)
      return left === 0
        ? null
        : `Deleted ${whole(sum)}, and left ${countOf(left, 'key')} whose name is not UTF-8. Use redis-cli.`
    } catch (failure) {
      return `${(failure as ApiError).message} Some keys may be deleted. Retry to delete the others.`
    }
  }
  return (
    <ChangeDialog
      title={`Delete ${total}?`}
      action={`Delete ${total}`}
      isDangerous
      isReady={listed !== null && (!needsTyping || typed === prefix)}
      progress={`${whole(deleted)} deleted so far.`}
      run={run}
      onClose={onClose}
    >
      <p>
        The keys in database {database} that start with <code>{shownName(prefix)}</code>, on all members.{' '}
        {listed !== null &&
          (listed.cursor === null ? 'Keys that are added from now on stay.' : 'New keys may be deleted too.')}{' '}
        This cannot be undone.
      </p>
      {listed === null && <p class={listError === '' ? 'dim' : 'bad'}>{listError || 'Counting.'}</p>}
      <ul class="mono examples">
        {names.slice(0, EXAMPLES).map((name) => (
          <li key={name}>{shownName(name)}</li>
        ))}
        {names.length > EXAMPLES && <li class="dim">and more</li>}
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
    </ChangeDialog>
  )
}

function page(database: number, prefix: string, cursor: string | null): Promise<KeyList> {
  const parameters = new URLSearchParams({ prefix, limit: String(BATCH), ...(cursor === null ? {} : { cursor }) })
  return getJson<KeyList>(`/console/keys?database=${database}&${parameters}`)
}

/** Lists about `MAX_LISTED` keys at most, from the cursor `start` on. */
async function list(database: number, prefix: string, start: string | null): Promise<Listed> {
  const names: string[] = []
  let cursor = start
  do {
    const part = await page(database, prefix, cursor)
    names.push(...part.keys.map(({ key }) => key))
    cursor = part.cursor
  } while (cursor !== null && names.length < MAX_LISTED)
  return { names, cursor }
}

/** Returns how many of the keys existed. */
async function deleteKeys(database: number, names: readonly string[]): Promise<number> {
  const options = { method: 'POST', body: JSON.stringify(names), headers: { 'content-type': 'application/json' } }
  return (await jsonOf<{ deleted: number }>(await request(`/delete?database=${database}`, options))).deleted
}
