/**
 * A program for a pod: clients of RESP, text and gRPC that check their keys until SIGTERM.
 * ../protocol-clients.ts bundles it, and reads its output: `checking` when every client has
 * received a response, and JSON at the end. The arguments select the clients.
 */
import { CheckedKeys, type CheckingResult, Tally } from '../checked-keys.ts'
import { type CountingClient, grpcClient, pipeliningClient, respClient, type Target, textClient } from './clients.ts'

export interface ClientResult extends CheckingResult {
  readonly workers: number
  readonly connections: number
  readonly repeats: number
}

export type ClientName = keyof typeof CLIENTS

const CLIENTS = {
  resp: respClient,
  pipelines: pipeliningClient,
  text: textClient,
  grpc: grpcClient,
}
const WORKERS = 2
const PAUSE_MS = 50
const MAX_KEYS = 1_000
/** A new pod may need a moment until it reaches the Services. */
const FIRST_ANSWER_MS = 30_000

let stopped = false
process.once('SIGTERM', () => {
  stopped = true
})

const results = await Promise.all(
  (process.argv.slice(2) as ClientName[]).map(async (name) => {
    const clients = Array.from({ length: WORKERS }, () => CLIENTS[name](targetOf(name)))
    for (const client of clients) await answers(client)
    return { name, clients, tally: new Tally() }
  }),
).then((all) => {
  console.log('checking')
  return Promise.all(all.map(async ({ name, clients, tally }) => [name, await check(name, clients, tally)] as const))
})
console.log(JSON.stringify(Object.fromEntries(results)))
process.exit(0)

async function check(name: string, clients: readonly CountingClient[], tally: Tally): Promise<ClientResult> {
  const options = { maxKeys: MAX_KEYS, pauseMs: PAUSE_MS, mayMiss: false }
  await Promise.all(
    clients.map((client, i) =>
      new CheckedKeys(client, { ...options, prefix: `by-${name}-${i}` }, tally).work(() => stopped),
    ),
  )
  const sum = (of: (client: CountingClient) => number) => clients.reduce((total, client) => total + of(client), 0)
  const result = {
    ...tally.result(),
    workers: clients.length,
    connections: sum((client) => client.connections()),
    repeats: sum((client) => client.repeats()),
  }
  for (const client of clients) client.close()
  return result
}

/** The address is in variables such as `E2E_RESP=host:port`. */
function targetOf(name: string): Target {
  const [host = '', port] = (process.env[`E2E_${name.toUpperCase()}`] ?? '').split(':')
  return { host, port: Number(port) }
}

async function answers(client: CountingClient): Promise<void> {
  const giveUpAt = performance.now() + FIRST_ANSWER_MS
  for (;;) {
    try {
      await client.read('nobody-wrote-this')
      return
    } catch (error) {
      if (performance.now() > giveUpAt) throw error
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
  }
}
