/** The charts of up to 15 minutes. All charts share one time axis and one cursor. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { bytes, clock, milliseconds, percent, short, whole } from '../../../src/lib/format.ts'
import type { ShownEvent } from '../../../src/observability/overview/events.ts'
import type { ShownMember } from '../../../src/observability/overview/overview-types.ts'
import { Chart, type ChartLine, type Scale } from './chart.tsx'
import { type History, type Line, share } from './history.ts'
import { type MemberNumbers, MemberTag, PROTOCOL_NAMES, Switch } from './parts.tsx'
import { binaryUnit, fromZero, logarithmic, ofShares } from './scale.ts'

const PROTOCOLS = ['resp', 'http', 'grpc', 'text']
const DASHES: readonly (readonly number[] | undefined)[] = [undefined, [5, 2], [1.5, 2.5], [8, 2, 2, 2]]

interface Measure {
  readonly title: string
  /** The title of the chart when it shows one line for each member. */
  readonly memberTitle: string
  readonly format: (value: number) => string
  readonly axis?: (value: number) => string
  readonly lines: (history: History, isSharded: boolean) => readonly ChartLine[]
  /**
   * Returns the chart line of the member with this name. It is used when the chart shows one line
   * for each member.
   */
  readonly of: (history: History, name: string) => Line
  readonly scale: (lines: readonly Line[]) => Scale
  /**
   * Returns the total that is shown next to the chart's title, before any errors. If this function
   * is missing, the value of each line is shown there instead.
   */
  readonly total?: (history: History) => Line
}

const MEASURES: readonly Measure[] = [
  {
    title: 'Requests',
    memberTitle: 'Requests',
    format: (value) => `${whole(value)}/s`,
    axis: short,
    lines: (history) => {
      const used = PROTOCOLS.filter((protocol, i) => i === 0 || history.total(protocol) > 0)
      return [
        ...used.map((protocol, i) => line(PROTOCOL_NAMES[protocol] ?? '', history.sum(protocol), DASHES[i])),
        ...(history.total('errors') > 0 ? [{ name: 'errors', values: history.sum('errors'), isBad: true }] : []),
      ]
    },
    of: (history, name) => {
      const lines = PROTOCOLS.map((protocol) => history.of(name, protocol))
      return (lines[0] as Line).map((value, i) =>
        value === null ? null : lines.reduce((sum, each) => sum + (each[i] ?? 0), 0),
      )
    },
    scale: (lines) => fromZero(lines, 10),
    total: (history) => history.sum(...PROTOCOLS),
  },
  {
    title: 'Hit rate',
    memberTitle: 'Hit rate',
    format: percent,
    lines: (history) => [line('', share(history.sum('hits'), history.sum('gets')))],
    of: (history, name) => share(history.of(name, 'hits'), history.of(name, 'gets')),
    scale: ofShares,
  },
  {
    title: 'Latency',
    memberTitle: 'Latency, p99',
    format: milliseconds,
    lines: (history) => [line('p50', history.max('p50'), DASHES[1]), line('p99', history.max('p99'))],
    of: (history, name) => history.of(name, 'p99'),
    scale: (lines) => logarithmic(lines, 1),
  },
  {
    title: 'Memory',
    memberTitle: 'Memory',
    format: bytes,
    // Without sharding, all keys must fit into one member.
    lines: (history, isSharded) => [
      line('', isSharded ? history.sum('bytes') : history.max('bytes')),
      { name: 'limit', values: isSharded ? history.sum('maxBytes') : history.max('maxBytes'), isLimit: true },
    ],
    of: (history, name) => history.of(name, 'bytes'),
    scale: (lines) => fromZero(lines, 1024, binaryUnit(lines)),
  },
  {
    title: 'Removed keys',
    memberTitle: 'Evicted keys',
    format: (value) => `${whole(value)}/s`,
    axis: short,
    lines: (history) => [line('expired', history.sum('expired'), DASHES[1]), line('evicted', history.sum('evicted'))],
    of: (history, name) => history.of(name, 'evicted'),
    scale: (lines) => fromZero(lines, 10),
  },
  {
    title: 'Replication lag',
    memberTitle: 'Replication lag',
    format: milliseconds,
    lines: (history) => [line('', history.max('lagMs'))],
    of: (history, name) => history.of(name, 'lagMs'),
    scale: (lines) => fromZero(lines, 10),
  },
]

interface ChartsProps {
  readonly isSharded: boolean
  readonly history: History
  readonly members: readonly ShownMember[]
  readonly events: readonly ShownEvent[]
  readonly numbers: MemberNumbers
  readonly byMember: boolean
  readonly setByMember: (byMember: boolean) => void
}

export function Charts({
  history,
  isSharded,
  members,
  events,
  numbers,
  byMember,
  setByMember,
}: ChartsProps): JSX.Element {
  const [cursor, setCursor] = useState<number | null>(null)
  const { times } = history
  const failures = events.filter(({ kind, ms }) => kind === 'failed' && ms >= (times[0] ?? 0))
  const shown = cursor === null ? undefined : times[cursor]
  const move = (event: KeyboardEvent): void => {
    const by = event.key === 'ArrowLeft' ? -1 : event.key === 'ArrowRight' ? 1 : 0
    if (by === 0) return
    const next = Math.max(0, (cursor ?? times.length - 1) + by)
    setCursor(next >= times.length - 1 ? null : next)
  }
  return (
    <section class="panel" aria-label="Charts">
      <header>
        <h2>Last {history.minutes === 1 ? 'minute' : `${history.minutes} minutes`}</h2>
        <span class="dim">
          {shown !== undefined ? (
            <b>{clock(shown)} UTC</b>
          ) : (
            failures[0] !== undefined && (
              <>
                <span class="bad">▼</span> {clock(failures[0].ms)} {failures[0].text.replace(/:.*/, '')}
              </>
            )
          )}
        </span>
        {members.length > 1 && (
          <Switch
            label="Lines"
            options={{ cluster: 'Cluster', member: 'By member' }}
            value={byMember ? 'member' : 'cluster'}
            onChange={(value) => setByMember(value === 'member')}
          />
        )}
      </header>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: arrow keys move the time */}
      {/* biome-ignore lint/a11y/useSemanticElements: a group of images */}
      <div class="charts" tabIndex={0} role="group" aria-label="Charts. Arrow keys move the cursor." onKeyDown={move}>
        {MEASURES.map((measure) => {
          const lines = byMember
            ? members.map(({ name }) => ({
                name: String(numbers.of(name)),
                values: measure.of(history, name),
                member: numbers.of(name),
              }))
            : measure.lines(history, isSharded)
          const title = byMember ? measure.memberTitle : measure.title
          const values = valuesOf(measure, lines, history, byMember, cursor)
          return (
            <div class="chart" key={measure.title}>
              <div class="h">
                <h3>{title}</h3>
                <span class="v">
                  {values.map(({ name, member, text }) => (
                    <span key={name} class={member === undefined ? '' : 'one'}>
                      {member === undefined ? name !== '' && <small>{name}</small> : <MemberTag number={member} />}{' '}
                      {text}
                    </span>
                  ))}
                </span>
              </div>
              <Chart
                label={`${title}: ${values.map(({ name, text }) => `${name} ${text}`).join(', ')}`}
                times={times}
                lines={lines}
                scale={measure.scale(lines.map((each) => each.values))}
                format={measure.axis ?? measure.format}
                marks={failures.map(({ ms }) => ms)}
                cursor={cursor}
                onCursor={setCursor}
              />
            </div>
          )
        })}
      </div>
    </section>
  )
}

interface ShownValue {
  readonly name: string
  readonly member?: number | undefined
  readonly text: string
}

/**
 * Returns the values that are shown next to a chart's title: those at the cursor, or the latest
 * ones if there is no cursor.
 */
function valuesOf(
  measure: Measure,
  lines: readonly ChartLine[],
  history: History,
  byMember: boolean,
  cursor: number | null,
): ShownValue[] {
  const at = (values: Line): string => {
    const value = cursor === null ? values.at(-1) : values[cursor]
    return value === null || value === undefined ? '–' : measure.format(value)
  }
  const total = byMember ? undefined : measure.total?.(history)
  const shown = total === undefined ? lines : [line('', total), ...lines.filter(({ isBad }) => isBad)]
  return shown.map(({ name, values, member, isLimit }) => ({
    name: isLimit === true ? 'of' : name,
    member,
    text: at(values),
  }))
}

function line(name: string, values: Line, dash?: readonly number[]): ChartLine {
  return { name, values, ...(dash === undefined ? {} : { dash }) }
}
