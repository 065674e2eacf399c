/** The feature level rises when all members support it, and never falls. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Member, MemberMeta } from '../../src/membership/index.ts'
import type { MemberState } from '../../src/model/member-state.ts'
import { FeatureLevel } from '../../src/node/feature-level.ts'
import { meta } from '../membership/swim-cluster.ts'

const test = suite('feature level')

/** The highest level of the tested member. */
const SUPPORTED = 2

/** A member that knows some others, with all that it has logged and published. */
class Scene {
  members: Member[] = []
  isAnyMissing = false
  restoredLevel = 0
  readonly log: string[] = []
  readonly published: Partial<MemberMeta>[] = []
  readonly level = new FeatureLevel({
    supportedLevel: SUPPORTED,
    restoredLevel: () => this.restoredLevel,
    membership: { members: () => this.members, updateMeta: (change) => this.published.push(change) },
    logger: {
      debug: () => {},
      info: (_fields, message) => this.log.push(`info ${message}`),
      warn: (fields, message) => this.log.push(`warn ${message} ${JSON.stringify(fields)}`),
      error: (_fields, message) => this.log.push(`error ${message}`),
    },
    members: { isAnyMissing: () => this.isAnyMissing },
  })

  knows(name: string, featureLevel: number, maxFeatureLevel: number, state: MemberState = 'alive'): Member {
    const member = {
      name,
      generation: 1,
      incarnation: 0,
      state,
      address: '',
      meta: { ...meta(name), featureLevel, maxFeatureLevel },
    }
    this.members = [...this.members.filter((other) => other.name !== name), member]
    return member
  }
}

test('the level rises when the last member supports it, and the others learn of it', () => {
  const scene = new Scene()
  scene.knows('a', 0, SUPPORTED)
  scene.knows('b', 0, 0)
  assert.not(scene.level.update())
  scene.knows('b', 0, SUPPORTED)
  assert.ok(scene.level.update())
  assert.is(scene.level.level, SUPPORTED)
  assert.equal(scene.published, [{ featureLevel: SUPPORTED }])
  assert.not(scene.level.update())
})

test('a suspect member counts, a dead one does not, and a missing one may be of any release', () => {
  const scene = new Scene()
  scene.knows('a', 0, 0, 'suspect')
  assert.not(scene.level.update())
  scene.knows('a', 0, 0, 'dead')
  scene.isAnyMissing = true
  assert.not(scene.level.update())
  scene.isAnyMissing = false
  assert.ok(scene.level.update())
})

test('a member that restarts returns to the level in its data directory, although a member is missing', () => {
  const scene = new Scene()
  scene.isAnyMissing = true
  scene.restoredLevel = 1
  assert.ok(scene.level.update())
  assert.is(scene.level.level, 1)
})

test('a member that joins takes the level in use, although an earlier release is running', () => {
  const scene = new Scene()
  scene.isAnyMissing = true
  scene.knows('old', 0, 0)
  scene.knows('a', SUPPORTED, SUPPORTED)
  assert.ok(scene.level.update())
  assert.is(scene.level.level, SUPPORTED)
})

test('an earlier release that joins later does not lower the level, and is named in the log', () => {
  const scene = new Scene()
  scene.level.update()
  const old = scene.knows('old', 0, 0)
  assert.not(scene.level.update())
  assert.is(scene.level.level, SUPPORTED)
  assert.not(scene.level.isSupportedBy(old))
  scene.level.warnIfUnsupported(old)
  assert.match(scene.log.at(-1) as string, 'warn member gets no slots')
  assert.match(scene.log.at(-1) as string, '"member":"old","supported":0')
})

test('a member says so when the cluster uses a later level than it supports', () => {
  const scene = new Scene()
  scene.knows('later', SUPPORTED + 1, SUPPORTED + 1)
  assert.not(scene.level.isUnsupported)
  scene.level.update()
  assert.ok(scene.level.isUnsupported)
  assert.match(scene.log.join(), 'error the cluster uses a feature level of a later release')
  assert.equal(scene.published, [])
})

test.run()
