/** A chart of the miss ratio by memory as SVG, with one panel for each trace. */

export interface Panel {
  readonly title: string
  /** Each twice the one before. */
  readonly sizesMib: readonly number[]
  /** By series, then by size. From 0 to 1. */
  readonly ratios: readonly (readonly number[])[]
}

const COLUMNS = 3
const [WIDTH, HEIGHT, LEGEND] = [280, 220, 36]
const [LEFT, RIGHT, TOP, BOTTOM] = [52, 26, 30, 34]
/** From the palette of Okabe and Ito, which colour-blind readers can tell apart. */
const COLOURS = ['#0072b2', '#56b4e9', '#d55e00', '#e69f00', '#009e73']

/** The first series stands out. */
export function chartOf(series: readonly string[], panels: readonly Panel[]): string {
  const [width, height] = [COLUMNS * WIDTH, LEGEND + Math.ceil(panels.length / COLUMNS) * HEIGHT]
  const legend = series.map((name, i) => {
    const x = LEFT + i * 155
    return `${line(i, `${x},18 ${x + 24},18`)}${text(x + 30, 22, 'start', name)}`
  })
  const placed = panels.map((panel, i) => {
    const [x, y] = [(i % COLUMNS) * WIDTH, LEGEND + Math.floor(i / COLUMNS) * HEIGHT]
    return `<g transform="translate(${x} ${y})">${panelOf(panel)}</g>`
  })
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="12">`,
    '<title>Miss ratio by memory</title>',
    `<rect width="${width}" height="${height}" fill="#fff"/>`,
    ...legend,
    ...placed,
    '</svg>\n',
  ].join('\n')
}

function panelOf({ title, sizesMib, ratios }: Panel): string {
  const low = Math.floor(100 * Math.min(...ratios.flat()))
  const high = low + 2 * Math.ceil((100 * Math.max(...ratios.flat()) - low + 0.1) / 2)
  const x = (i: number): number => LEFT + (i * (WIDTH - LEFT - RIGHT)) / (sizesMib.length - 1)
  const y = (percent: number): number => Math.round(TOP + ((high - percent) / (high - low)) * (HEIGHT - TOP - BOTTOM))
  const grid = (percent: number): string =>
    `<path d="M${LEFT} ${y(percent)}H${WIDTH - RIGHT}" stroke="#ddd"/>${text(LEFT - 8, y(percent) + 4, 'end', `${percent} %`)}`
  return [
    text(LEFT, TOP - 12, 'start', title),
    ...[low, (low + high) / 2, high].map(grid),
    ...sizesMib.map((mib, i) => text(x(i), HEIGHT - BOTTOM + 18, 'middle', `${mib} MiB`)),
    ...ratios.map((row, n) => line(n, row.map((ratio, i) => `${x(i)},${y(100 * ratio)}`).join(' '))).reverse(),
  ].join('')
}

function line(series: number, points: string): string {
  return `<polyline points="${points}" fill="none" stroke="${COLOURS[series]}" stroke-width="${series === 0 ? 3 : 1.5}"/>`
}

function text(x: number, y: number, anchor: string, content: string): string {
  return `<text x="${x}" y="${y}" text-anchor="${anchor}">${content.replace(/[<&]/g, ' ')}</text>`
}
