/** Which absent members are expected back soon. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AwaitedMembers } from '../../src/placement/index.ts'

const test = suite('awaited members')

const namesAt = (members: AwaitedMembers, nowMs: number): string[] => members.names(nowMs, () => false)

test('each member is awaited from its own end, unless it was decommissioned or has returned', () => {
  const members = new AwaitedMembers(100)
  for (const name of 'abcd') members.memberUp(name)
  for (const [i, name] of [...'abcd'].entries()) members.memberDown(name, name === 'c', i)
  members.memberUp('d')
  assert.equal([namesAt(members, 99), namesAt(members, 100)], [['a', 'b'], ['b']])
})

test('a starting member awaits the expected members, but not those of a later scale-up', () => {
  const members = new AwaitedMembers(100)
  members.memberUp('a')
  members.discovered(['a', 'b'], 0)
  members.discovered(['a', 'b', 'c'], 50)
  assert.equal([namesAt(members, 99), namesAt(members, 100)], [['b'], []])
})

test('a member with a new name replaces only those that discovery does not expect', () => {
  const members = new AwaitedMembers(100)
  members.discovered(['a'], 0)
  members.memberUp('b')
  members.memberDown('b', false, 0)
  members.memberUp('new')
  assert.equal(namesAt(members, 0), ['a'])
})

test.run()
