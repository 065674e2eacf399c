/**
 * The command line: `run` parses the arguments, runs one command and returns the exit code. The
 * server is loaded only by `start`.
 */

import { Command, CommanderError } from 'commander'
import packageJson from '../../package.json' with { type: 'json' }
import { addBackupRestoreCommands } from './backup-restore/backup-restore-commands.ts'
import { addBenchCommand } from './bench-command.ts'
import { addClusterCommand } from './cluster-command.ts'
import { EXIT, type ExitCode, errorCodeOf, exitCodeOf, UsageError } from './exit-code.ts'
import { addKeyCommands } from './key-commands.ts'
import { loginAdvice } from './login.ts'
import { addServerCommands } from './server-commands.ts'
import type { Shell } from './session.ts'
import type { Terminal } from './terminal.ts'
import { addTopCommand } from './top-command.ts'

const FIRST_STEPS = `Jackdaw ${packageJson.version}, a replicated in-memory cache

  jackdaw start                   start a server on this machine
  jackdaw dev                     start three members
  jackdaw set greeting hello      write a key
  jackdaw get greeting            read it
  jackdaw search --prefix greet   list keys
  jackdaw explain greeting        see where a key is, or why it is gone

Any Redis client:  redis-cli -p 6379 GET greeting
Web console:       http://localhost:8080/console
All commands:      jackdaw --help
`

const AFTERWORD = `
Exit codes:
  0  success
  1  the key does not exist, or a condition is not met
  2  invalid command or input
  3  the server returned an error
  4  no connection, or no response in time
  5  the login failed, or the user lacks a permission
  6  an export or import has left something out, or the cluster lacks a member

The password comes from --password-file, JACKDAW_PASSWORD or JACKDAW_PASSWORD_FILE.

Results go to stdout, messages to stderr.`

/**
 * Runs one command and returns its exit code. `argv` has the arguments without the program's name.
 * Internal errors are thrown.
 */
export async function run(argv: readonly string[], terminal: Terminal): Promise<ExitCode> {
  const program = new Command('jackdaw')
    .description('Jackdaw, a replicated in-memory cache: server and command-line client')
    .version(packageJson.version)
    .enablePositionalOptions()
    .exitOverride()
    .configureOutput({
      outputError: (text) => terminal.say(withoutSecrets(text.trimEnd()).replace(/^error: /, 'ERROR: ')),
    })
    .addHelpText('after', AFTERWORD)
  const shell: Shell = { program, terminal, exitCode: EXIT.ok }
  addServerCommands(shell)
  addClusterCommand(shell)
  addTopCommand(shell)
  addKeyCommands(shell)
  addBackupRestoreCommands(shell)
  addBenchCommand(shell)
  try {
    refuseHostOption(program, argv)
    if (argv.length === 0) await terminal.write(FIRST_STEPS)
    else await program.parseAsync(commandFirst(program, argv), { from: 'user' })
    return shell.exitCode
  } catch (error) {
    const code = exitCodeOf(error)
    // Commander has already printed its own errors.
    if (!(error instanceof CommanderError)) complain(terminal, error as Error, argv.includes('--json'))
    return code
  } finally {
    terminal.finish()
  }
}

/** Moves the options before a command behind it, because `redis-cli` takes them first. */
function commandFirst(program: Command, argv: readonly string[]): string[] {
  const options = program.commands.flatMap((command) => command.options)
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] as string
    if (!word.startsWith('-')) return [word, ...argv.toSpliced(at, 1)]
    const name = word.startsWith('--') ? word.split('=')[0] : word.slice(0, 2)
    const known = options.filter(({ short, long }) => name === short || name === long)
    // The value of an unknown option may have a password, so it must not be quoted as a command.
    if (known.length === 0) break
    if (word === name && known.some(({ required }) => required)) at++
  }
  return [...argv]
}

/**
 * Refuses `-h HOST`. In `redis-cli`, `-h` names the host, but here it would print the help and exit
 * with 0.
 */
function refuseHostOption(program: Command, argv: readonly string[]): void {
  const at = argv.findIndex((word) => word === '-h' || word === '--')
  const next = argv[at] === '-h' ? argv[at + 1] : undefined
  if (next === undefined || next.startsWith('-') || program.commands.some((command) => command.name() === next)) return
  const host = withoutSecrets(next)
  throw new UsageError(`-h prints the help. Specify the server after the command: jackdaw get -a ${host}:6379 KEY`)
}

/**
 * Removes what may be a password from an error that quotes arguments: the value of an unknown
 * option, and the credentials of a URL.
 */
function withoutSecrets(message: string): string {
  return message.replace(/(unknown option '(?:--[^=']*|-.)).*'/s, "$1'").replace(/:\/\/\S*@/g, '://***@')
}

function complain(terminal: Terminal, error: Error, json: boolean): void {
  const message = [error.message, ...loginAdvice(error)].join('\n')
  terminal.say(json ? JSON.stringify({ error: { code: errorCodeOf(error), message } }) : `ERROR: ${message}`)
}
