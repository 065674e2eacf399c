import { readdirSync, readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { describedAlerts } from '../../scripts/tables/alerts.ts'
import { describedMetrics } from '../../scripts/tables/metrics.ts'
import { Metrics } from '../../src/observability/index.ts'

const test = suite('alerts and dashboard')

const root = new URL('../../', import.meta.url)
const text = (path: string): string => readFileSync(new URL(path, root), 'utf8')
const RUNBOOKS = 'docs/operating/runbooks/'

interface Sampled {
  readonly kind: string
  /** Label names of the samples. `null` for metrics of Node.js, which have no description. */
  readonly labels: readonly string[] | null
}

/** Returns all metric names of a member. */
async function sampled(): Promise<ReadonlyMap<string, Sampled>> {
  const found = new Map<string, Sampled>()
  for (const { name, kind, labels } of describedMetrics()) {
    if (kind !== 'histogram') found.set(name, { kind, labels })
    else
      for (const suffix of ['bucket', 'sum', 'count'])
        found.set(`${name}_${suffix}`, { kind: 'counter', labels: [...labels, 'le'] })
  }
  const node = new Metrics('0')
  node.observeProcess()
  for (const [, name = '', kind = ''] of (await node.text()).matchAll(/^# TYPE (\S+) (\S+)$/gm)) {
    const names = kind === 'histogram' ? ['bucket', 'sum', 'count'].map((suffix) => `${name}_${suffix}`) : [name]
    for (const each of names)
      if (!found.has(each)) found.set(each, { kind: kind === 'gauge' ? kind : 'counter', labels: null })
  }
  return found
}

/** Returns the metrics in a query with their labels, and whether a rate is used. */
function uses(expressions: string): readonly { name: string; matched: readonly string[]; rated: boolean }[] {
  return [
    ...expressions.matchAll(/((?:rate|increase|changes)\()?((?:jackdaw|process|nodejs)_[a-z0-9_]+)(?:\{([^}]*)\})?/g),
  ].map(([, rate, name = '', matchers = '']) => ({
    name,
    matched: [...matchers.matchAll(/([a-z_]+)=?[=!]~?"/g)].map(([, label = '']) => label),
    rated: rate !== undefined && rate !== 'changes(',
  }))
}

function dashboardExpressions(): string {
  const dashboard = JSON.parse(text('charts/jackdaw/dashboards/jackdaw.json'))
  const panels = dashboard.panels.flatMap(({ targets = [] }: { targets?: { expr: string }[] }) =>
    targets.map(({ expr }) => expr),
  )
  const variables = dashboard.templating.list.map(({ query }: { query: string | { query: string } }) =>
    typeof query === 'string' ? '' : query.query,
  )
  return [...panels, ...variables, ...dashboard.annotations.list.map(({ expr }: { expr: string }) => expr)].join('\n')
}

const alertExpressions = (): string =>
  text('charts/jackdaw/alerts.yaml')
    .replace(/^ {4}\w+: .*$/gm, '')
    .replaceAll('<selector>', 'namespace="a",pod="b"')

for (const [what, expressions] of [
  ['alert', alertExpressions],
  ['panel', dashboardExpressions],
] as const) {
  test(`every metric in an ${what} exists with its labels, and only counters have rates`, async () => {
    const known = await sampled()
    const used = uses(expressions())
    assert.ok(used.length > 10)
    for (const { name, matched, rated } of used) {
      const metric = known.get(name)
      assert.ok(metric !== undefined, name)
      // Prometheus adds `pod` and `namespace`.
      const labels = metric?.labels ?? matched
      for (const label of matched)
        assert.ok(['pod', 'namespace', ...labels].includes(label), `${name} has no label ${label}`)
      assert.ok(!rated || metric?.kind === 'counter', `${name} is no counter`)
    }
  })
}

test('every alert has a runbook, and every runbook an alert', () => {
  const sections = readdirSync(new URL(RUNBOOKS, root)).flatMap((page) =>
    [...text(RUNBOOKS + page).matchAll(/^## (.+)/gm)].map(([, name = '']) => `${name} ${page}#${name.toLowerCase()}`),
  )
  const links = describedAlerts().map(({ name, runbook }) => `${name} ${runbook}`)
  assert.equal(links.toSorted(), sections.toSorted())
})

test('every alert has a severity', () => {
  for (const { name, severity } of describedAlerts())
    assert.ok(['critical', 'warning', 'info'].includes(severity), name)
})

test('alerts and panels select one release, because a namespace may have several', () => {
  const { panels, annotations } = JSON.parse(text('charts/jackdaw/dashboards/jackdaw.json'))
  const expressions: string[] = [...panels, annotations].flatMap(({ targets = [], list = [] }) =>
    [...targets, ...list].map(({ expr }: { expr: string }) => expr),
  )
  assert.ok(expressions.length > 30)
  for (const [selector] of expressions.join('\n').matchAll(/\{[^}]*\}/g))
    assert.ok(selector.includes('pod=~"$release-[0-9]+"'), selector)
  for (const [name] of expressions.join('\n').matchAll(/(?:jackdaw|process|nodejs)_[a-z0-9_]+(?!\{|[a-z0-9_])/g))
    assert.unreachable(`${name} is asked of all releases`)
  const alerts = text('charts/jackdaw/alerts.yaml').replace(/^ {4}\w+: .*$|^#.*$/gm, '')
  for (const [selector] of alerts.matchAll(/(?:jackdaw|process|nodejs)_[a-z0-9_]+(?:\{[^}]*\})?/g))
    assert.ok(selector.includes('<selector>'), selector)
})

test('every panel has its own id', () => {
  const { panels } = JSON.parse(text('charts/jackdaw/dashboards/jackdaw.json'))
  assert.is(new Set(panels.map(({ id }: { id: number }) => id)).size, panels.length)
})

test.run()
