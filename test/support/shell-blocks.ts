/** The blocks of shell commands of a page of the documentation, for tests that run them. */
import { readFileSync } from 'node:fs'

/** What a block needs. `test/containers/run.sh` has the commands of `docker run`. */
type Place = 'machine' | 'kubernetes' | 'docker'

const EXPECT = `expect() { [ "$1" = "$2" ] || { echo "the output is $1, not $2" >&2; exit 1; }; }`

/** `page` is a path from the root of the repository. */
export function shellBlocks(page: string, place: Place): string[] {
  return blocksOf(read(page)).filter((block) => placeOf(block) === place)
}

/** The blocks between a heading and the next one. Throws if there are none. */
export function sectionBlocks(page: string, heading: string): string[] {
  const section = read(page)
    .split(/^##+ /m)
    .find((text) => text.startsWith(`${heading}\n`))
  const blocks = blocksOf(section ?? '')
  if (blocks.length === 0) throw new Error(`${page} has no commands under "${heading}"`)
  return blocks
}

/** Throws unless `output` has a report of fortio with only successful responses. */
export function requireFortioSuccess(output: string): void {
  const codes = output.match(/^Code .*/gm)?.join('; ') ?? 'no responses'
  if (!/^Code 200 : \d+ \(100\.0 %\)$/.test(codes)) throw new Error(`fortio reports ${codes}`)
}

/**
 * Returns a script for bash. It fails if a command fails, or if its output differs from the comment
 * after it.
 */
export function checkedScript(block: string): string {
  return `set -e\n${EXPECT}\n${block.replace(/^(\S.*?) +# (.*)$/gm, `expect "$$($1)" '$2'`)}`
}

function read(page: string): string {
  return readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8')
}

function blocksOf(text: string): string[] {
  return [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block = '']) => block)
}

function placeOf(block: string): Place {
  if (/^(kubectl|helm) /m.test(block)) return 'kubernetes'
  return /^(docker|k3d) /m.test(block) ? 'docker' : 'machine'
}
