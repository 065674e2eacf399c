/** A chart of the miss ratio by memory as SVG, with one panel for each trace. */
import { gridLine, image, LEGEND_HEIGHT, legend, line, text } from '../svg.ts'

export interface Panel {
  readonly title: string
  /** Each twice the one before. */
  readonly sizesMib: readonly number[]
  /** By series, then by size. From 0 to 1. */
  readonly ratios: readonly (readonly number[])[]
}

const COLUMNS = 3
const [WIDTH, HEIGHT] = [280, 220]
const [LEFT, RIGHT, TOP, BOTTOM] = [52, 26, 30, 34]

/** The first series stands out. */
export function chartOf(series: readonly string[], panels: readonly Panel[]): string {
  const placed = panels.map((panel, i) => {
    const [x, y] = [(i % COLUMNS) * WIDTH, LEGEND_HEIGHT + Math.floor(i / COLUMNS) * HEIGHT]
    return `<g transform="translate(${x} ${y})">${panelOf(panel)}</g>`
  })
  const height = LEGEND_HEIGHT + Math.ceil(panels.length / COLUMNS) * HEIGHT
  return image('Miss ratio by memory', COLUMNS * WIDTH, height, [...legend(LEFT, series), ...placed])
}

function panelOf({ title, sizesMib, ratios }: Panel): string {
  const low = Math.floor(100 * Math.min(...ratios.flat()))
  const high = low + 2 * Math.ceil((100 * Math.max(...ratios.flat()) - low + 0.1) / 2)
  const x = (i: number): number => LEFT + (i * (WIDTH - LEFT - RIGHT)) / (sizesMib.length - 1)
  const y = (percent: number): number => Math.round(TOP + ((high - percent) / (high - low)) * (HEIGHT - TOP - BOTTOM))
  const grid = (percent: number): string => gridLine(LEFT, WIDTH - RIGHT, y(percent), `${percent} %`)
  return [
    text(LEFT, TOP - 12, 'start', title),
    ...[low, (low + high) / 2, high].map(grid),
    ...sizesMib.map((mib, i) => text(x(i), HEIGHT - BOTTOM + 18, 'middle', `${mib} MiB`)),
    ...ratios.map((row, n) => line(n, row.map((ratio, i) => `${x(i)},${y(100 * ratio)}`).join(' '))).reverse(),
  ].join('')
}
