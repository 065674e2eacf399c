/** The description of a key: its expiry, size and version, and the members that hold it. */
import type { JSX } from 'preact'
import { bytes, clock, span, whole } from '../../../src/lib/format.ts'
import type { Absence, KeyExplanation } from '../../../src/requests/key-facts.ts'
import { Icon, type IconName, MemberName, type MemberNumbers } from './parts.tsx'
import { TYPE_NAMES } from './value.tsx'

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
                {value.expiresInMs === null ? 'it has no TTL' : `at ${timeOf(heardMs + value.expiresInMs, nowMs)}`}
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
                at {timeOf(value.writtenMs, nowMs)} by {value.writer}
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

/** Formats a time, with its date unless that is today. */
function timeOf(ms: number, nowMs: number): string {
  const [date, today] = [ms, nowMs].map((each) => new Date(each).toISOString().split('T')[0])
  return `${date === today ? '' : `${date} `}${clock(ms)} UTC`
}
