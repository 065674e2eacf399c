/** Generates the table of alerts from charts/jackdaw/alerts.yaml. */
import { readFileSync } from 'node:fs'
import { code, table } from './markdown.ts'

const ALERT =
  /^- alert: Jackdaw(?<name>\w+)\n {2}expr: [\s\S]*?\n {2}for: (?<lasting>\w+)\n {2}labels: \{ severity: (?<severity>\w+) \}\n {2}annotations:\n {4}summary: (?<summary>.+)\n {4}runbook_url: (?<runbook>.+)$/gm

export interface Alert {
  readonly name: string
  readonly severity: string
  /** Duration of the condition, such as `5m`. */
  readonly lasting: string
  readonly summary: string
  /** Page and anchor in docs/operating/runbooks. */
  readonly runbook: string
}

export function alerts(): string {
  const rows = describedAlerts().map(({ name, severity, lasting, summary, runbook }) => [
    `[${code(name)}](runbooks/${runbook})`,
    severity,
    lasting,
    summary,
  ])
  return table(['alert', 'severity', 'for', 'when'], rows)
}

/** In the order of the file. */
export function describedAlerts(): readonly Alert[] {
  const text = readFileSync(new URL('../../charts/jackdaw/alerts.yaml', import.meta.url), 'utf8')
  const found = [...text.matchAll(ALERT)].map(
    ({ groups: { name = '', severity = '', lasting = '', summary = '', runbook = '' } = {} }) => ({
      name: `Jackdaw${name}`,
      severity,
      lasting,
      summary,
      runbook,
    }),
  )
  const count = text.match(/^- alert:/gm)?.length
  if (found.length !== count)
    throw new Error(`alerts.yaml has ${count} alerts, of which ${found.length} are in the form that is read here`)
  return found
}
