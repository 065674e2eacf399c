/** The blocks of shell commands of a page of the documentation, for tests that run them. */
import { readFileSync } from 'node:fs'

/** What a block needs. `test/containers/run.sh` has the commands of `docker run`. */
type Place = 'machine' | 'kubernetes' | 'docker'

const EXPECT = `expect() { [ "$1" = "$2" ] || { echo "the output is $1, not $2" >&2; exit 1; }; }`

/** `page` is a path from the root of the repository. */
export function shellBlocks(page: string, place: Place): string[] {
  const text = readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8')
  return [...text.matchAll(/^```sh\n(.*?)^```$/gms)]
    .map(([, block = '']) => block)
    .filter((block) => placeOf(block) === place)
}

/**
 * Returns a script for bash. It fails if a command fails, or if its output differs from the comment
 * after it.
 */
export function checkedScript(block: string): string {
  return `set -e\n${EXPECT}\n${block.replace(/^(\S.*?) +# (.*)$/gm, `expect "$$($1)" '$2'`)}`
}

function placeOf(block: string): Place {
  if (/^(kubectl|helm) /m.test(block)) return 'kubernetes'
  return /^(docker|k3d) /m.test(block) ? 'docker' : 'machine'
}
