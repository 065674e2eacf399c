/** The calls of proto/jackdaw/cluster/v1/cluster.proto. */
import { status } from '@grpc/grpc-js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CacheError } from '../../../src/model/errors.ts'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { clusterMember, memberStats } from '../../support/fake-topology.ts'
import type { Failure } from './grpc-client.ts'
import { withServer } from './running.ts'

const test = suite('grpc: cluster service')

const CLUSTER = 'jackdaw.cluster.v1.Cluster'

test('Describe returns the same report as GET /cluster', () =>
  withServer({}, async ({ cache, connect, server }) => {
    const { topology } = cache
    topology.members = [
      clusterMember('fake'),
      clusterMember('other', { state: 'dead', ports: { http: 8080, resp: 0, cluster: 0, text: 0, grpc: 0 } }),
    ]
    topology.ranges = [
      { from: 0, to: 9, owner: 'fake', minorityTerm: true, copies: [] },
      { from: 10, to: SLOT_COUNT - 1, owner: null, minorityTerm: false, copies: [] },
    ]
    topology.answers = new Map([
      ['fake', memberStats({ replicas: [{ name: 'other', lagMs: 1.6, backlogBytes: 5, outOfSyncSlots: 6 }] })],
    ])
    const client = connect(CLUSTER, 'cluster.proto')
    const told = await client.call<{ members: Record<string, unknown>[] }>('Describe', { ranges: true })
    const { members, ...rest } = told
    assert.equal(rest, {
      seen_by: 'fake',
      version: 1,
      slots: SLOT_COUNT,
      unserved_slots: SLOT_COUNT - 10,
      slots_without_replica: SLOT_COUNT,
    })
    const [own, other] = members
    assert.equal(
      [own?.['state'], own?.['slots'], own?.['minority_slots'], own?.['ranges']],
      ['MEMBER_STATE_ALIVE', 10, 10, [{ from: 0, to: 9 }]],
    )
    const stats = own?.['stats'] as Record<string, unknown>
    assert.equal([stats['ready'], stats['entries'], stats['digest']], [true, 3, '0123456789abcdef'])
    assert.equal(stats['replicas'], [{ name: 'other', lag_ms: 2, backlog_bytes: 5, out_of_sync_slots: 6 }])
    assert.equal([other?.['state'], other?.['stats']], ['MEMBER_STATE_DEAD', null])
    const known = { gossip: 'host-other:7946', peer: 'host-other:7947', http: 'host-other:8080' }
    assert.equal(other?.['addresses'], { ...known, resp: '', cluster: '', text: '', grpc: '' })
    const plain = await client.call<{ members: { ranges: unknown[] }[] }>('Describe')
    assert.equal(plain.members[0]?.ranges, [])
    assert.is(server.stats().callsTotal.describe, 2)
  }))

test('Register and Unregister return the result or the reason of a failure', () =>
  withServer({}, async ({ cache, connect }) => {
    const { topology } = cache
    const client = connect(CLUSTER, 'cluster.proto')
    assert.equal(await client.call('Register', { address: '10.0.0.8:7946' }), { met: false })
    topology.joining = 'met'
    assert.equal(await client.call('Register', { address: '10.0.0.8:7946' }), { met: true })
    for (const joining of ['malformed', 'refused'] as const) {
      topology.joining = joining
      assert.is((await client.call<Failure>('Register', { address: 'x' })).code, status.INVALID_ARGUMENT)
    }
    assert.equal(await client.call('Unregister', { member: 'fake' }), { name: 'fake' })
    topology.decommissionedName = null
    assert.equal(await client.call('Unregister', { member: '10.0.0.9:7946' }), { name: '' })
    topology.refusal = new CacheError('MEMBER_NOT_FOUND', 'nobody')
    const { code, name } = await client.call<Failure>('Unregister', { member: 'nobody' })
    assert.equal([code, name], [status.NOT_FOUND, 'member_not_found'])
    assert.equal(topology.joined, ['10.0.0.8:7946', '10.0.0.8:7946', 'x', 'x'])
    assert.equal(topology.decommissioned, ['fake', '10.0.0.9:7946', 'nobody'])
  }))

test.run()
