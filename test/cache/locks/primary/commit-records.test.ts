import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CommitRecords } from '../../../../src/cache/locks/primary/commit-records.ts'
import { RECORD } from '../../../../src/cache/remote/lock-calls.ts'
import { CallKind } from '../../../../src/generated/peer.ts'
import { FakeClock } from '../../../support/fake-clock.ts'

const test = suite('cache: commit records')

function witness() {
  const members = ['holder', 'primary']
  const context = { clock: new FakeClock(), name: () => 'witness', ownership: { otherMembers: () => members } }
  const records = new CommitRecords(context as never, { handle: () => {} } as never)
  const calls = [{ primary: 'primary', kind: CallKind.PARTS, first: 0, body: Buffer.from('parts') }]
  const accept = (id: string) => records.accept(RECORD.request.encode({ id, calls, decides: true, finished: [] }))
  return { members, records, accept }
}

test('an accepted record decides its commit, and a seal does not undo that', () => {
  const { records, accept } = witness()
  assert.ok(accept('holder 1'))
  records.seal('holder 1')
  assert.ok(records.isDecided('holder 1'))
  assert.is(records.callsFor('primary', 'holder 1').length, 1)
})

test('a late record is refused once a recovery has found none', () => {
  const { members, records, accept } = witness()
  records.seal('holder 1')
  assert.equal([accept('holder 1'), accept('holder 2')], [false, true])
  records.sealPrimary('primary')
  assert.not(accept('holder 3'))
  assert.equal(
    records.callsFor('primary', '').map(({ id }) => id),
    ['holder 2'],
  )
  const other = witness()
  other.members.splice(members.indexOf('holder'), 1)
  assert.not(other.accept('holder 1'))
})

test.run()
