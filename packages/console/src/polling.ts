/** Repeats a request while its view is shown and the tab is visible. */
import { useEffect, useRef, useState } from 'preact/hooks'
import { type ApiError, logins } from './api.ts'

interface Polled<Value> {
  /** The last successful response, which is kept after an error. */
  readonly value: Value | null
  readonly error: ApiError | null
  /** When the last response arrived, by the browser's `Date.now()`. */
  readonly heardMs: number
}

/**
 * Calls `load` every `intervalMs`, one request at a time. Only the `load` of the first render is
 * used. Polling stops after a response with status 401 or 403, because each attempt would ask for
 * the password again and add a line to the audit log. After 401, it resumes when the user has
 * logged in for another request.
 */
export function usePolling<Value>(load: () => Promise<Value>, intervalMs: number): Polled<Value> {
  const [state, setState] = useState<Polled<Value>>({ value: null, error: null, heardMs: Date.now() })
  const first = useRef(load)
  useEffect(() => {
    let timer = 0
    let isAsking = false
    const shown = new AbortController()
    const ask = async (): Promise<void> => {
      clearTimeout(timer)
      if (document.hidden || isAsking || shown.signal.aborted) return
      isAsking = true
      try {
        setState({ value: await first.current(), error: null, heardMs: Date.now() })
      } catch (error) {
        setState((last) => ({ ...last, error: error as ApiError }))
        if ((error as ApiError).status === 403) return
        if ((error as ApiError).status === 401)
          await new Promise((resolve) => logins.addEventListener('accepted', resolve, { once: true }))
      }
      isAsking = false
      timer = setTimeout(ask, intervalMs)
    }
    document.addEventListener('visibilitychange', () => void ask(), { signal: shown.signal })
    void ask()
    return () => shown.abort()
  }, [intervalMs])
  return state
}
