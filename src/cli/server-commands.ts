/** Commands for servers: `start`, `ping`, `stats`, `flush` and `invalidate`. */
import { launch } from '../launcher/launch.ts'
import { EXIT, type ExitCode, UsageError } from './exit-code.ts'
import { clientCommand, databaseCommand, type Session, type Shell, withClient } from './session.ts'
import type { Terminal } from './terminal.ts'

interface InvalidateOptions {
  readonly tags?: readonly string[]
  readonly dryRun?: true
}

export function addServerCommands(shell: Shell): void {
  shell.program
    .command('start')
    .description('start a server; `jackdaw start --help` lists its options')
    .argument('[options...]')
    .helpOption(false)
    .allowUnknownOption()
    .action(() => start(shell.terminal))

  clientCommand(shell, 'ping', 'check whether a server responds').action(withClient(shell, ping))
  clientCommand(shell, 'stats', 'print information and statistics of one member').action(withClient(shell, stats))
  clientCommand(shell, 'flush', 'delete all keys of all databases; asks for confirmation in a terminal')
    .option('-y, --yes', 'do not ask for confirmation')
    .action(withClient<{ readonly yes?: true }>(shell, flush))
  databaseCommand(shell, 'invalidate', 'delete all keys with a prefix or a tag')
    .argument('[prefix]')
    .option('--tags <tags...>', 'the keys with any of these tags, instead of a prefix')
    .option('--dry-run', 'only print the number of keys')
    .action(withClient<InvalidateOptions>(shell, invalidate))
}

/** Turns this process into a server, which parses the arguments after `start` itself. */
async function start(terminal: Terminal): Promise<void> {
  terminal.release()
  await launch(process.argv.slice(3))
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

async function flush({ client, terminal, json, options }: Session<{ readonly yes?: true }>): Promise<ExitCode> {
  if (!options.yes && terminal.interactive && !(await terminal.confirm('Delete all keys?'))) {
    terminal.say('nothing was deleted')
    return EXIT.negative
  }
  await client.flush()
  if (json) await terminal.writeJson({ flushed: true })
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
  const group = prefix === undefined ? ['TAG', ...(options.tags ?? [])] : ['PREFIX', prefix]
  const words = ['INVALIDATE', ...(options.dryRun ? ['DRYRUN'] : []), ...group]
  const reply = await client.command(words, { idempotent: true })
  if (json) await terminal.writeJson(options.dryRun ? { keys: reply } : { invalidated: true })
  else if (options.dryRun) await terminal.write(`${reply}\n`)
  return EXIT.ok
}
