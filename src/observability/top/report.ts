/** Merges the statistics of all members into the `TOP` report. */
import type { MissProjection } from '../../model/miss-projection.ts'
import { MISS_REASONS } from '../../model/removal-reason.ts'
import { memoryAdviceOf, type ResizeCommand } from '../memory-advice.ts'
import { sumRefusals } from '../refusal-log.ts'
import { prefixesOf, shownName } from './key-names.ts'
import { SENT_ROWS, SHOWN_ROWS } from './options.ts'
import type { SurveyFigures } from './survey.ts'
import { type Figures, type Row, sumRows } from './tally.ts'
import type { Prefix, Rates, RefusedCommand, SlowCommand, TopReport } from './top-report.ts'
import { biggestClients, type TrafficFigures } from './traffic.ts'

export interface MemberTop {
  readonly member: string
  readonly traffic: TrafficFigures
  readonly survey: SurveyFigures
  readonly projection: MissProjection
  readonly slowest: readonly SlowCommand[]
  readonly refused: readonly RefusedCommand[]
}

/**
 * A prefix of two segments is shown only if it accounts for at least this share of the total
 * traffic or memory. Most prefixes below that share contain an ID, such as `user:42:`, and would
 * clutter the report.
 */
const MIN_NESTED_SHARE = 0.05

export function reportOf(
  members: readonly MemberTop[],
  missing: readonly string[],
  resizeCommand: ResizeCommand,
): TopReport {
  const sum = (of: (member: MemberTop) => number): number => members.reduce((total, member) => total + of(member), 0)
  const rows = <Field extends string>(of: (member: MemberTop) => readonly Row<Field>[]): Row<Field>[] =>
    sumRows(members.flatMap(of))
  const operations = sum(({ traffic }) => traffic.operations)
  const entries = sum(({ survey }) => survey.entries)
  const bytes = sum(({ survey }) => survey.bytes)
  const keys = rows(({ traffic }) => traffic.keys).slice(0, SHOWN_ROWS)
  const missed = rows(({ traffic }) => traffic.missed).slice(0, SHOWN_ROWS)
  const prefixes = rows(({ traffic }) => traffic.prefixes)
  const memory = rows(({ survey }) => survey.prefixes)
  const clients = rows(({ traffic }) => traffic.clients)
  const refused = sumRefusals(members.flatMap((member) => member.refused))
  return {
    missing,
    operations: rounded(operations),
    sampled: operations === 0 ? 1 : sum(({ traffic }) => traffic.samples) / operations,
    hotKeys: keys.map(([name, figures]) => ({
      ...shownName(name),
      ...ratesOf(figures),
      member: maxBy(members, ({ traffic }) => traffic.keys.find(([other]) => other === name)?.[1].total ?? 0).member,
    })),
    hotPrefixes: outline(prefixes, operations).map(([prefix, figures]) => ({ ...prefix, ...ratesOf(figures) })),
    missedKeys: missed.map(([name, figures]) => ({
      ...shownName(name),
      misses: rounded(figures.total),
      reason: maxBy(MISS_REASONS, (reason) => figures[reason]),
    })),
    examined: entries === 0 ? 1 : sum(({ survey }) => survey.examined) / entries,
    bytes: Math.round(bytes),
    memory: outline(memory, bytes).map(([prefix, figures]) => ({
      ...prefix,
      keys: Math.round(figures.keys),
      keysWithoutTtl: Math.round(figures.keysWithoutTtl),
      bytes: Math.round(figures.total),
    })),
    advice: memoryAdviceOf(
      members.map(({ projection }) => projection),
      resizeCommand,
    ),
    largestKeys: members
      .flatMap(({ member, survey }) => survey.largest.map((key) => ({ ...key, ...shownName(key.name), member })))
      .sort((a, b) => b.bytes - a.bytes)
      .slice(0, SHOWN_ROWS),
    slowest: slowestOf(members.flatMap(({ slowest }) => slowest)),
    // The list of unexpected errors gets more rows than the report's other lists, because a rare
    // error can be the most important one.
    refused: [
      ...refused.filter(({ isRoutine }) => !isRoutine).slice(0, SENT_ROWS),
      ...refused.filter(({ isRoutine }) => isRoutine).slice(0, SHOWN_ROWS),
    ],
    clients: biggestClients(clients, SHOWN_ROWS).map(([group, { total, connections, bufferedBytes }]) => {
      const [protocol, host, name] = JSON.parse(group) as [string, string, string]
      return { protocol, host, name, connections, requests: rounded(total), bufferedBytes }
    }),
  }
}

export function slowestOf<Command extends { readonly durationMs: number }>(commands: readonly Command[]): Command[] {
  return commands.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, SHOWN_ROWS)
}

/**
 * Selects the key prefixes with the highest totals, and orders them as an outline: a prefix of two
 * segments, such as `shop:cart:`, is listed below its first segment, `shop:`.
 */
function outline<Field extends string>(rows: readonly Row<Field>[], whole: number): [Prefix, Figures<Field>][] {
  const firstOf = (name: string): string | undefined => prefixesOf(name)[0]
  const shown = rows
    .filter(([name, { total }]) => firstOf(name) === name || total >= whole * MIN_NESTED_SHARE)
    .slice(0, SHOWN_ROWS)
  const groups = Map.groupBy(shown, ([name]) => firstOf(name))
  return [...groups.values()]
    .flat()
    .map(([name, figures]) => [{ ...shownName(name), isNested: firstOf(name) !== name }, figures])
}

function ratesOf({ hits, misses, writes, total }: Rates): Rates {
  return { hits: rounded(hits), misses: rounded(misses), writes: rounded(writes), total: rounded(total) }
}

function rounded(rate: number): number {
  return Math.round(rate * 100) / 100
}

function maxBy<Item>(items: readonly Item[], size: (item: Item) => number): Item {
  return items.reduce((largest, item) => (size(item) > size(largest) ? item : largest))
}
