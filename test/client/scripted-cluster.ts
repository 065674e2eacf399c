/**
 * Several members as the client sees them. Each has a plain port, which serves every key, and a
 * port for cluster clients, which redirects. A key belongs to the member whose name it begins with.
 * While the primary of a key is `dead`, plain ports delay the request and all replies behind it.
 */
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { array, bulk, type Entries, memory, type Peer, type Script, ScriptedServer } from './scripted-server.ts'

export interface ScriptedMember {
  readonly name: string
  readonly plain: ScriptedServer
  readonly cluster: ScriptedServer
}

export class ScriptedCluster {
  readonly entries: Entries = new Map()
  readonly members = new Map<string, ScriptedMember>()
  readonly dead = new Set<string>()
  /** Commands that wait for replicas without success. */
  readonly unconfirmed = new Set<string>()
  /** The new primary for the keys of a member. */
  readonly newOwners = new Map<string, string>()
  readonly #keys: readonly string[]
  readonly #held = new Map<Peer, (readonly Buffer[])[]>()
  readonly #answer = memory(this.entries)
  #isReplicated = false

  private constructor(keys: readonly string[]) {
    this.#keys = keys
  }

  /** `keys` are all keys of the test. */
  static async start(names: readonly string[], keys: readonly string[]): Promise<ScriptedCluster> {
    const cluster = new ScriptedCluster(keys)
    for (const name of names) {
      const [plain, redirecting] = [
        await ScriptedServer.start(cluster.#plain()),
        await ScriptedServer.start(cluster.#redirecting(name)),
      ]
      plain.info = `run_id:${name}\r\nredis_mode:standalone\r\n`
      redirecting.info = `run_id:${name}\r\nredis_mode:cluster\r\n`
      cluster.members.set(name, { name, plain, cluster: redirecting })
    }
    cluster.publish()
    return cluster
  }

  get addresses(): string[] {
    return [...this.members.values()].map(({ plain }) => plain.address)
  }

  ownerOf(key: string): string {
    const name = key.split(':')[0] as string
    return this.newOwners.get(name) ?? name
  }

  /** Informs all members about primaries and dead members. */
  publish(): void {
    const names = [...this.members.keys()]
    const places = Buffer.alloc(SLOT_COUNT)
    for (const key of this.#keys) places[slotOf(Buffer.from(key))] = names.indexOf(this.ownerOf(key)) + 1
    const members = names.map((name) => {
      const port = Buffer.from(`:${this.members.get(name)?.cluster.port}\r\n`)
      return array([bulk(name), bulk('127.0.0.1'), port, bulk(this.dead.has(name) ? 'failed' : 'online')])
    })
    const owners = array([bulk(places), array(members)])
    for (const { plain, cluster } of this.members.values()) {
      plain.owners = owners
      cluster.owners = owners
    }
  }

  /** Gives each member a copy of all slots, a zone with its name, and the option `maxStaleMs`. */
  replicate(maxStaleMs: number): void {
    this.#isReplicated = true
    const all = bulk(Buffer.alloc(SLOT_COUNT / 8, 0xff))
    const copies = array([...this.members.keys()].map((name) => array([bulk(name), bulk(name), all])))
    for (const server of [...this.members.values()].flatMap(({ plain, cluster }) => [plain, cluster])) {
      server.copies = copies
      server.info += `max_stale_ms:${maxStaleMs}\r\n`
    }
  }

  /** Closes both servers of a member, as after SIGKILL. */
  async kill(name: string): Promise<void> {
    const { plain, cluster } = this.members.get(name) as ScriptedMember
    this.dead.add(name)
    await Promise.all([plain.close(), cluster.close()])
  }

  /** `newOwner` becomes the primary for the keys of a dead member. */
  takeOver(name: string, newOwner: string): void {
    this.newOwners.set(name, newOwner)
    this.publish()
    this.release()
  }

  /** Executes all delayed requests: in order for each connection, and the last connection first. */
  release(): void {
    const held = [...this.#held].reverse()
    this.#held.clear()
    for (const [peer, commands] of held) for (const words of commands) this.#answer(words, peer)
  }

  async close(): Promise<void> {
    await Promise.all([...this.members.values()].flatMap(({ plain, cluster }) => [plain.close(), cluster.close()]))
  }

  #plain(): Script {
    return (words, peer) => this.#execute(words, peer, this.dead.has(this.ownerOf(String(words[1]))))
  }

  #redirecting(name: string): Script {
    return (words, peer) => {
      const owner = this.ownerOf(String(words[1]))
      const isServed = this.#isReplicated && ['GET', 'CLIENT', 'READWRITE'].includes(String(words[0]))
      if (owner === name || isServed) this.#execute(words, peer, false)
      else peer.send(`-MOVED ${slotOf(words[1] as Buffer)} 127.0.0.1:${this.members.get(owner)?.cluster.port}\r\n`)
    }
  }

  /** With `waits`, the request delays all requests behind it on its connection. */
  #execute(words: readonly Buffer[], peer: Peer, waits: boolean): void {
    const held = this.#held.get(peer)
    if (held !== undefined) held.push(words)
    else if (waits || this.unconfirmed.has(String(words[0]))) this.#held.set(peer, [words])
    else this.#answer(words, peer)
  }
}
