/**
 * The process: reads the options, runs one server, and stops it on SIGTERM. Only this file creates
 * the system clock. It also ends the process, except at a signal while modules load (signals.ts).
 *
 * Exit codes: 0 after a stop, even if some slots could not be transferred (see the log), and after
 * `--help` and `--version`. 1 if a stop timed out or could not write all changes to disk, if a
 * newer process with the same member name is running, or if the start failed. 2 for invalid
 * options.
 */
import './server/signals.ts'
import packageJson from '../package.json' with { type: 'json' }
import {
  ConfigError,
  helpText,
  type ProcessOptions,
  portAdvice,
  processOptions,
  shortHelpText,
} from './config/index.ts'
import { SystemClock } from './lib/clock.ts'
import { SHARED_BLOCK_BYTES } from './lib/garbage.ts'
import { SystemRandom } from './lib/random.ts'
import { openLog } from './observability/index.ts'
import { startLines } from './server/banner.ts'
import { Server } from './server/server.ts'
import { whenAskedToStop } from './server/signals.ts'

/** One Ctrl-C can arrive twice: from the terminal, and from a wrapper such as `npx`. */
const SAME_SIGNAL_MS = 500

if (process.argv.includes('--help') || process.argv.includes('-h')) {
  console.log(process.argv.includes('--help') ? helpText() : shortHelpText())
  process.exit(0)
}
if (process.argv.includes('--version')) {
  console.log(packageJson.version)
  process.exit(0)
}
Buffer.poolSize = SHARED_BLOCK_BYTES
// Node.js defines these globals as getters, which V8 would call at each use.
for (const [name, value] of Object.entries({ Buffer, performance })) Object.defineProperty(globalThis, name, { value })
await run(await optionsOrExit())

async function optionsOrExit(): Promise<ProcessOptions> {
  try {
    return await processOptions()
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    console.error(`jackdaw: ${error.message}`)
    process.exit(2)
  }
}

async function run({ options, container, advice, otlpProtocol }: ProcessOptions): Promise<void> {
  const { logger, lostLines } = openLog(options.logLevel, options.name)
  const clock = new SystemClock()
  let server: Server | null = null
  let stopping = false
  const stop = (): void => {
    if (server === null) {
      // The signal came before the member joined the cluster, so there are no slots to hand over
      // and the process can exit at once.
      logger.info({}, 'stopped during startup')
      process.exit(0)
    }
    if (stopping) return
    stopping = true
    const timedOut = (): void => {
      logger.error({ stopTimeoutMs: options.stopTimeoutMs }, 'stop timed out: exiting now')
      process.exit(1)
    }
    // Unlike the timers of `clock`, this one keeps the process running. Without it, Node.js would
    // exit with 0 as soon as the ports are closed and a step of the stop waits only for a timer.
    void server.awaitStopGate().then(() => setTimeout(timedOut, options.stopTimeoutMs))
    server.stop().then(
      () => process.exit(0),
      (error: Error) => {
        logger.error({ error: error.message }, 'the stop failed')
        process.exit(1)
      },
    )
  }
  // A stop can also begin without a signal, and the first signal must not cut that one short.
  let firstSignalMs: number | null = null
  whenAskedToStop(() => {
    firstSignalMs ??= clock.now()
    if (clock.now() - firstSignalMs > SAME_SIGNAL_MS) {
      logger.warn({}, 'second stop signal: exiting now')
      process.exit(1)
    }
    stop()
  })
  // A parent with an IPC channel, such as `jackdaw dev`, takes the member with it when it ends.
  process.once('disconnect', stop)
  if (process.send !== undefined && !process.connected) stop()
  // Yield to the event loop once, so that a stop signal that arrived while the modules were loading
  // is handled before the server starts.
  await new Promise(setImmediate)
  for (const sentence of advice) logger.warn({}, sentence)
  const replaced = (): void => {
    logger.error({}, 'replaced by another member with the same name: exiting')
    process.exit(1)
  }
  server = await Server.start(options, {
    clock,
    random: new SystemRandom(),
    logger,
    version: packageJson.version,
    lostLogLines: lostLines,
    otlpProtocol,
    container,
    replaced,
    scaledUpAgain: () => {
      logger.info({}, 'scaled up again while stopping: restarting')
      stop()
    },
  }).catch((error: Error) => {
    logger.error({ error: error.message + portAdvice(error, options) }, 'cannot start')
    process.exit(1)
  })
  if (process.connected) process.send?.(server.ports)
  if (process.stdout.isTTY && ['debug', 'info'].includes(options.logLevel))
    console.log(startLines(options, server.ports, packageJson.version))
}
