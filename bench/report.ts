/** The report: results as Markdown, and their place in a page between two markers. */

export interface Section {
  readonly title: string
  /** Description of the benchmark. */
  readonly text: string
  readonly head: readonly string[]
  readonly rows: readonly (readonly string[])[]
  /** What did not run, and why. */
  readonly leftOut?: readonly string[]
  /** Paragraphs below the table. */
  readonly notes: readonly string[]
  /** An image, which is written next to the page. */
  readonly chart?: { readonly name: string; readonly file: string; readonly svg: string }
}

const NOTHING = '-'

export function sectionText({ title, leftOut = [], text, head, rows, notes, chart }: Section): string {
  const image = chart === undefined ? [] : [`![${chart.name}](${chart.file})`]
  const introduction = [...leftOut.map((what) => `Left out: ${what}.`), text].map(wrapped)
  return [`### ${title}`, ...introduction, ...image, tableText(head, rows), ...notes.map(wrapped)].join('\n\n')
}

function tableText(head: Section['head'], rows: Section['rows']): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

/** Breaks lines at spaces, so that they have at most 100 columns. */
function wrapped(text: string): string {
  return text.replace(/(?=.{101})(.{1,100}) /g, '$1\n')
}

/**
 * Replaces the text between the markers of a part. Throws unless each marker occurs once, in order.
 */
export function withReport(page: string, part: string, content: string): string {
  const [beginMark, endMark] = [`<!-- ${part}: begin -->`, `<!-- ${part}: end -->`]
  const begin = page.split(beginMark)
  const end = page.split(endMark)
  const [before] = begin
  const [, after] = end
  if (
    begin.length !== 2 ||
    end.length !== 2 ||
    before === undefined ||
    after === undefined ||
    page.indexOf(beginMark) > page.indexOf(endMark)
  )
    throw new Error(`the page needs ${beginMark} and ${endMark}, each once`)
  return `${before}${beginMark}\n\n${content.trim()}\n\n${endMark}${after}`
}

/** Formats `84.2 k` or `743 k`. */
export function thousands(perSecond: number | null): string {
  if (perSecond === null) return NOTHING
  return `${(perSecond / 1_000).toFixed(perSecond < 100_000 ? 1 : 0)} k`
}

export function decimals(figure: number | null, digits: number): string {
  return figure === null ? NOTHING : figure.toFixed(digits)
}

/** Formats `1.04 (0.98-1.10)`: median, minimum and maximum of the rounds. */
export function ratioText(
  ratio: { readonly median: number; readonly least: number; readonly most: number } | null,
): string {
  if (ratio === null) return NOTHING
  return `${ratio.median.toFixed(2)} (${ratio.least.toFixed(2)}-${ratio.most.toFixed(2)})`
}
