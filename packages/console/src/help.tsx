/** Keyboard shortcuts and their list. */
import type { JSX, RefObject } from 'preact'
import { useEffect, useRef } from 'preact/hooks'

const STORED = 'jackdaw-shortcuts'

const SHORTCUTS: readonly (readonly [keys: string, text: string])[] = [
  ['1 2', 'Overview, Keys'],
  ['3 4', 'Top, Explain'],
  ['/', 'Search keys'],
  ['j k', 'Next and previous key'],
  ['Enter', 'Open the typed key'],
  ['m', 'Charts by member'],
  ['← →', 'Move the chart cursor'],
  ['t', 'Theme: auto, light, dark'],
  ['?', 'This list'],
]

function areOn(): boolean {
  return localStorage.getItem(STORED) !== 'off'
}

/**
 * Registers keyboard shortcuts: `actions` maps the name of a keyboard key to its handler. Key
 * presses in text fields and dialogs are ignored.
 */
export function useShortcuts(actions: Readonly<Record<string, (event: KeyboardEvent) => void>>): void {
  const latest = useRef(actions)
  latest.current = actions
  useEffect(() => {
    const pressed = (event: KeyboardEvent): void => {
      const target = event.target as HTMLElement
      if (
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        target.closest('input, textarea, select, dialog[open]') !== null
      )
        return
      if (areOn() || event.key === '?') latest.current[event.key]?.(event)
    }
    addEventListener('keydown', pressed)
    return () => removeEventListener('keydown', pressed)
  }, [])
}

export function Help({ dialog }: { readonly dialog: RefObject<HTMLDialogElement | null> }): JSX.Element {
  return (
    <dialog ref={dialog} aria-label="Keyboard shortcuts">
      <h2>Keyboard shortcuts</h2>
      <dl class="short">
        {SHORTCUTS.map(([keys, text]) => (
          <div key={keys}>
            <dt>
              {keys.split(' ').map((key) => (
                <kbd key={key}>{key}</kbd>
              ))}
            </dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
      <label>
        <input
          type="checkbox"
          defaultChecked={areOn()}
          onChange={(event) => localStorage.setItem(STORED, event.currentTarget.checked ? 'on' : 'off')}
        />{' '}
        Single-key shortcuts
      </label>
      <div class="actions">
        <button type="button" class="btn" onClick={() => dialog.current?.close()}>
          Close
        </button>
      </div>
    </dialog>
  )
}
