/** Small UI components that several views of the console use. */
import type { ComponentChildren, JSX } from 'preact'
import { countOf } from '../../../src/lib/words.ts'

/**
 * The number of databases. The constant is a copy of the one in `model/stored-key.ts`, which the
 * browser cannot import because it needs Node.js.
 */
export const DATABASES = 16

export const PROTOCOL_NAMES: Readonly<Record<string, string>> = {
  resp: 'RESP',
  http: 'HTTP',
  grpc: 'gRPC',
  text: 'text',
}

export type IconName = 'ok' | 'warn' | 'bad' | 'gone'

/** Each icon has its own shape, because not every user can tell the colours apart. */
const ICONS: Readonly<Record<IconName, JSX.Element>> = {
  ok: (
    <>
      <circle cx="8" cy="8" r="7" fill="none" stroke="currentColor" stroke-width="1.6" />
      <path d="M4.8 8.3l2.2 2.2 4.2-4.8" fill="none" stroke="currentColor" stroke-width="1.6" />
    </>
  ),
  gone: (
    <>
      <circle cx="8" cy="8" r="7" fill="none" stroke="currentColor" stroke-width="1.6" />
      <path d="M4.8 8h6.4" stroke="currentColor" stroke-width="1.6" />
    </>
  ),
  warn: (
    <>
      <path d="M8 1.6L15 14H1z" fill="none" stroke="currentColor" stroke-width="1.6" stroke-linejoin="round" />
      <path d="M8 6v4M8 11.2v1.4" stroke="currentColor" stroke-width="1.6" />
    </>
  ),
  bad: (
    <>
      <path d="M5 1h6l4 4v6l-4 4H5l-4-4V5z" fill="currentColor" />
      <path d="M5.4 5.4l5.2 5.2M10.6 5.4l-5.2 5.2" stroke="var(--panel)" stroke-width="1.7" />
    </>
  ),
}

export function Icon({ name }: { readonly name: IconName }): JSX.Element {
  return (
    <svg class={`ico ${name}`} viewBox="0 0 16 16" aria-hidden="true">
      {ICONS[name]}
    </svg>
  )
}

/**
 * Gives each member a number, which also selects its colour, so that the member looks the same in
 * all views.
 */
export class MemberNumbers {
  readonly #numbers = new Map<string, number>()

  constructor(names: readonly string[]) {
    const ordinals = names.map((name) => Number(/-(\d{1,2})$/.exec(name)?.[1] ?? Number.NaN))
    const areDistinct = new Set(ordinals).size === names.length && !ordinals.some(Number.isNaN)
    for (const [i, name] of names.entries()) this.#numbers.set(name, areDistinct ? (ordinals[i] as number) : i)
  }

  has(name: string): boolean {
    return this.#numbers.has(name)
  }

  of(name: string): number {
    return this.#numbers.get(name) ?? 0
  }
}

/**
 * The number of colours for members. With more members, colours repeat, but the numbers still
 * differ.
 */
export const MEMBER_COLOURS = 6

export function MemberTag({ number }: { readonly number: number }): JSX.Element {
  return (
    <span class={`m m${number % MEMBER_COLOURS}`} aria-hidden="true">
      {number}
    </span>
  )
}

export function MemberName({ name, numbers }: { readonly name: string; readonly numbers: MemberNumbers }): JSX.Element {
  return (
    <span class="nowrap">
      {numbers.has(name) && <MemberTag number={numbers.of(name)} />}
      {name}
    </span>
  )
}

interface PanelProps {
  readonly title: string
  readonly note?: ComponentChildren
  readonly control?: JSX.Element
  readonly children: ComponentChildren
  readonly class?: string
}

export function Panel({ title, note, control, children, class: name = '' }: PanelProps): JSX.Element {
  return (
    <section class={`panel ${name}`} aria-label={title}>
      <header>
        <h2>{title}</h2>
        {note !== undefined && <span class="dim">{note}</span>}
        {control}
      </header>
      {children}
    </section>
  )
}

/** A horizontal bar that is filled to `share`, from 0 to 1. */
export function Bar({ share, class: name = '' }: { readonly share: number; readonly class?: string }): JSX.Element {
  return (
    <span class={`bar ${name}`}>
      <i style={{ width: `${Math.min(100, share * 100)}%` }} />
    </span>
  )
}

interface DatabaseChoiceProps {
  readonly value: number
  /** The number of keys in each database, as far as it is known. */
  readonly sizes?: readonly number[]
  readonly onChange: (database: number) => void
}

export function DatabaseChoice({ value, sizes = [], onChange }: DatabaseChoiceProps): JSX.Element {
  return (
    <select
      class="field database"
      aria-label="Database"
      value={value}
      onChange={(event) => onChange(Number(event.currentTarget.value))}
    >
      {Array.from({ length: DATABASES }, (_, database) => (
        <option key={database} value={database}>
          Database {database}
          {sizes[database] ? `, ${countOf(sizes[database], 'key')}` : ''}
        </option>
      ))}
    </select>
  )
}

interface SwitchProps<T extends string> {
  readonly label: string
  readonly options: Readonly<Record<T, string>>
  readonly value: T
  readonly onChange: (value: T) => void
}

/** Renders a row of buttons of which exactly one is selected, like radio buttons. */
export function Switch<T extends string>({ label, options, value, onChange }: SwitchProps<T>): JSX.Element {
  return (
    // biome-ignore lint/a11y/useSemanticElements: browsers lay out fieldsets differently
    <span class="seg" role="group" aria-label={label}>
      {(Object.entries(options) as [T, string][]).map(([option, text]) => (
        <button type="button" key={option} aria-pressed={option === value} onClick={() => onChange(option)}>
          {text}
        </button>
      ))}
    </span>
  )
}
