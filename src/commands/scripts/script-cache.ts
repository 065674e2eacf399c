/**
 * ScriptCache: the scripts that EVALSHA can run, by their SHA-1.
 *
 * SCRIPT LOAD stores a script at all members, which keep it until SCRIPT FLUSH. Each member also
 * caches the most recently used scripts that it has received with EVAL. A member that does not know
 * a script asks the others. The members exchange scripts as Pub/Sub messages, on an internal
 * channel that clients cannot subscribe to.
 *
 * When a member first sees another member, it also copies the scripts that SCRIPT LOAD has stored
 * there. So these scripts survive a rolling update, even if no client runs them meanwhile.
 */

import { hash } from 'node:crypto'
import type { Cache, Cluster, MemberCall } from '../../cache/cache.ts'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import type { Clock } from '../../lib/clock.ts'
import { mapped } from '../../lib/protobuf.ts'
import { forEachInSlices } from '../../lib/time-slice.ts'
import { parseScript, type Script } from '../../scripting/index.ts'
import { MemberSync } from '../member-sync.ts'
import { MEMBER_CHANNEL } from '../session/pubsub.ts'

/** The bounds of the cache's size. All scripts must fit into one message between members. */
const MIN_BYTES = 16 * 1024 * 1024
const MAX_BYTES = 48 * 1024 * 1024
/** The part of the cache that SCRIPT LOAD may fill. The rest stays for the scripts of EVAL. */
const LOADED_SHARE = 7 / 8
/** The memory of a script in addition to its source. */
const OVERHEAD_BYTES = 512
/** How long, and at what interval, a member looks for a script that another one has sent. */
const ARRIVAL_MS = 1000
const ARRIVAL_CHECK_MS = 2

const LOAD = 0x4c
const KEEP = 0x4b
const WANTED = 0x57
const FLUSH = 0x46

/**
 * The call that fetches from another member the sources of the scripts that SCRIPT LOAD has stored
 * there. The request lists the SHA-1s that the caller already has, and the response omits those
 * scripts.
 */
const LOADED_SCRIPTS: MemberCall<readonly string[], readonly Buffer[]> = {
  kind: CallKind.LOADED_SCRIPTS,
  request: mapped(
    proto.LoadedScriptsRequest,
    (shas) => ({ shas }),
    ({ shas }) => shas,
  ),
  response: mapped(
    proto.LoadedScriptsResponse,
    (sources) => ({ sources }),
    ({ sources }) => sources,
  ),
}

interface Stored {
  readonly script: Script
  /** True if SCRIPT LOAD has stored the script. It is then never evicted. */
  loaded: boolean
  /**
   * True if the script has been used since eviction last looked at it. Such a script is skipped
   * once (second-chance algorithm).
   */
  used: boolean
}

export class ScriptCache {
  readonly sync: MemberSync
  /** How often SCRIPT LOAD was refused since the last SCRIPT FLUSH. */
  refusals = 0
  readonly #cluster: Cluster
  readonly #clock: Clock
  /** The cached scripts by SHA-1, in the order of eviction. */
  readonly #scripts = new Map<string, Stored>()
  /**
   * The script of each length that was last looked up by its source. Comparing a source takes a
   * small part of the time of its SHA-1.
   */
  readonly #byLength = new Map<number, Stored>()
  readonly #maxBytes: number
  #bytes = 0
  #loadedBytes = 0
  #flushes = 0
  #isCopying = false

  constructor(cache: Pick<Cache, 'cluster' | 'topology'>, clock: Clock, maxBytes: number = MIN_BYTES) {
    this.#maxBytes = Math.min(MAX_BYTES, Math.max(MIN_BYTES, maxBytes))
    this.#cluster = cache.cluster
    this.#clock = clock
    this.sync = new MemberSync(cache, (member, done) => this.#copyFrom(member, done))
    cache.cluster.answer(LOADED_SCRIPTS, (shas, respond) => {
      const known = new Set(shas)
      respond(this.#loaded().flatMap(({ sha, body }) => (known.has(sha) ? [] : [body])))
    })
  }

  get count(): number {
    return this.#scripts.size
  }

  get(sha: string): Script | undefined {
    const stored = this.#scripts.get(sha)
    if (stored !== undefined) stored.used = true
    return stored?.script
  }

  /** Like `get`, by the source of the script. */
  find(body: Buffer): Script | undefined {
    const stored = this.#storedAs(body)
    if (stored !== undefined) stored.used = true
    return stored?.script
  }

  #storedAs(body: Buffer): Stored | undefined {
    const last = this.#byLength.get(body.length)
    if (last?.script.body.equals(body)) return last
    const stored = this.#scripts.get(hash('sha1', body))
    if (stored !== undefined) this.#byLength.set(body.length, stored)
    return stored
  }

  /**
   * Adds a valid script that a client has sent with EVAL to this member's script cache, from which
   * it may later be evicted.
   */
  keep(body: Buffer): Script {
    return this.#add(body, false)
  }

  /** Whether SCRIPT LOAD has memory for this script, or has already stored it. */
  hasSpace(body: Buffer): boolean {
    return this.#loadedBytes + sizeOf(body) <= this.#maxBytes * LOADED_SHARE || this.#storedAs(body)?.loaded === true
  }

  /**
   * Stores a valid script at all reachable members. A member that is unreachable now fetches the
   * script when it needs it.
   */
  load(body: Buffer, done: () => void): void {
    this.#cluster.publish(MEMBER_CHANNEL, message(LOAD, body), done)
  }

  /** Asks the other members for a script that is not known here. */
  fetch(sha: string, done: (script: Script | undefined) => void): void {
    // The script comes over another connection than the response, and so can arrive after it.
    const look = (leftMs: number): void => {
      const script = this.get(sha)
      if (script !== undefined || leftMs <= 0) done(script)
      else this.#clock.after(ARRIVAL_CHECK_MS, () => look(leftMs - ARRIVAL_CHECK_MS))
    }
    this.#cluster.publish(MEMBER_CHANNEL, message(WANTED, Buffer.from(sha)), (_, senders) =>
      look(senders ? ARRIVAL_MS : 0),
    )
  }

  flush(done: () => void): void {
    this.#cluster.publish(MEMBER_CHANNEL, message(FLUSH), done)
  }

  /**
   * Handles a message about scripts that a member has published: a script to store, a request for a
   * script, or SCRIPT FLUSH. Returns whether this member has sent a requested script.
   */
  receive(bytes: Buffer): boolean {
    const type = bytes[0]
    const body = bytes.subarray(1)
    if (type === LOAD || type === KEEP) {
      this.#add(body, type === LOAD && this.hasSpace(body))
    } else if (type === WANTED) {
      const stored = this.#scripts.get(body.toString('latin1'))
      if (stored !== undefined)
        this.#cluster.publish(MEMBER_CHANNEL, message(stored.loaded ? LOAD : KEEP, stored.script.body), () => {})
      return stored !== undefined
    } else if (type === FLUSH) {
      this.#flushes++
      this.refusals = 0
      this.#scripts.clear()
      this.#byLength.clear()
      this.#bytes = 0
      this.#loadedBytes = 0
    }
    return false
  }

  #loaded(): Script[] {
    return [...this.#scripts.values()].flatMap(({ script, loaded }) => (loaded ? [script] : []))
  }

  /**
   * Copies the scripts of SCRIPT LOAD that `member` has and this member lacks. Only one member is
   * asked at a time, because several members would otherwise all send the same scripts.
   */
  #copyFrom(member: string, done: (isComplete: boolean) => void): void {
    if (this.#isCopying) {
      done(false)
      return
    }
    this.#isCopying = true
    const flushes = this.#flushes
    const add = (body: Buffer): boolean => {
      if (flushes === this.#flushes && this.hasSpace(body)) this.#add(body, true)
      return true
    }
    const shas = this.#loaded().map(({ sha }) => sha)
    this.#cluster.ask([member], LOADED_SCRIPTS, shas, (_error, responses) =>
      forEachInSlices(this.#clock, responses?.[0] ?? [], add, () => {
        this.#isCopying = false
        done(responses?.length === 1)
      }),
    )
  }

  #add(body: Buffer, loaded: boolean): Script {
    let stored = this.#storedAs(body)
    if (stored === undefined) {
      stored = { script: parseScript(Buffer.from(body)), loaded: false, used: true }
      this.#scripts.set(stored.script.sha, stored)
      this.#bytes += sizeOf(body)
    }
    if (loaded && !stored.loaded) {
      stored.loaded = true
      this.#loadedBytes += sizeOf(body)
    }
    // Evict with the second-chance algorithm. Exact LRU would have to move a script at each use.
    for (const [name, oldest] of this.#scripts) {
      if (this.#bytes <= this.#maxBytes) break
      if (oldest.loaded || oldest === stored) continue
      this.#scripts.delete(name)
      if (oldest.used) this.#scripts.set(name, oldest)
      else {
        this.#bytes -= sizeOf(oldest.script.body)
        this.#byLength.delete(oldest.script.body.length)
      }
      oldest.used = false
    }
    return stored.script
  }
}

function sizeOf(body: Buffer): number {
  return body.length + OVERHEAD_BYTES
}

function message(type: number, body: Buffer = Buffer.of()): Buffer {
  return Buffer.concat([Buffer.of(type), body])
}
