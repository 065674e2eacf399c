/** The command line with a real member that requires a login. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, type LoneMember, startLoneMember } from '../../support/lone-member.ts'
import { PATIENCE_MS } from '../../support/until.ts'
import { jackdaw, MAIN } from './command-line.ts'

const test = suite('cli: login')

/** Larger than what a server reads from a client that has not logged in. */
const VALUE = 'x'.repeat(200_000)
const DUMP = `${JSON.stringify({ key: 'large', value: VALUE })}\n`

let member: LoneMember
let addresses: string

test.before(async () => {
  member = await startLoneMember({ env: { JACKDAW_PASSWORD: 'secret' } })
  addresses = `127.0.0.1:${member.ports.resp}`
})
test.after(() => kill(member))

test('a command without a login says only that, and how to log in', async () => {
  for (const line of ['import', 'export', 'set k --stdin', 'bench', 'cluster']) {
    const { code, stderr } = await jackdaw(line.split(' '), { addresses, input: DUMP })
    assert.match(stderr, /^ERROR: NOAUTH .*\nLog in with JACKDAW_PASSWORD .*\nIn a pod: .*\n$/, line)
    assert.is(code, 5)
  }
})

test('a wrong password gets the same advice', async () => {
  const env = { JACKDAW_PASSWORD: 'wrong' }
  const { code, stderr } = await jackdaw(['import'], { addresses, input: DUMP, env })
  assert.match(stderr, /^ERROR: WRONGPASS .*\nLog in .*\n.*kubectl exec -i .* --password-file -\n$/)
  assert.is(code, 5)
})

test('the first line of stdin can be the password, and the rest is the input', async () => {
  const login = ['--user', 'default', '--password-file', '-']
  assert.is((await jackdaw(['import', ...login], { addresses, input: `secret\r\n${DUMP}` })).stderr, '1 imported\n')
  assert.is((await jackdaw(['get', 'large', '--raw', ...login], { addresses, input: 'secret' })).stdout, VALUE)
  const forgotten = await jackdaw(['import', ...login], { addresses, input: DUMP })
  assert.equal([forgotten.code, forgotten.stderr], [2, 'ERROR: the first line of stdin is too long for a password\n'])
})

test('a password on stdin may arrive late and in parts, and stdin may stay open', async () => {
  const args = [MAIN, 'ping', '-a', addresses, '--password-file', '-']
  const child = spawn(process.execPath, args, { timeout: PATIENCE_MS })
  const exited = once(child, 'exit')
  child.stdin.on('error', () => {}).write('sec')
  // Another command takes about as long as this one needs to reach its input.
  await jackdaw(['ping'], { addresses })
  child.stdin.write('ret\n')
  assert.equal(await exited, [0, null])
})

test.run()
