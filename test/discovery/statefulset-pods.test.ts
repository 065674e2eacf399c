import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { StatefulSetPods } from '../../src/discovery/statefulset-pods.ts'
import { podObject, statefulSetObject } from './fake-api-server.ts'

const test = suite('StatefulSet state')

const SELF = podObject('jackdaw-0', 'uid-0')
const OTHER = podObject('jackdaw-1', 'uid-1', { status: { podIP: '10.0.0.2' } })

function newPods(): StatefulSetPods {
  return new StatefulSetPods({ statefulSet: 'jackdaw', selfUid: 'uid-0', gossipPort: 7946 })
}

/** A loaded state with two running pods and a StatefulSet of three. */
function heardPicture(): StatefulSetPods {
  const isLoaded = newPods()
  isLoaded.podsListed([SELF, OTHER])
  isLoaded.statefulSetSeen(statefulSetObject(3))
  return isLoaded
}

function names(subject: StatefulSetPods): string[] {
  return subject.snapshot().candidates.map(({ name, uid }) => `${name}/${uid}`)
}

test('the state is loaded when both the pods and the StatefulSet are known', () => {
  const podsFirst = newPods()
  assert.equal(podsFirst.snapshot(), { candidates: [], wanted: [], isLoaded: false })
  podsFirst.podsListed([SELF])
  assert.equal(podsFirst.snapshot(), { candidates: [], wanted: [], isLoaded: false })
  podsFirst.statefulSetSeen(statefulSetObject(1))
  const setFirst = newPods()
  setFirst.statefulSetSeen(statefulSetObject(1))
  assert.is(setFirst.snapshot().isLoaded, false)
  assert.is(setFirst.podsListed([SELF]).changed, true)
  for (const isLoaded of [podsFirst, setFirst]) {
    assert.equal(isLoaded.snapshot(), {
      candidates: [{ name: 'jackdaw-0', address: '10.0.0.1:7946', uid: 'uid-0', isStopped: false, stopping: false }],
      wanted: ['jackdaw-0'],
      isLoaded: true,
    })
  }
})

test('the UID of the own pod is required', () => {
  assert.throws(() => new StatefulSetPods({ statefulSet: 'jackdaw', selfUid: '', gossipPort: 7946 }), /UID/)
})

const running = { name: 'jackdaw', restartCount: 0, state: { running: {} } }
const waiting = { name: 'jackdaw', restartCount: 0, state: { waiting: { reason: 'ContainerCreating' } }, lastState: {} }
const sidecar = { name: 'sidecar', restartCount: 0, state: { waiting: { reason: 'ImagePullBackOff' } } }

for (const [what, status, address, isStopped] of [
  ['running', {}, '10.0.0.1:7946', false],
  ['running with an IPv6 address', { podIP: 'fd00::1' }, '[fd00::1]:7946', false],
  ['not scheduled', { phase: 'Pending', podIP: undefined, containerStatuses: undefined }, null, true],
  ['scheduled, its image on the way', { phase: 'Pending', podIP: undefined, containerStatuses: [waiting] }, null, true],
  [
    'in its init containers, with an address',
    { phase: 'Pending', containerStatuses: [waiting] },
    '10.0.0.1:7946',
    true,
  ],
  [
    'pending for a sidecar while ours runs',
    { phase: 'Pending', containerStatuses: [sidecar, running] },
    '10.0.0.1:7946',
    false,
  ],
  [
    'pending, and ours has run before',
    { phase: 'Pending', containerStatuses: [{ ...waiting, lastState: { terminated: { exitCode: 1 } } }] },
    '10.0.0.1:7946',
    false,
  ],
  [
    'pending after a restart',
    { phase: 'Pending', containerStatuses: [{ ...waiting, restartCount: 2 }] },
    '10.0.0.1:7946',
    false,
  ],
  ['between two crashes', { containerStatuses: [{ ...waiting, restartCount: 5 }] }, '10.0.0.1:7946', false],
  ['on a node that is lost', { phase: 'Unknown' }, '10.0.0.1:7946', false],
  ['evicted, its address free for others', { phase: 'Failed' }, null, true],
  ['finished', { phase: 'Succeeded' }, null, true],
  ['without a phase', { phase: undefined }, '10.0.0.1:7946', false],
  ['with an address that is none', { podIP: 'evil.example:80/#' }, null, false],
] as const) {
  test(`a pod ${what} has address ${address} and is ${isStopped ? '' : 'not '}known not to run`, () => {
    const subject = heardPicture()
    subject.podSeen(podObject('jackdaw-2', 'uid-2', { status }))
    assert.equal(subject.snapshot().candidates[2], {
      name: 'jackdaw-2',
      address,
      uid: 'uid-2',
      isStopped,
      stopping: false,
    })
  })
}

test('a pod with a deletionTimestamp is stopping, but not confirmed gone', () => {
  const subject = heardPicture()
  const stopping = podObject('jackdaw-1', 'uid-1', { metadata: { deletionTimestamp: '2026-01-01T00:00:30Z' } })
  assert.equal(subject.podSeen(stopping), { changed: true, gone: [] })
  assert.is(subject.snapshot().candidates[1]?.stopping, true)
})

test('irrelevant changes of a pod are not reported', () => {
  const subject = heardPicture()
  assert.equal(subject.podSeen(podObject('jackdaw-0', 'uid-0', { metadata: { labels: { a: 'b' } } })), {
    changed: false,
    gone: [],
  })
  assert.equal(subject.podsListed([SELF, OTHER]), { changed: false, gone: [], isValid: true })
  assert.equal(subject.statefulSetSeen(statefulSetObject(3)), { changed: false, gone: [] })
})

test('DELETED confirms that a pod is gone', () => {
  const subject = heardPicture()
  assert.equal(subject.podDeleted(OTHER), { changed: true, gone: [{ name: 'jackdaw-1', uid: 'uid-1' }] })
  assert.equal(names(subject), ['jackdaw-0/uid-0'])
})

test('DELETED of an earlier pod does not affect the current one with the same name', () => {
  const subject = heardPicture()
  assert.equal(subject.podDeleted(podObject('jackdaw-1', 'uid-before')), {
    changed: false,
    gone: [{ name: 'jackdaw-1', uid: 'uid-before' }],
  })
  assert.equal(names(subject), ['jackdaw-0/uid-0', 'jackdaw-1/uid-1'])
})

test('a new UID for a known name confirms that the earlier pod is gone', () => {
  const subject = heardPicture()
  assert.equal(subject.podSeen(podObject('jackdaw-1', 'uid-new')), {
    changed: true,
    gone: [{ name: 'jackdaw-1', uid: 'uid-1' }],
  })
  assert.equal(names(subject), ['jackdaw-0/uid-0', 'jackdaw-1/uid-new'])
})

test('a complete list without a known UID confirms that the pod is gone', () => {
  const subject = heardPicture()
  assert.equal(subject.podsListed([SELF]), {
    changed: true,
    gone: [{ name: 'jackdaw-1', uid: 'uid-1' }],
    isValid: true,
  })
  assert.equal(names(subject), ['jackdaw-0/uid-0'])
})

test('a list with a new UID for a known name removes only the earlier pod', () => {
  const subject = heardPicture()
  const change = subject.podsListed([SELF, podObject('jackdaw-1', 'uid-new')])
  assert.equal(change, { changed: true, gone: [{ name: 'jackdaw-1', uid: 'uid-1' }], isValid: true })
  assert.equal(names(subject), ['jackdaw-0/uid-0', 'jackdaw-1/uid-new'])
})

test('an empty list removes nothing', () => {
  const subject = heardPicture()
  assert.equal(subject.podsListed([]), { changed: false, gone: [], isValid: false })
  assert.equal(names(subject), ['jackdaw-0/uid-0', 'jackdaw-1/uid-1'])
})

test('a list without our own pod adds and updates pods, but removes none', () => {
  const subject = heardPicture()
  const change = subject.podsListed([podObject('jackdaw-2', 'uid-2'), podObject('jackdaw-1', 'uid-older')])
  assert.equal(change, { changed: true, gone: [], isValid: false })
  assert.equal(names(subject), ['jackdaw-0/uid-0', 'jackdaw-1/uid-1', 'jackdaw-2/uid-2'])
  assert.equal(subject.podsListed([SELF]).gone, [
    { name: 'jackdaw-1', uid: 'uid-1' },
    { name: 'jackdaw-2', uid: 'uid-2' },
  ])
})

test('a first list without our own pod does not load the state', () => {
  const subject = newPods()
  subject.statefulSetSeen(statefulSetObject(3))
  subject.podsListed([OTHER])
  assert.is(subject.snapshot().isLoaded, false)
  assert.is(subject.podsListed([SELF, OTHER]).changed, true)
  assert.is(subject.snapshot().isLoaded, true)
})

test('another UID for our own pod in a list is ignored', () => {
  const subject = heardPicture()
  assert.equal(subject.podsListed([podObject('jackdaw-0', 'uid-new'), OTHER]), {
    changed: false,
    gone: [],
    isValid: false,
  })
})

test('a list with an invalid item removes nothing', () => {
  for (const broken of [null, 7, {}, { metadata: {} }, { metadata: { name: 'jackdaw-1', uid: '' } }]) {
    const subject = heardPicture()
    assert.equal(subject.podsListed([SELF, broken]), { changed: false, gone: [], isValid: false })
    assert.equal(subject.podSeen(broken), { changed: false, gone: [] })
    assert.equal(subject.podDeleted(broken), { changed: false, gone: [] })
    assert.equal(subject.statefulSetSeen(broken), { changed: false, gone: [] })
  }
})

for (const [what, ownerReferences] of [
  ['nobody', undefined],
  ['another StatefulSet', [{ kind: 'StatefulSet', name: 'jackdaw-canary' }]],
  ['a ReplicaSet of the same name', [{ kind: 'ReplicaSet', name: 'jackdaw' }]],
  ['what cannot be read', [null, 7]],
] as const) {
  test(`a pod owned by ${what} is ignored`, () => {
    const subject = heardPicture()
    const foreign = podObject('foreign', 'uid-s', { metadata: { ownerReferences } })
    assert.equal(subject.podSeen(foreign), { changed: false, gone: [] })
    assert.equal(subject.podsListed([SELF, OTHER, foreign]), { changed: false, gone: [], isValid: true })
    assert.equal(subject.podDeleted(foreign), { changed: false, gone: [] })
  })
}

test('a pod whose StatefulSet was deleted without it stays known, and can be deleted', () => {
  const subject = heardPicture()
  const orphan = podObject('jackdaw-1', 'uid-1', {
    metadata: { ownerReferences: undefined },
    status: { podIP: '10.0.0.2' },
  })
  assert.equal(subject.podSeen(orphan), { changed: false, gone: [] })
  assert.equal(subject.podsListed([SELF, orphan]), { changed: false, gone: [], isValid: true })
  assert.equal(subject.podDeleted(orphan).gone, [{ name: 'jackdaw-1', uid: 'uid-1' }])
})

for (const [what, spec, wanted] of [
  ['three', { replicas: 3 }, ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']],
  ['two from 5', { replicas: 2, ordinals: { start: 5 } }, ['jackdaw-5', 'jackdaw-6']],
  ['none', { replicas: 0 }, []],
] as const) {
  test(`a StatefulSet of ${what} expects ${wanted.join(', ') || 'no pods'}`, () => {
    const subject = newPods()
    subject.podsListed([SELF])
    subject.statefulSetSeen({ metadata: { name: 'jackdaw' }, spec })
    assert.equal(subject.snapshot().wanted, wanted)
    assert.is(subject.snapshot().isLoaded, true)
  })
}

test('an invalid size, or another StatefulSet, does not change the expected names', () => {
  const subject = heardPicture()
  for (const replicas of [-1, 1.5, '5', 1e9, Number.NaN, null, undefined]) {
    assert.equal(subject.statefulSetSeen({ metadata: { name: 'jackdaw' }, spec: { replicas } }), {
      changed: false,
      gone: [],
    })
  }
  assert.equal(
    subject.statefulSetSeen({ metadata: { name: 'jackdaw' }, spec: { replicas: 5, ordinals: { start: -1 } } }).changed,
    false,
  )
  assert.equal(subject.statefulSetSeen({ metadata: { name: 'raven' }, spec: { replicas: 5 } }).changed, false)
  assert.is(subject.snapshot().wanted.length, 3)
})

test('another start of the ordinals is a change, even with the same size', () => {
  const subject = heardPicture()
  assert.is(subject.statefulSetSeen(statefulSetObject(3, { start: 1 })).changed, true)
  assert.equal(subject.snapshot().wanted, ['jackdaw-1', 'jackdaw-2', 'jackdaw-3'])
})

test('a returned snapshot does not change', () => {
  const subject = heardPicture()
  const before = subject.snapshot()
  subject.podDeleted(OTHER)
  subject.statefulSetSeen(statefulSetObject(1))
  assert.is(before.candidates.length, 2)
  assert.is(before.wanted.length, 3)
})

test('a pod has its node once it is scheduled', () => {
  const pods = new StatefulSetPods({ statefulSet: 'jackdaw', selfUid: 'uid', gossipPort: 7946 })
  pods.statefulSetSeen({ metadata: { name: 'jackdaw' }, spec: { replicas: 1 } })
  pods.podsListed([podObject('jackdaw-0', 'uid')])
  pods.podSeen({ ...podObject('jackdaw-0', 'uid'), spec: { nodeName: 'east' } })
  assert.is(pods.snapshot().candidates[0]?.node, 'east')
})

test('a pod has the revision in its label, even if that changes', () => {
  const pods = heardPicture()
  pods.podSeen(podObject('jackdaw-0', 'uid-0', { metadata: { labels: { 'controller-revision-hash': 'first' } } }))
  assert.is(pods.snapshot().candidates[0]?.revision, 'first')
})

test('the StatefulSet has a revision until it is deleted', () => {
  const pods = heardPicture()
  const updated = { ...statefulSetObject(3), status: { updateRevision: 'second' } }
  const terminating = { ...updated, metadata: { name: 'jackdaw', deletionTimestamp: '2027-01-01T00:00:00Z' } }
  for (const remove of [() => pods.statefulSetDeleted(), () => pods.statefulSetSeen(terminating)]) {
    assert.ok(pods.statefulSetSeen(updated).changed)
    assert.is(pods.snapshot().revision, 'second')
    assert.ok(remove().changed)
    assert.equal([pods.snapshot().revision, pods.snapshot().wanted.length], [undefined, 3])
  }
})

test.run()
