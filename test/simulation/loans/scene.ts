/** Three members: the primary of some keys, a member that borrows them, and a third one. */
import * as assert from 'uvu/assert'
import type { CacheStats } from '../../../src/cache/index.ts'
import type { ClusterOptions, Instance } from '../../support/cluster.ts'
import { ask, getOf } from '../../support/operations.ts'
import { commandsOf } from '../../support/pipeline-scene.ts'
import { partOf, Scene, tagWhere } from '../../support/scene.ts'
import { type Command, SimulatedConnection } from '../../support/simulated-connection.ts'

export class LoanScene extends Scene {
  readonly primary: Instance
  readonly borrower: Instance
  readonly third: Instance
  /** A hash tag of the primary. The third member is its replica. */
  readonly tag: string
  /** A key of the third member. */
  readonly far: string

  constructor(options: Partial<ClusterOptions> = {}) {
    super({ nodes: 3, seed: 1, network: { minDelayMs: 0.1, maxDelayMs: 3 }, ...options })
    this.untilReady()
    this.clock.advance(10_000)
    const [primary, borrower, third] = this.members as [Instance, Instance, Instance]
    ;[this.primary, this.borrower, this.third] = [primary, borrower, third]
    this.tag = tagWhere((tag) => partOf(primary, tag) === 'primary' && partOf(third, tag) === 'replica')
    this.far = tagWhere((tag) => partOf(third, tag) === 'primary')
  }

  /** Sends the commands, and calls `then` in the instant of the last reply. */
  begin(via: Instance, commands: readonly Command[], then: () => void = () => {}): string[] {
    for (const member of this.members) commandsOf(member)
    const connection = new SimulatedConnection(commandsOf(via))
    connection.onReply = () => connection.replies.length === commands.length && then()
    connection.send(commands)
    return connection.replies
  }

  /** Like `begin`, but waits for the replies. */
  say(via: Instance, commands: readonly Command[], then?: () => void): string[] {
    const replies = this.begin(via, commands, then)
    this.runUntil(() => replies.length === commands.length, 10_000, 'the replies', 0.1)
    return replies
  }

  /** Returns how long the commands take, in ms. */
  time(via: Instance, commands: readonly Command[], then?: () => void): number {
    const sinceMs = this.clock.now()
    this.say(via, commands, then)
    return this.clock.now() - sinceMs
  }

  /** Reads the key at the borrower. Returns the value if that takes no hop. */
  loan(key: string): string | undefined {
    return ask(this.borrower.node.cache, getOf(key)).told?.entry?.value
  }

  /** Reads the key every 10 ms until it is borrowed. Returns false if that does not happen. */
  tryToBorrow(key: string, forMs: number = 3000): boolean {
    for (let leftMs = forMs; leftMs > 0; leftMs -= 10) {
      if (this.loan(key) !== undefined) return true
      this.clock.advance(10)
    }
    return false
  }

  /** Afterwards, the key has had enough hits to pay for a recall, and its read lease is new. */
  borrow(key: string): void {
    assert.ok(this.tryToBorrow(key), `${key} is not borrowed`)
    this.clock.advance(300)
    assert.ok(this.tryToBorrow(key), `the lease of ${key} is not renewed`)
    for (let i = 0; i < 20; i++) this.loan(key)
  }

  /** Holds back all messages between the primary and the borrower, until `joinAll`. */
  stall(): void {
    this.network.cut(this.primary.host, this.borrower.host)
    this.network.cut(this.borrower.host, this.primary.host)
  }
}

export function statsOf({ node }: Instance): CacheStats {
  return node.stats().cache
}
