/** The log of events, when members merge each other's records. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { describeEvents, EventLog } from '../../../src/observability/overview/events.ts'

const test = suite('monitoring: events')

const textsOf = ({ records }: EventLog): string[] => describeEvents(records, true).map(({ text }) => text)

test('slots count once, however often and in whichever order their records are merged', () => {
  const [own, other] = [new EventLog(), new EventLog()]
  own.add('transferred', 'a', 1000, 10)
  const early = [...own.records]
  other.merge(early)
  own.add('transferred', 'a', 2000, 5)
  for (const records of [own.records, early, own.records]) other.merge(records)
  own.merge(early)
  for (const log of [own, other]) assert.equal(textsOf(log), ['a transferred 15 slots to other members.'])
})

test('a full log forgets an event as a whole', () => {
  const log = new EventLog()
  for (const name of ['a', 'b']) log.add('transferred', name, 0, 10)
  for (let i = 0; i < 198; i++) log.add('ready', `m${i}`, 60_000)
  assert.is(textsOf(log).at(-1), 'a and b transferred 20 slots to other members.')
  log.add('ready', 'last', 60_000)
  assert.not.match(textsOf(log).join(), 'transferred')
})

test.run()
