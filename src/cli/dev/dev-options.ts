/**
 * The options of `jackdaw dev`, and the ports that follow from them.
 *
 * Member i uses the ports in `DEFAULT_PORTS` plus i, so HTTP is on 8080, 8081 and 8082. With
 * another `--base-port P`, all ports lie in the 160 ports from P: each protocol has 20, and HTTP
 * comes first.
 */
import { parseArgs } from 'node:util'
import type { Ports } from './dev-messages.ts'

/** Of the first member. */
const DEFAULT_PORTS: Ports = {
  http: 8080,
  resp: 6379,
  cluster: 6479,
  text: 31_337,
  grpc: 50_051,
  gossip: 8180,
  peer: 8280,
  admin: 8380,
}
export const PORTS_PER_MEMBER = Object.keys(DEFAULT_PORTS).length

const PORTS_PER_PROTOCOL = 20
const BLOCK_PORTS = PORTS_PER_MEMBER * PORTS_PER_PROTOCOL
const MIN_PORT = 1024
const MAX_PORT = 65_535
const MAX_NODES = 15
/** `bin/end-with-parent.js` reads `--keep-running`. */
const OWN = new Set(['nodes', 'base-port', 'data-dir', 'json', 'keep-running'])

export const DEV_HELP = `Usage: jackdaw dev [options]      in a checkout: npm run cluster -- [options]

  --nodes N        number of members (default: 3)
  --profile NAME   cache (default), read-heavy or store
  --base-port P    HTTP port of the first member; the other ports follow within ${BLOCK_PORTS}. 0: any free ports
                   (default: ${DEFAULT_PORTS.http}, with the usual port of each protocol)
  --data-dir DIR   each member keeps its entries in a folder of DIR; empty: memory only
                   (default: data/N-nodes, or data/N-nodes-store)
  --json           when all members are ready, print their addresses as the only line on stdout
  --keep-running   do not stop when the terminal or the process that started this one ends

Other options, except ports, are passed to every member. "jackdaw start -h" lists the common ones.`

export interface DevOptions {
  readonly wantsHelp: boolean
  readonly nodes: number
  /** 0: any free ports. */
  readonly basePort: number
  /** Empty: entries are kept in memory only. */
  readonly dataDir: string
  readonly isJson: boolean
  /** The arguments for every member. */
  readonly passedOn: readonly string[]
}

/** Throws a `RangeError` for an invalid option. */
export function readDevOptions(args: readonly string[], env: NodeJS.ProcessEnv): DevOptions {
  const { values, tokens } = parseArgs({
    args: [...args],
    strict: false,
    tokens: true,
    options: {
      nodes: { type: 'string', default: '3' },
      'base-port': { type: 'string', default: String(DEFAULT_PORTS.http) },
      'data-dir': { type: 'string' },
      profile: { type: 'string' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  const nodes = wholeNumber('nodes', values.nodes, 1, MAX_NODES)
  const port = values['base-port']
  // Each size has its own folder, and so has a store. A smaller cluster would wait for the other
  // members, and a store cannot read the sharded data of a cache.
  const dataDir =
    values['data-dir'] ?? env['JACKDAW_DATA_DIR'] ?? `data/${nodes}-nodes${values.profile === 'store' ? '-store' : ''}`
  if (typeof dataDir !== 'string' || dataDir.startsWith('--'))
    throw new RangeError('--data-dir needs a folder. For memory only, write --data-dir=')
  if (typeof values['keep-running'] === 'string') throw new RangeError('--keep-running takes no value')
  return {
    wantsHelp: values.help === true,
    nodes,
    basePort: port === '0' ? 0 : wholeNumber('base-port', port, MIN_PORT, MAX_PORT + 1 - BLOCK_PORTS),
    dataDir,
    isJson: values['json'] === true,
    passedOn: tokens.flatMap((token) => {
      if (token.kind === 'positional') return [token.value]
      if (token.kind !== 'option' || OWN.has(token.name)) return []
      return [token.value === undefined ? token.rawName : `${token.rawName}=${token.value}`]
    }),
  }
}

/** Returns the ports of the member with this index, for a base port other than 0. */
export function portsOf(basePort: number, index: number): Ports {
  return mapPorts((at, usual) => index + (basePort === DEFAULT_PORTS.http ? usual : basePort + at * PORTS_PER_PROTOCOL))
}

/** Calls `portOf` for each protocol, with its position and its usual port. */
export function mapPorts(portOf: (at: number, usual: number) => number): Ports {
  const entries = Object.entries(DEFAULT_PORTS).map(([protocol, usual], at) => [protocol, portOf(at, usual)])
  return Object.fromEntries(entries)
}

function wholeNumber(flag: string, given: unknown, min: number, max: number): number {
  const number = typeof given === 'string' ? Number(given) : Number.NaN
  if (Number.isInteger(number) && number >= min && number <= max) return number
  throw new RangeError(`--${flag} must be a whole number from ${min} to ${max}`)
}
