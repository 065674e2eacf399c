/**
 * Rewrites: changes to the source of the product, applied when it is loaded. Each one replaces a
 * snippet of one file under `src/`, which must contain it exactly once. Rewrites apply to modules
 * that are imported after `rewrite` was called, so the caller uses `await import()`.
 *
 * A module whose URL ends with `?version=other` belongs to a second program with its own rewrites,
 * and so do its imports from `src/`. Two versions of the product can therefore run in one process.
 */
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { fileURLToPath } from 'node:url'
import type { NodeCode } from '../../support/cluster.ts'

export interface Rewrite {
  /** Under `src/`. */
  readonly file: string
  readonly find: string
  readonly replace: string
}

export type Mutant = {
  /** What users would see with the wrong rule. */
  readonly consequence: string
  readonly rewrites: readonly Rewrite[]
} & (
  | { readonly seed: number; readonly severalKeys?: SeveralKeysFlags }
  | { readonly file: string; readonly test: string }
)

/** Selects `--several-keys`. A fault and a few kinds of requests make the search short. */
interface SeveralKeysFlags {
  readonly fault?: string
  readonly kinds?: string
  readonly hot?: boolean
}

const SOURCE = new URL('../../../src/', import.meta.url).href
const OTHER = '?version=other'

/** The other program. Its rewrites must be set before. */
export async function otherProgram(): Promise<NodeCode> {
  const node = '../../../src/node/node.ts?version=other'
  const membership = '../../../src/membership/index.ts?version=other'
  return {
    ...((await import(node)) as Pick<NodeCode, 'Node'>),
    ...((await import(membership)) as Pick<NodeCode, 'Swim'>),
  }
}

/**
 * Applies these rewrites to modules that are loaded from now on. Throws if a file does not contain
 * a snippet exactly once.
 */
export function rewrite(rewrites: readonly Rewrite[], program: 'this' | 'other' = 'this'): void {
  const files = new Map<string, Rewrite[]>()
  for (const one of rewrites) files.set(one.file, [...(files.get(one.file) ?? []), one])
  const sources = new Map([...files].map(([file, list]) => [sourceUrl(file, program), rewritten(file, list)]))
  registerHooks({
    resolve(specifier, context, nextResolve) {
      const resolved = nextResolve(specifier, context)
      // Another call of `rewrite` may have added the suffix.
      if (!context.parentURL?.endsWith(OTHER) || !resolved.url.startsWith(SOURCE) || resolved.url.endsWith(OTHER))
        return resolved
      return { ...resolved, url: `${resolved.url}${OTHER}` }
    },
    load(url, context, nextLoad) {
      const source = sources.get(url)
      return source === undefined ? nextLoad(url, context) : { format: 'module-typescript', source, shortCircuit: true }
    },
  })
}

function sourceUrl(file: string, program: 'this' | 'other'): string {
  return `${SOURCE}${file}${program === 'other' ? OTHER : ''}`
}

function rewritten(file: string, rewrites: readonly Rewrite[]): string {
  let source = readFileSync(fileURLToPath(`${SOURCE}${file}`), 'utf8')
  for (const { find, replace } of rewrites) {
    const found = source.split(find).length - 1
    if (found !== 1) throw new Error(`${file}: a rewrite looks for one ${JSON.stringify(find)}, and there are ${found}`)
    source = source.replace(find, () => replace)
  }
  return source
}
