/** A bar chart of requests per second. Each kind of request has a scale of its own. */
import { thousands } from './report.ts'

export interface BarGroup {
  readonly title: string
  /** By server. `null` if it was not measured. */
  readonly perSecond: readonly (number | null)[]
}

const [WIDTH, LEFT, LONGEST_BAR] = [840, 200, 440]
const [BAR_HEIGHT, GAP] = [14, 12]
const OWN_COLOUR = '#0072b2'
const RIVAL_COLOUR = '#aaa'

/** The first server stands out. With `relative`, the figures are ratios on one scale. */
export function throughputChart(
  servers: readonly string[],
  groups: readonly BarGroup[],
  relative?: { readonly name: string; readonly most: number },
): string {
  const elements: string[] = []
  let y = GAP
  for (const { title, perSecond } of groups) {
    const most = relative?.most ?? Math.max(...perSecond.map((rate) => rate ?? 0))
    elements.push(text(LEFT - 8, y + BAR_HEIGHT - 3, 'end', title.replaceAll('`', '')))
    for (const [i, rate] of perSecond.entries()) {
      if (rate === null) continue
      const width = Math.round((LONGEST_BAR * rate) / most)
      const colour = i === 0 ? OWN_COLOUR : RIVAL_COLOUR
      const label = relative ? rate.toFixed(1) : `${thousands(rate)}/s`
      elements.push(
        `<rect x="${LEFT}" y="${y}" width="${width}" height="${BAR_HEIGHT - 2}" fill="${colour}"/>`,
        text(LEFT + width + 6, y + BAR_HEIGHT - 3, 'start', `${label}, ${servers[i]}`),
      )
      y += BAR_HEIGHT
    }
    y += GAP
  }
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${y}" font-family="sans-serif" font-size="12">`,
    `<title>${relative?.name ?? 'Requests per second'}</title>`,
    `<rect width="${WIDTH}" height="${y}" fill="#fff"/>`,
    ...elements,
    '</svg>\n',
  ].join('\n')
}

function text(x: number, y: number, anchor: 'start' | 'end', content: string): string {
  return `<text x="${x}" y="${y}" text-anchor="${anchor}">${content.replace(/[<&]/g, ' ')}</text>`
}
