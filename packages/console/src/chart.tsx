/**
 * Chart: a small line chart, drawn with uPlot. All charts of the page share a time axis and a
 * cursor. Each line is labelled at its right end, so no legend is needed.
 */
import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import { clock } from '../../../src/lib/format.ts'
import type { Line } from './history.ts'
import { MEMBER_COLOURS } from './parts.tsx'

export interface ChartLine {
  /** The label that is drawn at the end of the line. May be empty. */
  readonly name: string
  readonly values: Line
  readonly dash?: readonly number[]
  /** The number of the member that the line belongs to. It selects the colour of the line. */
  readonly member?: number
  /** True if the line shows a limit instead of a measurement. */
  readonly isLimit?: boolean
  /** True if the line shows errors. */
  readonly isBad?: boolean
}

export interface Scale {
  readonly min: number
  readonly max: number
  readonly ticks: readonly number[]
  readonly isLogarithmic?: boolean
}

export interface ChartProps {
  /** The text for screen readers: what the chart shows, with its latest values. */
  readonly label: string
  readonly times: readonly number[]
  readonly lines: readonly ChartLine[]
  readonly scale: Scale
  readonly format: (value: number) => string
  /** The times of member failures in ms since 1970, which are drawn as vertical lines. */
  readonly marks: readonly number[]
  /** The index in `times` at which the cursor is drawn, or `null` for no cursor. */
  readonly cursor: number | null
  readonly onCursor: (index: number | null) => void
}

const HEIGHT = 104
const AXIS_WIDTH = 52
const NAME_WIDTH = 48
const NAME_HEIGHT = 13
const MINUTE_MS = 60_000
const FONT = '11px Inter, system-ui, -apple-system, "Segoe UI", sans-serif'

export function Chart(props: ChartProps): JSX.Element {
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | null>(null)
  const latest = useRef(props)
  latest.current = props
  const shape = `${props.lines.map(({ name, member }) => `${name} ${member}`).join()} ${props.scale.isLogarithmic}`

  // The uPlot instance is created again only when the set of lines or the kind of scale changes.
  useEffect(() => {
    const element = box.current as HTMLDivElement
    const made = new uPlot(optionsOf(element, latest), dataOf(latest.current), element)
    plot.current = made
    const observer = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }))
    observer.observe(element)
    const redraw = (): void => made.redraw(false, true)
    addEventListener('themechange', redraw)
    const scheme = matchMedia('(prefers-color-scheme: dark)')
    scheme.addEventListener('change', redraw)
    return () => {
      observer.disconnect()
      removeEventListener('themechange', redraw)
      scheme.removeEventListener('change', redraw)
      made.destroy()
    }
  }, [shape])

  useEffect(() => plot.current?.setData(dataOf(props)))

  return <div class="plot" ref={box} role="img" aria-label={props.label} />
}

function dataOf({ times, lines }: ChartProps): uPlot.AlignedData {
  return [times, ...lines.map(({ values }) => values)] as uPlot.AlignedData
}

function optionsOf(element: HTMLElement, latest: { readonly current: ChartProps }): uPlot.Options {
  const colour = colours(element)
  const axis = { font: FONT, stroke: () => colour('dim'), ticks: { show: false } }
  const { lines, scale } = latest.current
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [12, NAME_WIDTH, 0, 0],
    legend: { show: false },
    cursor: { x: false, y: false, points: { show: false }, drag: { x: false, y: false, setScale: false } },
    scales: {
      x: { time: false, range: () => [latest.current.times[0] ?? 0, latest.current.times.at(-1) ?? 1] },
      y: {
        distr: scale.isLogarithmic === true ? 3 : 1,
        range: () => [latest.current.scale.min, latest.current.scale.max],
      },
    },
    axes: [
      {
        ...axis,
        size: 18,
        gap: 4,
        grid: { show: false },
        splits: (_plot, _axis, from, to) => {
          const tickMs = Math.ceil((to - from) / 3 / MINUTE_MS) * MINUTE_MS
          const first = Math.ceil((from + (to - from) / 15) / tickMs) * tickMs
          return [0, 1, 2, 3].map((i) => first + i * tickMs).filter((ms) => ms <= to - (to - from) / 30)
        },
        values: (_plot, splits) => splits.map((ms) => clock(ms, false)),
      },
      {
        ...axis,
        size: AXIS_WIDTH,
        gap: 6,
        grid: { stroke: () => colour('line'), width: 1 },
        splits: () => [...latest.current.scale.ticks],
        // Keep all ticks. On a logarithmic scale, uPlot's default filter would drop some of them.
        filter: (_plot, splits) => splits,
        values: (_plot, splits) => splits.map((value) => latest.current.format(value)),
      },
    ],
    series: [
      {},
      ...lines.map(({ dash, member, isLimit, isBad }) => ({
        stroke: () =>
          colour(isBad ? 'bad' : isLimit ? 'edge' : member === undefined ? 'ink' : `m${member % MEMBER_COLOURS}`),
        width: 1.5,
        points: { show: false },
        ...(dash === undefined ? {} : { dash: [...dash] }),
      })),
    ],
    hooks: {
      draw: [(plot) => drawNames(plot, latest.current, colour), (plot) => drawMarks(plot, latest.current, colour)],
      setCursor: [
        ({ cursor }) =>
          latest.current.onCursor(cursor.left === undefined || cursor.left < 0 ? null : (cursor.idx ?? null)),
      ],
    },
  }
}

/**
 * Returns a function that resolves a CSS colour variable to its current value, because a canvas
 * cannot use CSS variables.
 */
function colours(element: HTMLElement): (token: string) => string {
  const probe = document.createElement('i')
  element.append(probe)
  return (token) => {
    probe.style.color = `var(--${token})`
    return getComputedStyle(probe).color
  }
}

/**
 * Draws the name of each line at its right end, and moves the names apart so that they do not
 * overlap.
 */
function drawNames(plot: uPlot, { lines }: ChartProps, colour: (token: string) => string): void {
  const { ctx, bbox } = plot
  const ratio = devicePixelRatio
  const names = lines.flatMap(({ name, values, member, isLimit }) => {
    const value = values.findLast((each) => each !== null) ?? null
    return name === '' || value === null ? [] : [{ name, member, isLimit, y: plot.valToPos(value, 'y', true) / ratio }]
  })
  names.sort((a, b) => a.y - b.y)
  const bottom = (bbox.top + bbox.height) / ratio
  for (const [i, each] of names.entries())
    each.y = Math.max(each.y, (names[i - 1]?.y ?? Number.NEGATIVE_INFINITY) + NAME_HEIGHT)
  let limit = bottom
  for (const each of names.toReversed()) {
    each.y = Math.min(each.y, limit)
    limit = each.y - NAME_HEIGHT
  }
  ctx.save()
  ctx.scale(ratio, ratio)
  ctx.textBaseline = 'middle'
  const x = (bbox.left + bbox.width) / ratio + 6
  for (const { name, member, isLimit, y } of names) {
    ctx.font = member === undefined ? FONT : `600 ${FONT}`
    ctx.textAlign = member === undefined ? 'left' : 'center'
    if (member !== undefined) {
      ctx.fillStyle = colour(`m${member % MEMBER_COLOURS}`)
      ctx.fillRect(x, y - 6, 13, 12)
    }
    ctx.fillStyle = colour(isLimit === true ? 'dim' : member === undefined ? 'ink' : `t${member % MEMBER_COLOURS}`)
    ctx.fillText(name, member === undefined ? x : x + 6.5, y + 0.5)
  }
  ctx.restore()
}

/** Draws vertical lines at the cursor and at the times when members failed. */
function drawMarks(plot: uPlot, { marks, times, cursor }: ChartProps, colour: (token: string) => string): void {
  const { ctx, bbox } = plot
  const ratio = devicePixelRatio
  const verticalAt = (ms: number): number => {
    const x = Math.round(plot.valToPos(ms, 'x', true)) + 0.5
    ctx.beginPath()
    ctx.moveTo(x, bbox.top - 4 * ratio)
    ctx.lineTo(x, bbox.top + bbox.height)
    ctx.stroke()
    return x
  }
  ctx.save()
  ctx.lineWidth = ratio
  ctx.strokeStyle = colour('bad')
  ctx.fillStyle = colour('bad')
  ctx.setLineDash([2 * ratio, 2 * ratio])
  for (const ms of marks) {
    if (ms < (times[0] ?? 0)) continue
    const x = verticalAt(ms)
    ctx.beginPath()
    ctx.moveTo(x - 4 * ratio, bbox.top - 10 * ratio)
    ctx.lineTo(x + 4 * ratio, bbox.top - 10 * ratio)
    ctx.lineTo(x, bbox.top - 4 * ratio)
    ctx.fill()
  }
  const shown = cursor === null ? undefined : times[cursor]
  ctx.setLineDash([])
  ctx.strokeStyle = colour('ink')
  if (shown !== undefined) verticalAt(shown)
  ctx.restore()
}
