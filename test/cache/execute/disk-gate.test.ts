import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Context } from '../../../src/cache/context.ts'
import { DiskGate } from '../../../src/cache/execute/disk-gate.ts'
import { DISK_CHECK_MS } from '../../../src/cache/options.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('disk gate')

test('when the disk has caught up, a new write still follows those that wait', () => {
  const [clock, log] = [new FakeClock(), { admission: 'wait' }]
  const gate = new DiskGate({ clock, store: { log } } as unknown as Context)
  const begun: number[] = []
  const write = (number: number): void => {
    if (gate.isOpen || !gate.delays) begun.push(number)
    else gate.wait({ bytes: 1, begin: () => begun.push(number), fail: assert.unreachable })
  }
  write(1)
  log.admission = 'accept'
  write(2)
  clock.advance(DISK_CHECK_MS)
  write(3)
  assert.equal(begun, [1, 2, 3])
})

test.run()
