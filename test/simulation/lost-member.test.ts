/** The profile `store` outlives the loss of any one of three pods, whatever was planned before. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Instance } from '../support/cluster.ts'
import { rounds } from '../support/rounds.ts'
import { StoreScene } from '../support/store-scene.ts'
import { loseMember, POD_FATES } from './chaos/lost-member.ts'
import { Verdict } from './chaos/verdict.ts'

const test = suite('simulation: lost member')

for (const pods of [1, 0, 5].slice(0, rounds(1, 3)))
  for (const part of ['primary', 'replica'] as const)
    for (const [seed, fate] of POD_FATES.entries())
      test(`after a scale to ${pods} and back, a store outlives a ${part} whose pod is ${fate}`, () => {
        const scene = new StoreScene(3, seed + 1).writeWith('jackdaw-0', 'replica')
        for (const to of [pods, 3]) {
          scene.scale(to)
          if (to > 0) scene.settle()
        }
        const verdict = new Verdict(() => scene.clock.now())
        const lost = scene.members.find((member) => (member === scene.primary) === (part === 'primary')) as Instance
        loseMember(scene, lost.name, fate, verdict)
        assert.equal(verdict.describe(), [])
        scene.assertWorks()
        scene.close()
      })

test.run()
