/**
 * Signals. SIGTERM, SIGINT and SIGQUIT stop the member. SIGHUP and SIGUSR2 are ignored, because a
 * closed terminal or log rotation sends them, and their default is to end the process. Redis
 * ignores SIGHUP too.
 *
 * `main.ts` imports this file first. The kernel drops signals without a handler for process 1. A
 * pod that is deleted while the other modules are loaded would otherwise run until it is killed.
 */

/**
 * Until `whenAskedToStop` is called, a signal exits at once, because nothing has started that needs
 * an orderly stop.
 */
let listener = (): void => process.exit(0)

for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT']) process.on(signal, () => listener())
for (const signal of ['SIGHUP', 'SIGUSR2']) process.on(signal, () => {})

/** Calls `stop` for each signal that stops the member, also for a second one. */
export function whenAskedToStop(stop: () => void): void {
  listener = stop
}
