/**
 * Stops a process of `jackdaw dev` when its terminal or its parent has ended, unless it has
 * `--keep-running`. A test runner or `npx` that is killed cannot pass a signal on, and would leave
 * the cluster.
 */
import { readFileSync } from 'node:fs'

const PARENT_CHECK_MS = 500
const PARENT_ENDED = 'jackdaw dev stops, because the process that started it has ended. To keep it, add --keep-running'

if (process.argv[2] === 'dev') {
  const keepsRunning = process.argv.includes('--keep-running')
  const stop = () => keepsRunning || process.kill(process.pid, 'SIGTERM')
  process.on('SIGHUP', stop)
  if (process.send !== undefined) {
    // The channel of `startCluster` also closes when a worker thread of a test runner ends.
    process.once('disconnect', stop)
    process.channel?.unref()
    if (!process.connected) stop()
  } else if (!keepsRunning) {
    const first = parents()
    const timer = setInterval(() => {
      if (parents() === first) return
      clearInterval(timer)
      console.error(PARENT_ENDED)
      stop()
    }, PARENT_CHECK_MS).unref()
  }
}

/** npm runs a command through `sh`. On Debian, that shell stays between them, and outlives npm. */
function parents() {
  const { env, ppid } = process
  try {
    const [, aboveShell] = /\(sh\) . (\d+)/.exec(readFileSync(`/proc/${ppid}/stat`, 'utf8')) ?? []
    return `${ppid} ${env.npm_lifecycle_event && aboveShell}`
  } catch {
    return `${ppid}`
  }
}
