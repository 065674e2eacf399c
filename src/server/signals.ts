/**
 * Signals. SIGTERM, SIGINT and SIGQUIT stop the member. SIGHUP and SIGUSR2 are ignored, because a
 * closed terminal or log rotation sends them, and their default is to end the process. Redis
 * ignores SIGHUP too.
 *
 * `main.ts` imports this file first. In a container, the server is process 1, for which the kernel
 * drops every signal that has no handler. Without the early import, a pod that is deleted while the
 * other modules are still loading would run until it is killed.
 */

/**
 * Until `whenAskedToStop` is called, a signal exits at once, because nothing has started that needs
 * an orderly stop.
 */
let listener = (): void => process.exit(0)

for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT']) process.on(signal, () => listener())
for (const signal of ['SIGHUP', 'SIGUSR2']) process.on(signal, () => {})

/**
 * Registers `stop` as the handler for SIGTERM, SIGINT and SIGQUIT. It is called for every such
 * signal, not only for the first.
 */
export function whenAskedToStop(stop: () => void): void {
  listener = stop
}
