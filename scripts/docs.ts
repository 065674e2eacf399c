/**
 * `npm run check` part: the documentation points at things that exist.
 *
 * - Relative links, images and anchors in Markdown files resolve, as they do on GitHub.
 * - A source path in backticks is the end of the path of a file or folder.
 * - A page that any file names by its path from the root exists.
 * - Each page of the documentation is reachable from the index.
 * - A block of shell commands can be pasted into zsh, whose prompt has no comments, and which
 *   refuses a pattern that matches no file.
 *
 * Links to other hosts are not checked, so the script needs no network.
 */
import { globSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import Slugger from 'github-slugger'
import { marked, type Token } from 'marked'

const INDEX = 'docs/README.md'

const URL_WITH_SCHEME = /^[a-z][a-z+.-]*:/i
const SOURCE_FILE = /^[\w.][\w./-]*\.(?:ts|tsx|mjs|proto|sh|wasm|md)$/
const SOURCE_FOLDER = /^(?:(?:src|packages|test|bench|scripts|charts|examples|proto)\/[\w./-]*|(?:[\w-]+\/)+)$/
/** Not after a slash, which would make it a part of a URL or an HTTP route. */
const PAGE_PATH = /(?<![\w/])docs\/[\w./#-]*\w/g
const QUOTED = /'[^']*'|"[^"]*"/g
const COMMENT_OR_PATTERN = /(?<=^|\s)#.*|\S*[\w/][?[]\S*/g

interface Page {
  readonly anchors: Set<string>
  /** Relative links and images, as paths from the root with their anchors. */
  readonly targets: string[]
  readonly codeSpans: string[]
  readonly shellBlocks: string[]
}

/**
 * Returns a message for each problem. `files` has the text of each file, by its path from the root.
 */
export function documentationProblems(files: ReadonlyMap<string, string>): string[] {
  const paths = new Set(files.keys().flatMap(withFolders))
  const pages = new Map<string, Page>()
  for (const [path, text] of files) if (path.endsWith('.md')) pages.set(path, parse(path, text))

  const resolves = (target: string): boolean => {
    const [path = '', anchor] = target.split('#')
    return paths.has(path) && (anchor === undefined || (pages.get(path)?.anchors.has(anchor) ?? true))
  }
  const endsAPath = (span: string): boolean =>
    paths.values().some((path) => `/${path}`.endsWith(`/${span.replace(/\/$/, '')}`))

  // A set also iterates over what is added meanwhile.
  const reachable = new Set([INDEX])
  for (const path of reachable) {
    if (!path.startsWith('docs/')) continue
    for (const target of pages.get(path)?.targets ?? []) reachable.add(target.replace(/#.*/, ''))
  }

  const problems = new Set<string>()
  for (const [path, text] of files) {
    const page = pages.get(path)
    for (const target of [...(page?.targets ?? []), ...(text.match(PAGE_PATH) ?? [])]) {
      if (!resolves(target)) problems.add(`${path}: ${target} does not exist`)
    }
    if (page === undefined) continue
    for (const span of page.codeSpans) {
      const isPath = SOURCE_FILE.test(span) || SOURCE_FOLDER.test(span)
      if (isPath && !endsAPath(span)) problems.add(`${path}: ${span} does not exist`)
    }
    for (const block of page.shellBlocks) {
      for (const text of block.replace(QUOTED, "''").match(COMMENT_OR_PATTERN) ?? [])
        problems.add(`${path}: ${text} cannot be pasted into zsh`)
    }
    if (path.startsWith('docs/') && !reachable.has(path)) problems.add(`${path}: not reachable from ${INDEX}`)
  }
  return [...problems]
}

function parse(path: string, text: string): Page {
  const page: Page = { anchors: new Set(), targets: [], codeSpans: [], shellBlocks: [] }
  const slugger = new Slugger()
  void marked.walkTokens(marked.lexer(text), (token) => {
    if (token.type === 'heading') page.anchors.add(slugger.slug(plainText(token)))
    if (token.type === 'codespan') page.codeSpans.push(token.text)
    if (token.type === 'code' && token.lang === 'sh') page.shellBlocks.push(token.text)
    if ((token.type === 'link' || token.type === 'image') && !URL_WITH_SCHEME.test(token.href)) {
      const href = decodeURI(token.href).replace(/\/(?=#|$)/, '')
      page.targets.push(href.startsWith('#') ? path + href : posix.join(posix.dirname(path), href))
    }
  })
  return page
}

function plainText(token: Token): string {
  if ('tokens' in token && token.tokens !== undefined) return token.tokens.map(plainText).join('')
  return 'text' in token ? token.text : ''
}

/** Returns `a`, `a/b` and `a/b/c` for `a/b/c`. */
function withFolders(path: string): string[] {
  return path.split('/').map((_, index, names) => names.slice(0, index + 1).join('/'))
}

if (import.meta.main) {
  const entries = globSync(['*', '{.ci,bench,bin,charts,docs,examples,lint,packages,proto,scripts,src,test}/**'], {
    exclude: ['**/node_modules', 'packages/*/dist'],
    withFileTypes: true,
  })
  const paths = entries
    .filter((entry) => entry.isFile())
    .map((entry) => posix.relative('.', posix.join(entry.parentPath, entry.name)))
  const problems = documentationProblems(new Map(paths.map((path) => [path, readFileSync(path, 'utf8')])))
  for (const problem of problems) console.error(problem)
  process.exitCode = problems.length === 0 ? 0 : 1
}
