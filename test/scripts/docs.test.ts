import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { documentationProblems } from '../../scripts/docs.ts'

const test = suite('scripts/docs')

/** Paths are built from this, so that the check does not look for them in the repository. */
const DOCS = 'docs'
const PAGE = `${DOCS}/guides/a.md`

/** Checks a repository with an index that links to one page with this text. */
function problems(text: string, others: Record<string, string> = {}): string[] {
  const files = {
    [`${DOCS}/README.md`]: '# Index\n[a](guides/a.md)',
    [PAGE]: text,
    'src/cache/cache.ts': '',
    ...others,
  }
  return documentationProblems(new Map(Object.entries(files)))
}

test('links to files, folders, headings and other hosts are accepted', () => {
  const text = [
    '## `kubectl apply`, or [Argo CD](https://example.com/none)',
    '## Twice',
    '## Twice',
    '[a](#kubectl-apply-or-argo-cd) [b](#twice-1) [c](../README.md#index) [d](../../src/cache/)',
  ]
  assert.equal(problems(text.join('\n')), [])
})

test('a missing file, image or anchor is reported, also in a table and across lines', () => {
  assert.equal(problems('[two\nlines](b.md)'), [`${PAGE}: ${DOCS}/guides/b.md does not exist`])
  assert.equal(problems('![image](a.png)'), [`${PAGE}: ${DOCS}/guides/a.png does not exist`])
  assert.equal(problems('| a |\n|---|\n| [b](../README.md#b) |'), [`${PAGE}: ${DOCS}/README.md#b does not exist`])
})

test('a code block has neither links nor headings', () => {
  assert.equal(problems('```python\n# comment\n[a](b.md)\n```\n[c](#comment)'), [
    `${PAGE}: ${PAGE}#comment does not exist`,
  ])
})

test('a block for the shell has no comment and no unquoted pattern', () => {
  const inBlock = (line: string): string[] => problems(`\`\`\`sh\n${line}\n\`\`\``)
  assert.equal(inBlock(`curl 'host/?a=1' -d "a # b"`), [])
  for (const text of ['# one', 'host/?a=1', 'hosts[0]=a'])
    assert.equal(inBlock(`curl ${text}`), [`${PAGE}: ${text} cannot be pasted into zsh`])
})

test('a source path in backticks must be the end of an existing path', () => {
  assert.equal(problems('`cache/cache.ts`, `cache.ts`, `src/cache`, `cache/`, `application/json`, `/v1/keys/`'), [])
  for (const path of ['store/cache.ts', 'ache.ts', 'src/store', 'store/']) {
    assert.equal(problems(`\`${path}\``), [`${PAGE}: ${path} does not exist`])
  }
})

test('a page that a source file names must exist, but an HTTP route is no page', () => {
  assert.equal(problems('', { 'src/a.ts': `// See ${PAGE}.\nget('/${DOCS}/start.js')` }), [])
  assert.equal(problems('', { 'src/a.ts': `// See ${DOCS}/b.md.` }), [`src/a.ts: ${DOCS}/b.md does not exist`])
})

test('each page is reachable from the index, directly or through other pages', () => {
  const other = `${DOCS}/guides/b.md`
  assert.equal(problems('[b](b.md)', { [other]: '' }), [])
  assert.equal(problems('', { [other]: '[b](b.md)' }), [`${other}: not reachable from ${DOCS}/README.md`])
})

test.run()
