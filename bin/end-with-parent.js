/**
 * Ends a process of `jackdaw dev` when its parent has ended. A test runner or `npx` that is killed
 * cannot pass a signal on, and would leave the cluster.
 */
import { readFileSync } from 'node:fs'

const PARENT_CHECK_MS = 500

if (process.argv[2] === 'dev') {
  const first = parents()
  setInterval(() => parents() === first || process.kill(process.pid, 'SIGHUP'), PARENT_CHECK_MS).unref()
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
