/**
 * A RESP server for tests. A script receives each command and answers, waits, closes the connection
 * or sends invalid data. `memory()` is a script for a working cache, with the commands that the
 * client and the command line use. Commands that the client sends by itself are answered from the
 * fields below, without the script.
 */
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { freePorts } from '../support/free-ports.ts'

export interface Peer {
  /** Connections are numbered from 1. */
  readonly number: number
  readonly socket: Socket
  readonly server: ScriptedServer
  send(bytes: string | Buffer): void
}

export type Script = (words: readonly Buffer[], peer: Peer) => void

export class ScriptedServer {
  readonly address: string
  readonly port: number
  /** Every command as text, after the number of its connection. */
  readonly heard: string[] = []
  readonly peers: Peer[] = []
  /** Null: the server accepts connections but does not answer. */
  info: string | null = 'run_id:scripted\r\nredis_mode:standalone\r\n'
  maxValueBytes = 100_000
  /** The reply to CLUSTER OWNERS. */
  owners: Buffer = Buffer.from('-ERR This instance has cluster support disabled\r\n')
  /** The reply to CLUSTER COPIES. */
  copies: Buffer = this.owners
  readonly #server: Server

  private constructor(server: Server) {
    this.#server = server
    this.port = (server.address() as AddressInfo).port
    this.address = `127.0.0.1:${this.port}`
  }

  /** `greet` is called for each new connection. */
  static async start(script: Script, greet: (peer: Peer) => void = () => {}, port?: number): Promise<ScriptedServer> {
    const server = createServer()
    // Tests rely on the port of a closed server: no other process may take it.
    server.listen(port ?? (await freePorts(1))[0], '127.0.0.1')
    await once(server, 'listening')
    const scripted = new ScriptedServer(server)
    server.on('connection', (socket) => {
      const peer: Peer = {
        number: scripted.peers.length + 1,
        socket,
        server: scripted,
        send: (bytes: string | Buffer) => socket.write(bytes),
      }
      scripted.peers.push(peer)
      let chunks: Buffer[] = []
      let missing = 0
      socket.on('error', () => {})
      socket.on('data', (chunk: Buffer) => {
        chunks.push(chunk)
        missing -= chunk.length
        if (missing > 0) return
        let rest = Buffer.concat(chunks)
        for (;;) {
          const read = readCommand(rest)
          if (typeof read === 'number') {
            missing = read - rest.length
            chunks = [rest]
            return
          }
          rest = rest.subarray(read.bytes)
          if (scripted.#answersItself(read.words.map(String).join(' '), peer)) continue
          scripted.heard.push(
            `${peer.number} ${read.words.map((word) => (word.length > 100 ? '...' : String(word))).join(' ')}`,
          )
          script(read.words, peer)
        }
      })
      greet(peer)
    })
    return scripted
  }

  #answersItself(command: string, peer: Peer): boolean {
    if (command === 'INFO server') {
      if (this.info !== null) peer.send(bulk(this.info))
    } else if (command === 'CONFIG GET proto-max-bulk-len') {
      if (this.info !== null) peer.send(array([bulk('proto-max-bulk-len'), bulk(String(this.maxValueBytes))]))
    } else if (command.startsWith('CLIENT MAINT_NOTIFICATIONS')) {
      if (this.info !== null) peer.send('+OK\r\n')
    } else if (command === 'CLUSTER OWNERS') {
      peer.send(this.owners)
    } else if (command === 'CLUSTER COPIES') {
      peer.send(this.copies)
    } else return false
    return true
  }

  async close(): Promise<void> {
    this.#server.close()
    for (const { socket } of this.peers) socket.destroy()
    if (this.#server.listening) await once(this.#server, 'close')
  }
}

/** Returns an address without a listener. */
export async function deadAddress(): Promise<string> {
  const server = await ScriptedServer.start(() => {})
  await server.close()
  return server.address
}

/** Returns the minimum number of missing bytes if the command is incomplete. */
function readCommand(bytes: Buffer): { words: Buffer[]; bytes: number } | number {
  const head = /^\*(\d+)\r\n/.exec(bytes.subarray(0, 16).toString('latin1'))
  if (head === null) return bytes.length + 1
  let at = head[0].length
  const words: Buffer[] = []
  while (words.length < Number(head[1])) {
    const length = /^\$(\d+)\r\n/.exec(bytes.subarray(at, at + 16).toString('latin1'))
    if (length === null) return bytes.length + 1
    at += length[0].length
    const end = at + Number(length[1])
    if (bytes.length < end + 2) return end + 2
    words.push(bytes.subarray(at, end))
    at = end + 2
  }
  return { words, bytes: at }
}

export function bulk(value: string | Buffer | null): Buffer {
  if (value === null) return Buffer.from('$-1\r\n')
  const bytes = Buffer.from(value)
  return Buffer.concat([Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n')])
}

export function array(items: readonly Buffer[]): Buffer {
  return Buffer.concat([Buffer.from(`*${items.length}\r\n`), ...items])
}

export interface Stored {
  readonly value: Buffer
  readonly ttlMs: number | null
  readonly json?: true
}

/** Changes with every write. */
const versions = new WeakMap<Stored, string>()
let lastVersion = 0

function versionOf(stored: Stored): string {
  const version = versions.get(stored) ?? `v${++lastVersion}`
  versions.set(stored, version)
  return version
}

/** By the key in Latin-1. TTLs are stored but do not expire. */
export type Entries = Map<string, Stored>

const OK = Buffer.from('+OK\r\n')
const NUMBER = (value: number): Buffer => Buffer.from(`:${value}\r\n`)
const PAGE = 3

/** A working cache. Scans have pages of three keys, sorted by bytes. */
export function memory(entries: Entries): Script {
  const idOf = (word: Buffer | undefined): string => (word as Buffer).toString('latin1')
  const page = (
    ids: string[],
    from: number,
    end: string,
    values: boolean = false,
    next: string = String(from + PAGE),
  ): Buffer => {
    const keys = ids.slice(from, from + PAGE).flatMap((id) => {
      const key = bulk(Buffer.from(id, 'latin1'))
      return values ? [key, bulk(entries.get(id)?.value ?? null)] : [key]
    })
    return array([bulk(from + PAGE < ids.length ? next : end), array(keys)])
  }
  const set = ([key, value, ...options]: readonly Buffer[], kind: { readonly json?: true } = {}): Buffer => {
    const words = options.map((word) => String(word).toUpperCase())
    const id = idOf(key)
    if ((words.includes('NX') && entries.has(id)) || (words.includes('XX') && !entries.has(id))) return bulk(null)
    const found = entries.get(id)
    const version = words.indexOf('IFVERSION')
    if (version !== -1 && (found === undefined || versionOf(found) !== String(options[version + 1]))) return bulk(null)
    const px = words.indexOf('PX')
    const ttlMs = words.includes('KEEPTTL') ? (found?.ttlMs ?? null) : px === -1 ? null : Number(words[px + 1])
    entries.set(id, { value: Buffer.from(value as Buffer), ttlMs, ...kind })
    return OK
  }
  const answers: Readonly<Record<string, (words: readonly Buffer[]) => Buffer>> = {
    PING: () => Buffer.from('+PONG\r\n'),
    CLIENT: ([word]) => (['ACK', 'MAXSTALE'].includes(String(word)) ? OK : Buffer.from('-ERR unknown subcommand\r\n')),
    READWRITE: () => OK,
    GET: ([key]) => bulk(entries.get(idOf(key))?.value ?? null),
    SET: (words) => set(words),
    SETJSON: (words) => set(words, { json: true }),
    GETENTRY: ([key]) => {
      const entry = entries.get(idOf(key))
      if (entry === undefined) return bulk(null)
      return array([
        bulk(entry.json ? 'json' : 'string'),
        bulk(entry.value),
        NUMBER(entry.ttlMs ?? -1),
        bulk(versionOf(entry)),
      ])
    },
    MGET: (keys) => array(keys.map((key) => bulk(entries.get(idOf(key))?.value ?? null))),
    MSET: (words) => {
      for (let i = 0; i < words.length; i += 2) set(words.slice(i, i + 2))
      return OK
    },
    DEL: (keys) => NUMBER(keys.filter((key) => entries.delete(idOf(key))).length),
    PTTL: ([key]) => {
      const entry = entries.get(idOf(key))
      return NUMBER(entry === undefined ? -2 : (entry.ttlMs ?? -1))
    },
    PEXPIRE: ([key, ttl]) => {
      const entry = entries.get(idOf(key))
      if (entry === undefined) return NUMBER(0)
      entries.set(idOf(key), { value: entry.value, ttlMs: Number(ttl) })
      return NUMBER(1)
    },
    PERSIST: ([key]) => {
      const entry = entries.get(idOf(key))
      if (entry === undefined || entry.ttlMs === null) return NUMBER(0)
      entries.set(idOf(key), { value: entry.value, ttlMs: null })
      return NUMBER(1)
    },
    INCRBY: ([key, by]) => {
      const sum = Number(entries.get(idOf(key))?.value ?? 0) + Number(by)
      if (Number.isNaN(sum)) return Buffer.from('-ERR value is not an integer or out of range\r\n')
      entries.set(idOf(key), { value: Buffer.from(String(sum)), ttlMs: null })
      return NUMBER(sum)
    },
    INCREX: ([key, , by, , ttl]) => {
      const found = entries.get(idOf(key))
      const sum = Number(found?.value ?? 0) + Number(by)
      entries.set(idOf(key), { value: Buffer.from(String(sum)), ttlMs: found?.ttlMs ?? Number(ttl) })
      return array([NUMBER(sum), NUMBER(Number(by))])
    },
    DELIFEQ: ([key, value]) => {
      const isEqual = entries.get(idOf(key))?.value.equals(value as Buffer) === true
      return NUMBER(isEqual && entries.delete(idOf(key)) ? 1 : 0)
    },
    DBSIZE: () => NUMBER(entries.size),
    FLUSHALL: () => {
      entries.clear()
      return OK
    },
    INVALIDATE: (words) => {
      const isDryRun = idOf(words[0]) === 'DRYRUN'
      const ids = [...entries.keys()].filter((id) => id.startsWith(idOf(words.at(-1))))
      if (!isDryRun) for (const id of ids) entries.delete(id)
      return isDryRun ? NUMBER(ids.length) : OK
    },
    INFO: () => bulk('# Server\r\njackdaw_version:0.1.0\r\n\r\n# Keyspace\r\ndb0:keys=1\r\n'),
    SCAN: ([cursor, ...words]) => {
      const match = words[0]?.toString() === 'MATCH' ? idOf(words[1]) : '*'
      const pattern = new RegExp(`^${match.replaceAll('*', '.*')}$`, 's')
      return page(
        [...entries.keys()].filter((id) => pattern.test(id)),
        Number(cursor),
        '0',
      )
    },
    SEARCH: (words) => {
      const optionOf = (name: string): string => {
        const at = words.findIndex((word) => word.toString() === name)
        return at === -1 ? '' : idOf(words[at + 1])
      }
      const ids = [...entries.keys()]
        .filter((id) => id.startsWith(optionOf('PREFIX')) && id.endsWith(optionOf('SUFFIX')))
        .sort()
      const from = ids.findIndex((id) => id > optionOf('CURSOR'))
      const values = words.some((word) => String(word) === 'VALUES')
      // As on a real server, the cursor is the last key, so keys may be deleted between two pages.
      const next = ids[from + PAGE - 1] ?? ''
      return page(from === -1 ? [] : ids, Math.max(from, 0), '', values, next)
    },
  }
  return ([name, ...words], peer) => {
    const answer = answers[String(name)]
    peer.send(answer === undefined ? `-ERR unknown command '${String(name)}'\r\n` : answer(words))
  }
}
