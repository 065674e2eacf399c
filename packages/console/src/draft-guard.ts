/** Asks the user before a change of key, view or page discards text that is not saved. */
import { useLayoutEffect } from 'preact/hooks'

let isUnsaved = false

/** Returns true if all text is saved, or if the user agrees to lose it. */
export function mayDiscardDraft(): boolean {
  return !isUnsaved || confirm('Discard your changes to this value?')
}

/** Protects the draft of the calling component while `isChanged` is true. */
export function useDraftGuard(isChanged: boolean): void {
  useLayoutEffect(() => {
    if (!isChanged) return
    const ask = (event: Event): void => event.preventDefault()
    isUnsaved = true
    addEventListener('beforeunload', ask)
    return () => {
      isUnsaved = false
      removeEventListener('beforeunload', ask)
    }
  }, [isChanged])
}
