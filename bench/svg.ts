/** The elements of charts, as SVG. Coordinates are pixels from the top left corner. */

/** From the palette of Okabe and Ito, which colour-blind readers can tell apart. */
export const COLOURS = ['#0072b2', '#56b4e9', '#d55e00', '#e69f00', '#009e73'] as const
export const LEGEND_HEIGHT = 36

export function image(title: string, width: number, height: number, elements: readonly string[]): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="12">`,
    `<title>${title}</title>`,
    `<rect width="${width}" height="${height}" fill="#fff"/>`,
    ...elements,
    '</svg>\n',
  ].join('\n')
}

export function legend(left: number, series: readonly string[]): string[] {
  return series.map((name, i) => {
    const x = left + i * 155
    return `${line(i, `${x},18 ${x + 24},18`)}${text(x + 30, 22, 'start', name)}`
  })
}

/** The first series stands out. */
export function line(series: number, points: string): string {
  return `<polyline points="${points}" fill="none" stroke="${COLOURS[series]}" stroke-width="${series === 0 ? 3 : 1.5}"/>`
}

/** A horizontal line with its label on the left. */
export function gridLine(left: number, right: number, y: number, label: string): string {
  return `<path d="M${left} ${y}H${right}" stroke="#ddd"/>${text(left - 8, y + 4, 'end', label)}`
}

export function text(x: number, y: number, anchor: 'start' | 'middle' | 'end', content: string): string {
  return `<text x="${x}" y="${y}" text-anchor="${anchor}">${content.replace(/[<&]/g, ' ')}</text>`
}
