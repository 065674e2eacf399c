/** The blocks of shell commands of a page of the documentation, for tests that run them. */
import { readFileSync } from 'node:fs'

/** What a block needs. `test/containers/run.sh` has the commands of `docker run`. */
type Place = 'machine' | 'kubernetes' | 'docker'

export interface ShellBlock {
  readonly commands: string
  /** From the block of `text` directly below the commands. Empty if there is none. */
  readonly output: string
}

/** `page` is a path from the root of the repository. */
export function shellBlocks(page: string, place: Place): ShellBlock[] {
  return blocksOf(read(page)).filter((block) => placeOf(block) === place)
}

/** The blocks between a heading and the next one, also in lists. Throws if there are none. */
export function sectionBlocks(page: string, heading: string): ShellBlock[] {
  const section = read(page)
    .split(/^##+ /m)
    .find((text) => text.startsWith(`${heading}\n`))
  const blocks = blocksOf(section?.replace(/^ {3}```sh\n.*?```$/gms, (block) => block.replace(/^ {3}/gm, '')) ?? '')
  if (blocks.length === 0) throw new Error(`${page} has no commands under "${heading}"`)
  return blocks
}

/** Throws unless `output` has reports of fortio, and they have only successful responses. */
export function requireFortioSuccess(output: string): void {
  const codes = output.match(/^Code .*/gm)?.join('; ') ?? 'no responses'
  if (!/^(Code 200 : \d+ \(100\.0 %\)(; |$))+$/.test(codes)) throw new Error(`fortio reports ${codes}`)
}

/**
 * Returns a script for bash. It fails if a command fails, or if a terminal does not show exactly
 * the output of the block. `script` provides the terminal: redis-cli prints differently to a pipe.
 * A block with output runs in `shell`.
 */
export function checkedScript({ commands, output }: ShellBlock, shell: string = '$BASH'): string {
  const script = `set -e\n${commands}`
  if (output === '') return script
  return `set -o pipefail
SHELL=${shell} script --quiet --return --command ${quoted(script)} /dev/null </dev/null |
  diff --unified --strip-trailing-cr <(printf %s ${quoted(output)}) - >&2`
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`
}

function read(page: string): string {
  return readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8')
}

function blocksOf(text: string): ShellBlock[] {
  const matches = text.matchAll(/^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?/gms)
  return Array.from(matches, ([, commands = '', output = '']) => ({ commands, output }))
}

function placeOf({ commands }: ShellBlock): Place {
  if (/^(kubectl|helm) /m.test(commands)) return 'kubernetes'
  return /^(docker|k3d) /m.test(commands) ? 'docker' : 'machine'
}
