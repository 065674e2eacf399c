/**
 * `npm run check` part: prose in documents and comments wraps at 100 columns. Prints each longer
 * line. Exempt are tables, code blocks, link definitions, and lines without a space after column
 * 20, such as long URLs.
 */
import { globSync, readFileSync } from 'node:fs'

const MAX_COLUMNS = 100
const DOCUMENTS = ['*.md', 'docs/**/*.md', 'charts/**/*.md', 'packages/client/*.md', 'test/cluster/*.md']
const SOURCES = ['{src,packages}/**/*.{ts,tsx}', 'test/**/*.ts', 'bench/**/*.ts', 'scripts/**/*.ts']
const isGenerated = (path: string): boolean => /node_modules|\/dist\/|^src\/generated\//.test(path)

let found = 0

for (const path of globSync(DOCUMENTS).filter((path) => !isGenerated(path))) {
  let isCode = false
  check(path, (line) => {
    if (line.trimStart().startsWith('```')) isCode = !isCode
    return !isCode && !/^\s*\||^ {4}/.test(line)
  })
}
// Two spaces after the asterisk begin a code block.
for (const path of globSync(SOURCES).filter((path) => !isGenerated(path)))
  check(path, (line) => /^\s*(?:\/\/|\/?\*{1,2}(?! {2}| \|))/.test(line))

process.exitCode = found === 0 ? 0 : 1

function check(path: string, isProse: (line: string) => boolean): void {
  for (const [index, line] of readFileSync(path, 'utf8').split('\n').entries()) {
    if (!isProse(line) || line.length <= MAX_COLUMNS || !line.slice(20).includes(' ')) continue
    console.error(`${path}:${index + 1}: ${line.length} columns, ${MAX_COLUMNS} allowed`)
    found++
  }
}
