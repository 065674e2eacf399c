/** A chart of response times over time, with one panel for each run. */
import { gridLine, image, LEGEND_HEIGHT, legend, line, text } from '../svg.ts'
import { quantile } from './figure.ts'

/** Times count from the start of the run. */
export interface Timeline {
  readonly title: string
  readonly requests: readonly { readonly sentMs: number; readonly tookMs: number }[]
  readonly events: readonly { readonly atMs: number; readonly name: string }[]
}

const [WIDTH, HEIGHT] = [840, 230]
const [LEFT, RIGHT, TOP, BOTTOM] = [64, 26, 44, 30]
/** The scale is logarithmic. */
const GRID_MS = [0.1, 1, 10, 100, 1000, 10_000]
const STEP_MS = 200
const LABEL_EVERY_MS = 5000

export function latencyChart(timelines: readonly Timeline[]): string {
  return image('Response times', WIDTH, LEGEND_HEIGHT + timelines.length * HEIGHT, [
    ...legend(LEFT, [`longest in ${STEP_MS} ms`, 'median']),
    ...timelines.map((run, i) => `<g transform="translate(0 ${LEGEND_HEIGHT + i * HEIGHT})">${panelOf(run)}</g>`),
  ])
}

function panelOf({ title, requests, events }: Timeline): string {
  const steps = [...Map.groupBy(requests, ({ sentMs }) => STEP_MS * Math.floor(sentMs / STEP_MS))]
  steps.sort(([a], [b]) => a - b)
  const endMs = steps.at(-1)?.[0] ?? STEP_MS
  const x = (ms: number): number => Math.round(LEFT + (ms * (WIDTH - LEFT - RIGHT)) / endMs)
  const y = (ms: number): number => {
    const decades = Math.max(0, Math.log10(ms / (GRID_MS[0] as number)))
    return Math.round(HEIGHT - BOTTOM - (decades * (HEIGHT - TOP - BOTTOM)) / (GRID_MS.length - 1))
  }
  const curve = (share: number): string =>
    steps
      .map(([atMs, step]) => {
        const times = step.map(({ tookMs }) => tookMs)
        return `${x(atMs)},${y(quantile(times, share))}`
      })
      .join(' ')
  const labelsMs = Array.from({ length: Math.floor(endMs / LABEL_EVERY_MS) + 1 }, (_, i) => i * LABEL_EVERY_MS)
  return [
    text(LEFT, TOP - 28, 'start', title),
    ...GRID_MS.map((ms) => gridLine(LEFT, WIDTH - RIGHT, y(ms), ms < 1000 ? `${ms} ms` : `${ms / 1000} s`)),
    ...labelsMs.map((ms) => text(x(ms), HEIGHT - BOTTOM + 18, 'middle', `${ms / 1000} s`)),
    ...events.flatMap(({ atMs, name }) => [
      `<path d="M${x(atMs)} ${TOP}V${HEIGHT - BOTTOM}" stroke="#888" stroke-dasharray="3"/>`,
      text(x(atMs), TOP - 6, 'middle', name),
    ]),
    line(1, curve(0.5)),
    line(0, curve(1)),
  ].join('')
}
