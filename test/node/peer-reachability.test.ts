/** A member may own slots only while streams connect it with most live members. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import type { Member } from '../../src/membership/index.ts'
import { PeerReachability } from '../../src/node/peer-reachability.ts'
import { meta } from '../membership/swim-cluster.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('stream reach')

const ADDRESS = '10.0.0.1:7947'

function alive(name: string): Member {
  return { name, generation: 1, incarnation: 0, state: 'alive', address: ADDRESS, meta: meta(`uid-${name}`) }
}

/** A member that sees `live` others by gossip, with streams to those in `open`. */
class Scene {
  readonly clock = new FakeClock()
  readonly open = new Set<string>()
  live: readonly string[] = []
  readonly reach = new PeerReachability({
    clock: this.clock,
    logger: SILENT,
    membership: { members: () => this.live.map(alive) },
    calls: { isOpen: (name) => this.open.has(name), isReachedBy: (name) => this.open.has(name) },
    ownAddress: ADDRESS,
  })

  /** Returns whether the member may take slots `ms` later. */
  after(ms: number): boolean {
    for (let i = 0; i < ms; i += 50) {
      this.clock.advance(50)
      this.reach.check()
    }
    return this.reach.reachesMost
  }
}

test('a member whose streams are blocked from the start never takes slots', () => {
  const scene = new Scene()
  assert.ok(scene.after(100), 'no other member is known')
  scene.live = ['b']
  scene.after(100)
  scene.live = ['b', 'c']
  assert.not(scene.after(50))
})

test('a member that loses its streams keeps its slots for ten seconds', () => {
  const scene = new Scene()
  scene.live = ['b', 'c']
  scene.open.add('b').add('c')
  assert.ok(scene.after(50))
  scene.open.clear()
  assert.ok(scene.after(9_900))
  assert.not(scene.after(200))
  scene.open.add('b')
  assert.ok(scene.after(50))
})

test.run()
