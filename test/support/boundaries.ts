import { ErrorBoundary } from '../../src/requests/error-boundary.ts'

/** For tests in which no request may throw. */
export const THROWING = new ErrorBoundary((error) => {
  throw error
})
