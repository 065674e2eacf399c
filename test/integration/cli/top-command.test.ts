/** The command `top` and the metrics of misses and errors, with a real member. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { call } from '../../support/http-client.ts'
import { kill, startLoneMember } from '../../support/lone-member.ts'
import { jackdaw } from './command-line.ts'

const test = suite('cli: top')

test('top prints tables, in which a key cannot control the terminal', async () => {
  const member = await startLoneMember()
  try {
    const { http, resp, admin } = member.ports
    await call(http, '/set', { body: JSON.stringify({ 'cart:\x1b[2J': 'x'.repeat(2048), 'cart:2': 1 }) })
    await call(http, '/get/none')
    await call(http, '/set?secret', { body: '{}' })
    await jackdaw(['incr', 'cart:\x1b[2J'], { addresses: `127.0.0.1:${resp}` })
    const { code, stdout } = await jackdaw(['top'], { addresses: `127.0.0.1:${resp}` })
    assert.is(code, 0)
    assert.match(stdout, /^cart: +2\.\d+ KiB +100 % +2 +2$/m)
    assert.match(stdout, /^cart:\\x1b\[2J +2 KiB +no +lone$/m)
    assert.match(stdout, /127\.0\.0\.1 +resp +\d/)
    assert.not.match(stdout, '\x1b')
    assert.match(stdout, /^INCRBY +resp +ERR +1 +[\d:]+ +127\.0\.0\.1.* value is not an integer/m)
    assert.match(stdout, /^POST \/set +http +query_invalid +1 .* there is no parameter "…"/m)
    assert.not.match(stdout, 'key_not_found')
    const metrics = (await call(admin, '/metrics')).text
    assert.match(metrics, 'jackdaw_misses_total{reason="unknown"} 1\n')
    assert.match(metrics, 'jackdaw_refused_commands_total{protocol="resp",command="incrby",code="ERR"} 1\n')
  } finally {
    await kill(member)
  }
})

test.run()
