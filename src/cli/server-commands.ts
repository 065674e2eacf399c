/** Commands for servers: `start`, `dev`, `ping`, `stats`, `flush` and `invalidate`. */

import { launch } from '../launcher/launch.ts'
import { runDevCluster } from './dev/dev-cluster.ts'
import { DEV_HELP, readDevOptions } from './dev/dev-options.ts'
import { EXIT, type ExitCode, UsageError } from './exit-code.ts'
import { wholeNumber } from './number-argument.ts'
import { clientCommand, databaseCommand, MAX_DATABASE, type Session, type Shell, withClient } from './session.ts'
import type { Terminal } from './terminal.ts'

interface FlushOptions {
  readonly yes?: true
}

interface InvalidateOptions {
  readonly tags?: readonly string[]
  readonly dryRun?: true
}

export function addServerCommands(shell: Shell): void {
  shell.program
    .command('start')
    .description('start a server; `jackdaw start -h` lists its options')
    .argument('[options...]')
    .helpOption(false)
    .allowUnknownOption()
    .action(() => start(shell.terminal))
  shell.program
    .command('dev')
    .description('start three members on this machine; `jackdaw dev -h` lists its options')
    .argument('[options...]')
    .helpOption(false)
    .allowUnknownOption()
    .action(async () => {
      shell.exitCode = await dev(shell.terminal)
    })

  clientCommand(shell, 'ping', 'check whether a server responds').action(withClient(shell, ping))
  clientCommand(shell, 'stats', 'print information and statistics for one member').action(withClient(shell, stats))
  clientCommand(shell, 'flush', 'delete all keys in all databases')
    .option('-n, --database <n>', 'only this database', wholeNumber(0, MAX_DATABASE))
    .option('-y, --yes', 'do not ask for confirmation; required without a terminal')
    .action(withClient<FlushOptions>(shell, flush))
  databaseCommand(shell, 'invalidate', 'delete all keys with a prefix or a tag')
    .argument('[prefix]')
    .option('--tags <tags...>', 'the keys with any of these tags, instead of a prefix')
    .option('--dry-run', 'only print the number of keys')
    .action(withClient<InvalidateOptions>(shell, invalidate))
}

/** Turns this process into a server, which parses the arguments after `start` itself. */
function start(terminal: Terminal): void {
  terminal.release()
  launch(process.argv.slice(3))
}

async function dev(terminal: Terminal): Promise<ExitCode> {
  const { argv, env } = process
  const options = readDevOptions(argv.slice(3), env)
  if (!options.wantsHelp) return (await runDevCluster(options)) ? EXIT.ok : EXIT.negative
  await terminal.write(`${DEV_HELP}\n`)
  return EXIT.ok
}

async function ping({ client, terminal, json }: Session<unknown>): Promise<ExitCode> {
  const began = performance.now()
  await client.ping()
  const ms = Number((performance.now() - began).toFixed(2))
  if (json) await terminal.writeJson({ answered: true, ms })
  else {
    await terminal.write('PONG\n')
    terminal.say(`${ms} ms, including the connection`)
  }
  return EXIT.ok
}

async function stats({ client, terminal, json }: Session<unknown>): Promise<ExitCode> {
  const sections = await client.stats()
  if (json) await terminal.writeJson(sections)
  else {
    for (const [name, figures] of Object.entries(sections)) {
      const width = Math.max(...Object.keys(figures).map((figure) => figure.length))
      const lines = Object.entries(figures).map(([figure, value]) => `  ${figure.padEnd(width)}  ${value}\n`)
      await terminal.write(`${name}\n${lines.join('')}`)
    }
  }
  return EXIT.ok
}

async function flush({ client, terminal, json, options, database }: Session<FlushOptions>): Promise<ExitCode> {
  const keys = `all keys of ${database === null ? 'all databases' : `database ${database}`}`
  if (!options.yes && !terminal.interactive) throw new UsageError(`flush deletes ${keys}: add --yes to confirm`)
  if (!options.yes && !(await terminal.confirm(`Delete ${keys}?`))) {
    terminal.say('nothing was deleted')
    return EXIT.negative
  }
  await (database === null ? client.flush() : client.command(['FLUSHDB'], { idempotent: true }))
  if (json) await terminal.writeJson({ flushed: true })
  else terminal.say(`deleted ${keys}`)
  return EXIT.ok
}

async function invalidate({
  client,
  terminal,
  json,
  options,
  operands,
}: Session<InvalidateOptions>): Promise<ExitCode> {
  const prefix = operands[0] as string | undefined
  if ((prefix === undefined) === (options.tags === undefined)) throw new UsageError('give either a prefix or --tags')
  if (prefix?.endsWith('*')) terminal.say('a prefix is not a pattern, so * matches only itself: omit it')
  const { tags = [] } = options
  if (options.dryRun) {
    const group = prefix === undefined ? ['TAG', ...tags] : ['PREFIX', prefix]
    const keys = await client.command(['INVALIDATE', 'DRYRUN', ...group], { idempotent: true })
    await (json ? terminal.writeJson({ keys }) : terminal.write(`${keys}\n`))
    return EXIT.ok
  }
  const { unreached } = await (prefix === undefined ? client.invalidateTags(tags) : client.invalidatePrefix(prefix))
  if (json) await terminal.writeJson({ invalidated: true, unreached })
  else if (unreached.length > 0)
    terminal.say(`invalidated; ${unreached.join(', ')} did not respond and will follow later`)
  return EXIT.ok
}
