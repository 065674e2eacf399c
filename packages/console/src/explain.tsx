/**
 * The Explain view: shows why a given key is missing, and the reasons for all recent misses. The
 * view never reads a value.
 */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { clock, whole } from '../../../src/lib/format.ts'
import { MISS_REASONS, type MissReason } from '../../../src/model/removal-reason.ts'
import type { KeyExplanation } from '../../../src/requests/key-facts.ts'
import { viewLink } from './address.ts'
import { getJson, keyPath } from './api.ts'
import type { History } from './history.ts'
import { absenceIcon, Facts } from './key-facts.tsx'
import { DatabaseChoice, Icon, type MemberNumbers, Panel } from './parts.tsx'
import { usePolling } from './polling.ts'
import { shownName } from './shown-name.ts'
import { shareColumn, Table } from './table.tsx'

const INTERVAL_MS = 2000

export const REASON_NAMES: Readonly<Record<MissReason, string>> = {
  evicted: 'Evicted',
  expired: 'Expired',
  deleted: 'Deleted',
  invalidated: 'Invalidated',
  flushed: 'Flushed',
  lost: 'Lost in a failover',
  conflict: 'Removed after a partition',
  unknown: 'No trace',
}

/**
 * For each reason for cache misses, the advice that is shown to the user if that reason is the most
 * frequent one.
 */
const ADVICE: Readonly<Record<MissReason, string>> = {
  evicted: 'The working set does not fit in the cache. Top shows which prefix fills it.',
  expired: 'Clients read keys that have expired.',
  deleted: 'Clients read keys that a client has deleted.',
  invalidated: 'Clients read keys that were invalidated. Smaller groups remove fewer keys.',
  flushed: 'Clients read keys in a database that was flushed.',
  lost: 'A member failed, and no complete copy of its keys remained.',
  conflict: 'The cache is refilling after a partition or a pause. A deposed primary had written these keys.',
  unknown: 'These keys were never written, or were removed long ago. Top lists the most frequent misses.',
}

interface Props {
  readonly database: number
  /** The cache key that the user wants explained. Empty if the user has not entered a key. */
  readonly name: string
  readonly numbers: MemberNumbers
}

export function ExplainView({ database, name, numbers, history }: Props & { readonly history: History }): JSX.Element {
  const [typed, setTyped] = useState({ after: name, text: name })
  const text = typed.after === name ? typed.text : name
  const submit = (event: Event): void => {
    event.preventDefault()
    setTyped({ after: text, text })
    location.assign(viewLink('explain', database, text))
  }
  return (
    <div class="why">
      <h1 class="sr">Explain</h1>
      <div class="stack">
        <form class="row" onSubmit={submit}>
          <input
            class="field mono"
            aria-label="Key"
            placeholder="Key"
            value={text}
            autocomplete="off"
            spellcheck={false}
            autocapitalize="off"
            onInput={(event) => setTyped({ after: name, text: event.currentTarget.value })}
          />
          <DatabaseChoice value={database} onChange={(next) => location.assign(viewLink('explain', next, text))} />
          <button type="submit" class="btn main">
            Explain
          </button>
        </form>
        <section class="panel" aria-label="Explanation">
          {name === '' ? (
            <div class="empty">
              <h2>Why is a key gone?</h2>
              <p class="dim">Enter a key to see which members hold it, or when and why it was removed.</p>
            </div>
          ) : (
            <Explanation key={`${database} ${name}`} database={database} name={name} numbers={numbers} />
          )}
        </section>
      </div>
      {history.knownStep > 0 && <Misses history={history} />}
    </div>
  )
}

function Explanation({ database, name, numbers }: Props): JSX.Element {
  const {
    value: facts,
    error,
    heardMs,
  } = usePolling(() => getJson<KeyExplanation>(keyPath('explain', database, name)), INTERVAL_MS)
  if (error !== null)
    return (
      <p class="empty bad" role="alert">
        No explanation: {error.message}
      </p>
    )
  if (facts === null) return <p class="empty dim">Loading.</p>
  const { absence } = facts
  return (
    <>
      <div class="verdict">
        <Icon name={absence === null ? 'ok' : absenceIcon(absence)} />
        <h2>
          <code>{shownName(name)}</code> {absence === null ? 'exists.' : 'does not exist.'}{' '}
          {absence?.reason != null && `${REASON_NAMES[absence.reason]} at ${clock(absence.ms)} UTC.`}
        </h2>
        <p>
          {absence === null ? <a href={viewLink('keys', database, name)}>Show it in Keys</a> : absence.text}{' '}
          {absence?.reason === 'evicted' && <a href="#top">See memory by prefix</a>}
        </p>
      </div>
      <Facts facts={facts} heardMs={heardMs} numbers={numbers} />
      <p class="term">
        In a terminal:{' '}
        <code>
          jackdaw explain {database === 0 ? '' : `-n ${database} `}
          {/^\w[\w:./-]*$/.test(name) ? name : 'KEY'}
        </code>
      </p>
    </>
  )
}

function Misses({ history }: { readonly history: History }): JSX.Element {
  const rows = MISS_REASONS.map((reason) => ({ reason, count: history.total(`misses.${reason}`) }))
    .filter(({ count }) => count > 0)
    .sort((a, b) => b.count - a.count)
  const total = rows.reduce((sum, { count }) => sum + count, 0)
  return (
    <Panel title="Misses by reason" note="last 15 minutes, sampled">
      <Table
        rows={rows}
        empty="No misses."
        columns={[
          { title: 'Reason', class: 'cut', cell: ({ reason }) => REASON_NAMES[reason] },
          { title: 'Misses', class: 'num', cell: ({ count }) => whole(count) },
          shareColumn('Share', rows, ({ count }) => count, total),
        ]}
      />
      {rows[0] !== undefined && (
        <p class="note">
          <b>{REASON_NAMES[rows[0].reason]}:</b> {ADVICE[rows[0].reason]}
        </p>
      )}
    </Panel>
  )
}
