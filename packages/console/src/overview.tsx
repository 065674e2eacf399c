/**
 * The Overview view: shows whether all keys are served, whether they would survive the failure of a
 * member, and the recent events.
 */
import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import { ago, bytes, clock, milliseconds, percent, tenths, whole } from '../../../src/lib/format.ts'
import { countOf, durationOf } from '../../../src/lib/words.ts'
import type { ShownEvent } from '../../../src/observability/overview/events.ts'
import {
  type Forwarding,
  type Overview,
  type ShownMember,
  type SlotGroup,
  WARNING_SHARE,
} from '../../../src/observability/overview/overview-types.ts'
import { REJOIN_GRACE_MS } from '../../../src/placement/options.ts'
import { urlOf } from './api.ts'
import { Charts } from './charts.tsx'
import type { History } from './history.ts'
import { Bar, Icon, type IconName, MEMBER_COLOURS, MemberName, MemberNumbers, Panel } from './parts.tsx'

const LEVEL_CLASSES = { ok: '', warn: 'warned', bad: 'failed' } as const
/**
 * The overview draws each member's slots as a row of small marks. One mark stands for this many
 * slots.
 */
const SLOTS_PER_MARK = 64
const FULL_SHARE = 0.95

export interface OverviewProps {
  readonly overview: Overview
  readonly history: History
  readonly isStale: boolean
  readonly byMember: boolean
  readonly setByMember: (byMember: boolean) => void
}

export function OverviewView({ overview, history, isStale, byMember, setByMember }: OverviewProps): JSX.Element {
  const { members, absent, events, slots, forwarding, advice, isSharded } = overview
  const numbers = new MemberNumbers([...members.map(({ name }) => name), ...absent])
  const isEmpty = members.every(({ keys }) => keys === 0 || keys === null)
  return (
    <>
      {!isStale && <VerdictPanel {...overview.verdict} />}
      <div class={`over ${isStale ? 'stale' : ''}`}>
        <div class="stack">
          <Members members={members} absent={absent} numbers={numbers} seenBy={overview.seenBy} />
          <Charts
            history={history}
            isSharded={isSharded}
            members={members}
            events={events}
            numbers={numbers}
            byMember={byMember}
            setByMember={setByMember}
          />
          {isSharded && <Slots groups={slots} members={members} numbers={numbers} uncopied={overview.uncopied} />}
        </div>
        <div class="stack">
          {overview.refused > 0 && <RefusedNote count={overview.refused} />}
          {isEmpty && <FirstKey respPort={overview.respPort} />}
          <CapacityPanel {...overview.capacity} />
          {isSharded && members.length > 1 && <Copies {...overview} numbers={numbers} />}
          {advice !== null && <MoreMemory {...advice} />}
          {members.length > 1 && forwarding !== null && <Forwarded {...forwarding} />}
          <Events events={events} nowMs={overview.nowMs} />
        </div>
      </div>
    </>
  )
}

function VerdictPanel({ level, title, text, checks, update }: Overview['verdict']): JSX.Element {
  return (
    <section class={`verdict ${LEVEL_CLASSES[level]}`} aria-label="Health">
      <Icon name={level} />
      <h1>{title}</h1>
      <p>{text}</p>
      <ul class="checks">
        {checks.map((check) => (
          <li key={check.text}>
            <Icon name={check.level} /> {check.text}
          </li>
        ))}
      </ul>
      <div class="roll">
        <span class="dim">Rolling update</span>
        <b>{update.title}</b>
        <span class="dim">{update.reason}</span>
      </div>
    </section>
  )
}

function CapacityPanel({ profile, copies, maxBytes }: Overview['capacity']): JSX.Element {
  return (
    <Panel title="Capacity" note={`${profile} profile`}>
      <p class="pad">
        About <b>{bytes(maxBytes)}</b> of entries, with {copies === 1 ? 'one copy' : `${copies} copies`} of each.
      </p>
    </Panel>
  )
}

function RefusedNote({ count }: { readonly count: number }): JSX.Element {
  return (
    <Panel title="Refused commands" class="early">
      <p class="pad">
        <Icon name="warn" /> Clients received <b>{countOf(count, 'error')}</b>, the latest within the last hour.{' '}
        <a href="#top">See which and why</a>
      </p>
    </Panel>
  )
}

function Forwarded({ share, crossZoneShare, hint }: Forwarding): JSX.Element {
  return (
    <Panel title="Forwarded requests" note="last minute">
      <div class="pad">
        <p>
          <b>{percent(share)}</b> went to another member
          {crossZoneShare > 0 && `, ${percent(crossZoneShare)} to another zone`}.
        </p>
        {hint !== null && <p class="dim">{hint}</p>}
      </div>
    </Panel>
  )
}

function MoreMemory({ missRatio, sizes, text, command }: NonNullable<Overview['advice']>): JSX.Element {
  return (
    <Panel title="More memory" note="estimate">
      <div class="pad">
        <p>{text}</p>
        <p class="dim">
          Now <b>{tenths(missRatio)}</b>
          {sizes.map((size) => (
            <span key={size.factor}>
              {` · ${size.factor}× memory `}
              <b>{tenths(size.missRatio)}</b>
            </span>
          ))}
        </p>
        {command !== null && <pre>{command}</pre>}
      </div>
    </Panel>
  )
}

const STATES: Readonly<Record<ShownMember['state'], readonly [IconName, string]>> = {
  ready: ['ok', 'Ready'],
  copying: ['warn', 'Copying'],
  leaving: ['warn', 'Stopping'],
  unknown: ['warn', 'No response'],
  down: ['bad', 'Down'],
}

const ROLES = { primary: <b>Primary</b>, replica: 'Replica', out_of_sync: 'Replica, not in sync', none: '–' } as const

function Members({
  members,
  absent,
  numbers,
  seenBy,
}: {
  readonly members: readonly ShownMember[]
  readonly absent: readonly string[]
  readonly numbers: MemberNumbers
  readonly seenBy: string
}): JSX.Element {
  const versions = [...new Set(members.map(({ version }) => version).filter((version) => version !== ''))].sort()
  const hasZones = members.some(({ zone }) => zone !== '')
  const hasRoles = members.some(({ role }) => role !== null)
  const hasVolumes = members.some(({ volume }) => volume !== null)
  const limits = new Set(members.map(({ maxBytes }) => maxBytes).filter((limit) => limit !== null))
  const [limit] = limits.size === 1 ? limits : []
  const note = `${versions.length === 1 ? `version ${versions[0]}` : `versions ${versions.join(', ')}`}, as seen by ${seenBy}`
  return (
    <Panel title="Members" note={note}>
      <table class="cards">
        <thead>
          <tr>
            <th>Name</th>
            <th>State</th>
            {hasRoles && <th>Role</th>}
            {hasZones && <th>Zone</th>}
            {versions.length > 1 && <th>Version</th>}
            <th>Memory{limit === undefined ? '' : ` of ${bytes(limit)}`}</th>
            {hasVolumes && <th>Volume</th>}
            <th class="num">Requests</th>
            <th class="num">Replication lag</th>
            <th class="num">Keys</th>
            <th class="num">CPU</th>
          </tr>
        </thead>
        <tbody>
          {members.map((member) => {
            const { name, role, state, downMs, zone, version, keys, requests, cpu, lagMs } = member
            const [icon, text] = STATES[state]
            return (
              <tr key={name}>
                <td>
                  <MemberName name={name} numbers={numbers} />
                </td>
                <td class="nowrap">
                  <Icon name={icon} /> {text}
                  {downMs !== null && ` for ${durationOf(downMs)}`}
                </td>
                {role !== null && <td data-label="Role">{ROLES[role]}</td>}
                {hasZones && (
                  <td data-label="Zone" class="dim">
                    {zone}
                  </td>
                )}
                {versions.length > 1 && <td data-label="Version">{version}</td>}
                <td data-label="Memory" class="nowrap">
                  <Memory {...member} />
                </td>
                {hasVolumes && (
                  <td data-label="Volume" class="nowrap">
                    <Volume {...member} />
                  </td>
                )}
                <Figure label="Requests" value={requests} format={(value) => `${whole(value)}/s`} />
                <Figure
                  label="Lag"
                  value={members.length > 1 && (role === null || role === 'primary') ? lagMs : null}
                  format={milliseconds}
                />
                <Figure label="Keys" value={keys} format={whole} />
                <Figure label="CPU" value={cpu} format={percent} />
              </tr>
            )
          })}
          {absent.map((name) => (
            <tr key={name}>
              <td>
                <MemberName name={name} numbers={numbers} />
              </td>
              <td
                class="nowrap"
                colSpan={6 + [hasRoles, hasZones, hasVolumes, versions.length > 1].filter(Boolean).length}
              >
                <Icon name="warn" /> Not running
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  )
}

function Memory({ bytes: used, maxBytes, protectedShare }: ShownMember): JSX.Element {
  if (used === null || maxBytes === null) return <span class="dim">–</span>
  const share = Math.max(used / maxBytes, protectedShare)
  return (
    <>
      <Bar share={share} class={protectedShare >= WARNING_SHARE ? 'scarce' : share > FULL_SHARE ? 'full' : ''} />
      {bytes(used)}
    </>
  )
}

function Volume({ volume }: ShownMember): JSX.Element {
  if (volume === null) return <span class="dim">–</span>
  const { usedShare, isFailing } = volume
  return (
    <>
      <Bar share={usedShare} class={usedShare >= WARNING_SHARE ? 'scarce' : ''} />
      {isFailing ? <span class="bad">Failing</span> : percent(usedShare)}
    </>
  )
}

interface FigureProps {
  readonly label: string
  readonly value: number | null
  readonly format: (value: number) => string
}

function Figure({ label, value, format }: FigureProps): JSX.Element {
  return (
    <td class="num" data-label={label}>
      {value === null ? <span class="dim">–</span> : format(value)}
    </td>
  )
}

interface SlotsProps {
  readonly groups: readonly SlotGroup[]
  readonly members: readonly ShownMember[]
  readonly numbers: MemberNumbers
  readonly uncopied: Overview['uncopied']
}

function Slots({ groups, members, numbers, uncopied }: SlotsProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const hasReplicas = members.length > 1
  const unserved = groups.filter(({ primary }) => primary === null).reduce((sum, { slots }) => sum + slots, 0)
  // The slot map draws each member's slots as a row of marks. Give every row as many columns as the
  // longest row needs, so that the marks have the same width in all rows.
  const columns = Math.max(
    1,
    ...members.map(({ name }) =>
      groups.reduce((sum, group) => sum + (group.primary === name ? marksOf(group.slots) : 0), 0),
    ),
  )
  return (
    <Panel title="Slots by primary" note={`one mark is ${SLOTS_PER_MARK} of 16,384 slots`}>
      <div class="pad">
        <div class="slots">
          {members.map(({ name }) => {
            const own = groups.filter(({ primary }) => primary === name)
            const total = own.reduce((sum, { slots }) => sum + slots, 0)
            const bare = hasReplicas
              ? own.filter(({ replicas }) => replicas.length === 0).reduce((sum, { slots }) => sum + slots, 0)
              : 0
            return (
              <div class="slot-row" key={name}>
                <MemberName name={name} numbers={numbers} />
                <div
                  class="cells"
                  aria-hidden="true"
                  style={{ gridTemplateColumns: `repeat(${columns}, minmax(0, 5px))` }}
                >
                  {own.map((group) => (
                    <Marks key={group.replicas.join()} group={group} numbers={numbers} hasReplicas={hasReplicas} />
                  ))}
                </div>
                <span class="dim">
                  <b>{whole(total)}</b> {total === 1 ? 'slot' : 'slots'}
                  {bare > 0 && (
                    <>
                      , <span class="warn">{whole(bare)} without replica</span>
                    </>
                  )}
                </span>
              </div>
            )
          })}
        </div>
        <p class="legend">
          {hasReplicas && <span>Top: primary. Bottom: replica.</span>}
          {hasReplicas && uncopied.length > 0 && (
            <button type="button" class="link" onClick={() => dialog.current?.showModal()}>
              Which slots have no replica?
            </button>
          )}
          {unserved > 0 && <span class="bad">{countOf(unserved, 'slot')} without a primary</span>}
        </p>
        <dialog ref={dialog} aria-label="Slots without a replica">
          <h2>Slots without a replica</h2>
          <p class="mono ranges">
            {uncopied.map(([from, to]) => (from === to ? whole(from) : `${whole(from)}–${whole(to)}`)).join('   ')}
          </p>
          <div class="actions">
            <button type="button" class="btn" onClick={() => dialog.current?.close()}>
              Close
            </button>
          </div>
        </dialog>
      </div>
    </Panel>
  )
}

function marksOf(slots: number): number {
  return Math.max(1, Math.round(slots / SLOTS_PER_MARK))
}

interface MarksProps {
  readonly group: SlotGroup
  readonly numbers: MemberNumbers
  readonly hasReplicas: boolean
}

function Marks({ group: { primary, replicas, slots }, numbers, hasReplicas }: MarksProps): JSX.Element {
  const colourOf = (name: string): string => `c${numbers.of(name) % MEMBER_COLOURS}`
  const isBare = hasReplicas && replicas.length === 0
  const title = `${countOf(slots, 'slot')}: primary ${primary}${hasReplicas ? `, ${isBare ? 'no replica' : `replica ${replicas.join(', ')}`}` : ''}`
  return (
    <>
      {Array.from({ length: marksOf(slots) }, (_, i) => (
        <i key={i} title={title} class={isBare ? 'bare' : ''}>
          <b class={colourOf(primary ?? '')} />
          {replicas.map((name) => (
            <b key={name} class={colourOf(name)} />
          ))}
          {isBare && <b class="none" />}
        </i>
      ))}
    </>
  )
}

interface CopiesProps extends Pick<Overview, 'copies' | 'members' | 'events' | 'nowMs'> {
  readonly numbers: MemberNumbers
}

function Copies({ copies, members, events, nowMs, numbers }: CopiesProps): JSX.Element {
  const isWaiting = copies.length > 0 && members.some(({ downMs }) => downMs !== null && downMs < REJOIN_GRACE_MS)
  const mayWait = copies.length > 0 && events.some(({ kind, ms }) => kind === 'stopped' && nowMs - ms < REJOIN_GRACE_MS)
  return (
    <Panel
      title="Copying"
      note={copies.length === 0 ? undefined : `${copies.length} ${isWaiting ? 'waiting' : 'in progress'}`}
      class="early"
    >
      {copies.length === 0 && <p class="pad dim">Nothing is being copied.</p>}
      {isWaiting && (
        <p class="pad dim">
          Copying starts {durationOf(REJOIN_GRACE_MS)} after the failure, unless the member returns.
        </p>
      )}
      {mayWait && !isWaiting && (
        <p class="pad dim">Copying waits up to {durationOf(REJOIN_GRACE_MS)} for a stopped member to return.</p>
      )}
      {copies.map(({ from, to, slots, done, leftMs }) => (
        <div class="move" key={`${from} ${to}`}>
          <div class="row">
            <span>
              {countOf(slots, 'slot')} from <MemberName name={from} numbers={numbers} />
            </span>
            <b>{isWaiting ? 'waiting' : percent(done / slots)}</b>
          </div>
          <span class="dim">
            to <MemberName name={to} numbers={numbers} />
          </span>
          <Bar share={done / slots} />
          <div class="row dim">
            <span>
              {whole(done)} of {whole(slots)} in sync
            </span>
            <span>{isWaiting || leftMs === null ? '' : `about ${durationOf(leftMs)} left`}</span>
          </div>
        </div>
      ))}
    </Panel>
  )
}

const EVENT_ICONS: Partial<Record<ShownEvent['kind'], IconName>> = {
  failed: 'bad',
  lost: 'bad',
  overloaded: 'warn',
  ready: 'ok',
  relieved: 'ok',
}

function Events({ events, nowMs }: { readonly events: readonly ShownEvent[]; readonly nowMs: number }): JSX.Element {
  return (
    <Panel title="Events" note="UTC" class="early">
      {events.length === 0 && <p class="pad dim">None since the members started.</p>}
      <ol class="events">
        {events.map(({ ms, kind, text }) => {
          const icon = EVENT_ICONS[kind]
          return (
            <li key={`${ms} ${kind} ${text}`}>
              <time dateTime={new Date(ms).toISOString()}>
                {clock(ms)}
                <small>{ago(nowMs - ms)}</small>
              </time>
              <span>
                {icon !== undefined && <Icon name={icon} />} {text}
              </span>
            </li>
          )
        })}
      </ol>
    </Panel>
  )
}

function FirstKey({ respPort }: { readonly respPort: number }): JSX.Element {
  const overResp = `\nredis-cli -h ${location.hostname} -p ${respPort} SET hello world\njackdaw set hello world`
  return (
    <Panel title="Write your first key" class="early">
      <div class="pad">
        <p class="dim">There are no keys yet. Any of these writes a key:</p>
        <pre>{`curl -d '{"hello":"world"}' ${urlOf('/set')}${respPort === 0 ? '' : overResp}`}</pre>
        <p>
          <a href="docs">All HTTP routes, to try here</a>
        </p>
      </div>
    </Panel>
  )
}
