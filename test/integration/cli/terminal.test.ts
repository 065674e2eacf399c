/** The output of the command line on a terminal, which `script` provides, and in a pipe. */
import { spawnSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { call } from '../../support/http-client.ts'
import { kill, startLoneMember } from '../../support/lone-member.ts'
import { missing, NOT_LINUX, skipIf } from '../../support/skip.ts'
import { PATIENCE_MS } from '../../support/until.ts'
import { jackdaw, MAIN } from './command-line.ts'

const test = skipIf(NOT_LINUX ?? missing('script'), suite('cli: terminal'))

const HOSTILE = 'ü\x1b[2J\x07\x9b2J\x7f'

/** Returns stdout and stderr together. */
function onTerminal(args: readonly string[]): string {
  const line = [process.execPath, MAIN, ...args].map((word) => `'${word}'`).join(' ')
  const { stdout } = spawnSync('script', ['-qc', line, '/dev/null'], { encoding: 'utf8', timeout: PATIENCE_MS })
  return stdout.replaceAll('\r\n', '\n')
}

test('keys and values cannot control a terminal, and reach a pipe unchanged', async () => {
  const member = await startLoneMember()
  try {
    const address = ['-a', `127.0.0.1:${member.ports.resp}`]
    const shown = (...args: readonly string[]): string => onTerminal([...args, ...address])
    await call(member.ports.http, '/set', { body: JSON.stringify({ [HOSTILE]: `${HOSTILE}\n\t` }) })
    const escaped = 'ü\\x1b[2J\\x07\\u009b2J\\u007f'
    assert.is(shown('keys'), `${escaped}\n`)
    assert.is(shown('get', HOSTILE), `${escaped}\n\t\n`)
    assert.is(shown('get', `no${HOSTILE}`), `ERROR: no key \`no${escaped}\` found\n`)
    assert.match(shown(HOSTILE), `unknown command '${escaped}'`)
    const json = shown('search', '--values', '--json')
    assert.not.match(json.trimEnd(), /\p{Cc}/u)
    assert.equal(JSON.parse(json), JSON.parse((await jackdaw(['search', '--values', '--json', ...address])).stdout))
    assert.is((await jackdaw(['get', HOSTILE, '--raw', ...address])).stdout, `${HOSTILE}\n\t`)
  } finally {
    await kill(member)
  }
})

test('a backup to a terminal is refused, because it could not be restored', async () => {
  const member = await startLoneMember()
  try {
    await call(member.ports.http, '/set', { body: '{"k":"v"}' })
    const shown = onTerminal(['backup', '-a', `127.0.0.1:${member.ports.resp}`])
    assert.match(shown, /^ERROR: stdout is a terminal: .* without -t\n$/)
  } finally {
    await kill(member)
  }
})

test.run()
