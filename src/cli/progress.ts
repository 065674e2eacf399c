/** Progress bar on stderr, if stderr is a terminal. */
import cliProgress from 'cli-progress'
import type { Terminal } from './terminal.ts'

export interface Progress {
  /** Sets the completed amount, in the same unit as the total. */
  update(done: number): void
  /** Ends the updates. The bar stays visible. */
  stop(): void
}

/**
 * Starts a progress bar. `unit` labels the numbers, such as `keys`. If `total` is null, only the
 * completed amount is shown.
 */
export function startProgress(terminal: Terminal, total: number | null, unit: string): Progress {
  if (!terminal.watched) return { update: () => {}, stop: () => {} }
  const format =
    total === null
      ? `{value} ${unit} | {duration_formatted}`
      : `{bar} {percentage}% | {value}/{total} ${unit} | {eta_formatted} left`
  const bar = new cliProgress.SingleBar(
    { format, hideCursor: false, gracefulExit: false, stream: process.stderr },
    cliProgress.Presets.shades_classic,
  )
  bar.start(total ?? 0, 0)
  return {
    update: (done) => {
      // The total may be too low if keys are added during the command.
      if (total !== null && done > bar.getTotal()) bar.setTotal(done)
      bar.update(done)
    },
    stop: () => bar.stop(),
  }
}
