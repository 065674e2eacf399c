/**
 * The dialog in which the user confirms a change. It is open while it is rendered. Until the change
 * has ended, the dialog stays open and takes no input, so it shows exactly what was sent.
 */
import type { ComponentChildren, JSX } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'

interface ChangeDialogProps {
  readonly title: string
  /** The label of the button that confirms. */
  readonly action: string
  readonly isDangerous?: boolean
  /** False while the user cannot confirm. */
  readonly isReady?: boolean
  /** The text that is shown during the change. */
  readonly progress: string
  /** Makes the change. Resolves with `null` to close the dialog, or with an error to show in it. */
  readonly run: (form: FormData) => Promise<string | null>
  readonly onClose: () => void
  readonly children: ComponentChildren
}

export function ChangeDialog(props: ChangeDialogProps): JSX.Element {
  const { title, action, isDangerous = false, isReady = true, progress, run, onClose, children } = props
  const dialog = useRef<HTMLDialogElement>(null)
  const [error, setError] = useState('')
  const [isRunning, setIsRunning] = useState(false)
  /** `isRunning` for event handlers, without the delay of a render. */
  const running = useRef(false)
  useLayoutEffect(() => {
    dialog.current?.showModal()
    dialog.current?.querySelector('input')?.select()
  }, [])
  const submit = async (form: HTMLFormElement): Promise<void> => {
    if (running.current) return
    running.current = true
    setIsRunning(true)
    setError('')
    const failure = await run(new FormData(form))
    running.current = false
    setIsRunning(false)
    if (failure === null) dialog.current?.close()
    // The browser's Back button can remove the dialog during the change.
    else if (dialog.current === null) alert(`${action}: ${failure}`)
    else setError(failure)
  }
  // A page cannot always prevent Escape from closing a dialog, so the dialog is opened again.
  const closed = (): void => (running.current ? dialog.current?.showModal() : onClose())
  return (
    <dialog ref={dialog} aria-label={title} onClose={closed}>
      <form
        onBeforeInput={(event) => isRunning && event.preventDefault()}
        onSubmit={(event) => {
          event.preventDefault()
          void submit(event.currentTarget)
        }}
      >
        <h2>{title}</h2>
        {children}
        <p role="status">
          {isRunning && progress}
          <span class="bad">{error}</span>
        </p>
        <div class="actions">
          <button type="button" class="btn" disabled={isRunning} onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class={`btn main ${isDangerous ? 'danger' : ''}`} disabled={isRunning || !isReady}>
            {action}
          </button>
        </div>
      </form>
    </dialog>
  )
}
