/**
 * Session: the common part of all commands that connect to a server: shared options, a client and
 * the exit code.
 */
import { readFileSync } from 'node:fs'
import { type Command, type CommandOptions, Option } from 'commander'
import { settingsOfUrls } from '../../packages/client/src/address.ts'
import {
  type Acknowledgement,
  type ClientOptions,
  type Credentials,
  JackdawClient,
  type TlsOptions,
} from '../../packages/client/src/index.ts'
import { decodeConfig } from '../lib/config-text.ts'
import { passwordsIn } from '../lib/secret-keys.ts'
import { type ExitCode, UsageError } from './exit-code.ts'
import { readDuration, wholeNumber } from './number-argument.ts'
import { ownLogin, ownTrust, passwordInAcl } from './own-member.ts'
import type { Terminal } from './terminal.ts'

export interface Session<Options> {
  readonly client: JackdawClient
  /** Opens another client with some options changed. The client is closed when the command ends. */
  readonly openClient: (changes?: ClientOptions) => JackdawClient
  readonly terminal: Terminal
  /** The database that `--database` or a URL names. `null` if neither does. */
  readonly database: number | null
  /** Whether to print JSON. */
  readonly json: boolean
  readonly options: Options
  /** The positional arguments of the command, as in commander's `processedArgs`. */
  readonly operands: readonly unknown[]
}

interface CommonOptions {
  readonly address?: readonly string[]
  readonly user?: string
  readonly passwordFile?: string
  readonly tls?: true
  readonly cacert?: string
  readonly cert?: string
  readonly certKey?: string
  readonly sni?: string
  readonly timeout: number
  readonly database?: number
  readonly json?: true
}

/** The commander program to which the commands are added, and the exit code that a command sets. */
export interface Shell {
  readonly program: Command
  readonly terminal: Terminal
  exitCode: ExitCode
}

const DEFAULT_TIMEOUT_MS = 5000
const MIN_CONNECT_MS = 1000
/**
 * The highest database number that the client accepts. A Redis server can have more databases than
 * Jackdaw.
 */
export const MAX_DATABASE = 65_535

/**
 * Adds a command that connects to a server, with the options that all such commands share. `name`
 * includes the command's arguments in the syntax of the commander package, such as `ttl <key>`.
 */
export function clientCommand(shell: Shell, name: string, summary: string, options: CommandOptions = {}): Command {
  return (
    shell.program
      .command(name, options)
      .description(summary)
      .option('--json', 'print JSON')
      .optionsGroup('Connection:')
      .addOption(
        new Option(
          '-a, --address <host:port>',
          'address or redis:// URL of a member or Service; repeat it or separate several with commas (default: 127.0.0.1:6379)',
        )
          .env('JACKDAW_ADDRESSES')
          .argParser((text: string, earlier: readonly string[] = []) => [...earlier, ...listOf(text)]),
      )
      .addOption(new Option('--user <name>', 'user to log in as (default: the default user)').env('JACKDAW_USER'))
      .option(
        '--password-file <file>',
        'file with the password, or - for the first line of stdin (default: JACKDAW_PASSWORD, or the file JACKDAW_PASSWORD_FILE)',
      )
      .option('--tls', 'connect with TLS, as for an address that begins with rediss://')
      .option('--cacert <file>', 'CA certificates for TLS (default: the Node.js root CAs)')
      .option('--cert <file>', 'client certificate for TLS')
      // The option is not called `--key`, because some commands use that name for a key of the
      // cache.
      .option('--cert-key <file>', 'private key for the client certificate')
      .option('--sni <host>', 'name in the certificates of all members (default: the host of the address)')
      .addOption(
        new Option(
          '-t, --timeout <duration>',
          'timeout for each request, including connecting, such as 500ms, 30s or 5m',
        )
          .argParser(readDuration)
          .default(DEFAULT_TIMEOUT_MS, '5s'),
      )
      .optionsGroup('Options:')
  )
}

/**
 * Like `clientCommand`, but adds the option `--database`, for a command that works on one database.
 */
export function databaseCommand(...parameters: Parameters<typeof clientCommand>): Command {
  return clientCommand(...parameters).option(
    '-n, --database <n>',
    'number of the database (default: 0)',
    wholeNumber(0, MAX_DATABASE),
  )
}

/** Options of commands that write. */
export interface AckOptions {
  readonly ack?: Acknowledgement
}

export function ackOption(): Option {
  return new Option(
    '--ack <when>',
    'wait until the primary, one replica, or all replicas have stored the write (default: the server setting)',
  ).choices(['local', 'replica', 'all'])
}

/** Returns the client options for `--ack`. */
export function acknowledged({ ack }: AckOptions): ClientOptions {
  return ack === undefined ? {} : { ack }
}

/**
 * Returns a commander action that opens a client, runs `body` and closes the client. The function
 * `own` derives further client options from the command's own options.
 */
export function withClient<Options>(
  shell: Shell,
  body: (session: Session<Options>) => Promise<ExitCode>,
  own: (options: Options) => ClientOptions = () => ({}),
): (...parameters: unknown[]) => Promise<void> {
  return async (...parameters) => {
    const command = parameters.at(-1) as Command
    const common = command.opts<CommonOptions>()
    const { address, timeout, json = false } = common
    const url = settingsOfUrls(address ?? [])
    const database = common.database ?? url.database ?? null
    const options = command.opts() as Options
    const credentials = await credentialsOf(common, url.auth, shell.terminal)
    const tls = tlsOf(common)
    const clients: JackdawClient[] = []
    const openClient = (changes: ClientOptions = {}): JackdawClient => {
      const addresses = address === undefined || address.length === 0 ? {} : { addresses: address }
      const auth = credentials === null ? {} : { auth: credentials }
      const client = new JackdawClient({
        ...addresses,
        ...auth,
        ...tls,
        requestTimeoutMs: timeout,
        // The addresses share the timeout, so that a silent one leaves time to try the others.
        connectTimeoutMs: Math.max(MIN_CONNECT_MS, Math.ceil(timeout / (address?.length || 1))),
        database: database ?? 0,
        ...own(options),
        ...changes,
      })
      clients.push(client)
      return client
    }
    try {
      const client = openClient()
      shell.exitCode = await body({
        client,
        openClient,
        terminal: shell.terminal,
        database,
        json,
        options,
        operands: command.processedArgs,
      })
    } finally {
      for (const client of clients) client.destroy()
    }
  }
}

/**
 * Reads the user's password from a file, the URL or the environment, in this order. There is no
 * option for the password itself, because arguments are visible in the process list. Without any of
 * them, the login of the local member is used. Empty variables are ignored.
 */
async function credentialsOf(
  options: CommonOptions,
  ofUrl: Credentials | undefined,
  terminal: Terminal,
): Promise<Credentials | null> {
  const own = ownLogin(options.address ?? [], process.env)
  const { user = ofUrl?.username ?? own.user, passwordFile } = options
  const { JACKDAW_PASSWORD = '' } = process.env
  // Jobs get the whole password file of the server in this variable.
  const given = ofUrl?.password || (firstPassword(Buffer.from(JACKDAW_PASSWORD), 'JACKDAW_PASSWORD') ?? '')
  const file = passwordFile ?? (given === '' ? own.passwordFile : '')
  const password = (file === '' ? given : await readPassword(file, terminal)) || passwordInAcl(own.aclFile, user)
  if (password !== '') return user === '' ? { password } : { username: user, password }
  if (user !== '')
    throw new UsageError(`the user \`${user}\` needs a password: set --password-file or JACKDAW_PASSWORD`)
  return null
}

function tlsOf({ address = [], tls, cacert, cert, certKey, sni }: CommonOptions): { readonly tls?: TlsOptions } {
  const files = Object.entries({ ca: cacert, cert, key: certKey }).flatMap(([name, file]) =>
    file === undefined ? [] : [[name, decodeConfig(readFileSync(file), file)]],
  )
  const options: TlsOptions = { ...Object.fromEntries(files), ...(sni === undefined ? {} : { servername: sni }) }
  // An address with `rediss://` turns on TLS for all connections of this command, including those
  // to discovered addresses such as the nodes of a Redis Cluster.
  const isOn = tls === true || address.some((one) => one.startsWith('rediss://'))
  if (!isOn && Object.keys(options).length === 0) return {}
  return { tls: cacert === undefined ? { ...ownTrust(process.env), ...options } : options }
}

async function readPassword(file: string, terminal: Terminal): Promise<string> {
  const password = firstPassword(file === '-' ? await terminal.readLine() : readFileSync(file), file)
  if (password === undefined) throw new UsageError(`the password file ${file} is empty`)
  return password
}

function firstPassword(bytes: Buffer, source: string): string | undefined {
  const text = decodeConfig(bytes, source)
  try {
    return passwordsIn(text)[0]
  } catch (error) {
    throw new UsageError(`${source}: ${(error as Error).message}`)
  }
}

/**
 * Splits a comma-separated list of addresses. Empty items are dropped, because a Kubernetes
 * manifest may set an environment variable to an empty string.
 */
function listOf(text: string): string[] {
  // The password in a URL may contain a comma.
  return text
    .split(text.includes('@') ? /,(?=\s*rediss?:)/ : ',')
    .map((address) => address.trim())
    .filter((address) => address !== '')
}
