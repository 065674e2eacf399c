/** Which operations the metrics count as reads, writes and deletes. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Counters } from '../../src/cache/counters.ts'
import { Op, Result } from '../../src/cache/operation.ts'

const test = suite('counters')

for (const [counter, codes] of [
  ['getsTotal', [Op.Get, Op.ReadString, Op.ReadCollection]],
  ['setsTotal', [Op.Set, Op.Increment, Op.Expire, Op.Rename]],
  ['deletesTotal', [Op.Delete]],
  ['otherOperationsTotal', [Op.Lease, Op.Require, Op.Describe]],
] as const)
  test(`the operations of ${counter} count nowhere else`, () => {
    const counters = new Counters()
    for (const code of codes) {
      counters.count(code)
      counters.countRead(code, new Result())
    }
    assert.equal({ ...counters }, { ...new Counters(), [counter]: codes.length })
  })

test.run()
