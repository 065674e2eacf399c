/** The log of a member without a cluster. */

import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, startLoneMember, stop } from '../support/lone-member.ts'

const test = suite('integration: single member')

/** Long enough to fence a member of a cluster. */
const SUSPENDED_MS = 1500

test('a single member logs nothing about peers, fences or transfers, and Ctrl-C causes no warning', async () => {
  const member = await startLoneMember({ stdio: ['ignore', 'pipe', 'inherit'] })
  try {
    const log = text(member.child.stdout as Readable)
    member.child.kill('SIGSTOP')
    await pause(SUSPENDED_MS)
    member.child.kill('SIGCONT')
    await fetch(`http://127.0.0.1:${member.ports.http}/get/key`)
    assert.equal(await stop(member, 'SIGINT'), [0, null])
    const lines = (await log)
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { level: string; msg: string })
    assert.equal(
      lines.filter(({ msg }) => /peer|fence|transfer/.test(msg)),
      [],
    )
    assert.equal(
      lines.slice(-2).map(({ level, msg }) => `${level} ${msg}`),
      ['info stopping', 'info stopped'],
    )
  } finally {
    await kill(member)
  }
})

test.run()
