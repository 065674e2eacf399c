import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { isLimitError } from '../../../src/commands/execute/limit-errors.ts'
import { fromPeer, toPeer } from '../../../src/commands/execute/limit-texts.ts'
import { ReadKeys, splitReadKeys } from '../../../src/commands/session/read-keys.ts'
import { ERRORS } from '../../../src/model/errors.ts'

const test = suite('commands/execute/limit-texts')

const replyOf = (error: string): Buffer => Buffer.from(`-${error}\r\n`)
const LIMITS = [
  ['OVERLIMIT', 'a key has 65 bytes, over the limit of 64'],
  ['OVERLIMIT', 'the value is over the limit of maxValueBytes'],
  ['BACKLOGFULL', ERRORS.BACKLOG_FULL.meaning],
] as const

test('a limit travels with the text that 0.5.0 knows, and arrives with its code', () => {
  for (const [code, text] of LIMITS) {
    const sent = toPeer(replyOf(`${code} ${text}`))
    assert.ok(String(sent).startsWith(`-ERR ${text}`))
    assert.ok(isLimitError(String(sent)), 'a later version needs no conversion')
    assert.equal(fromPeer(sent), replyOf(`${code} ${text}`))
  }
})

test('a limit from a member of 0.5.0 gets a code', () => {
  for (const text of [
    ...LIMITS.map(([, text]) => `${text} script: abc`),
    'The key has 1.5 MiB',
    'the time to live is above 0 and at most 10 years',
    'channel is too long',
    'KEYS answers at most 10 keys',
    'Bad data format',
    'The script ran for too long',
    'it is too large for one message',
    'the entries of the transaction are over the limit',
    'value is out of range, value must between -1000000 and 1000000',
    'string exceeds maximum allowed size (proto-max-bulk-len) script: abc',
    'SWAPDB is not supported',
    'BY and GET options of SORT denied',
    'SCAN waits for other members',
  ])
    assert.equal(fromPeer(replyOf(`ERR ${text}`)), replyOf(`OVERLIMIT ${text}`))
})

test('other errors keep their text in both directions, even if they quote a limit', () => {
  for (const text of [ERRORS.KEY_NOT_FOUND.meaning, `my ERR ${ERRORS.BACKLOG_FULL.meaning}`]) {
    const reply = replyOf(`ERR ${text}`)
    assert.equal([toPeer(reply), fromPeer(reply)], [reply, reply])
  }
})

test('other replies arrive unchanged, even if they sound like a limit', () => {
  for (const reply of [
    '+OK\r\n',
    '-ERR syntax error\r\n',
    '-ERR Bad data format\r\n',
    '-ERR pattern is too long: é\r\n',
  ])
    assert.is(String(fromPeer(toPeer(Buffer.from(reply)))), reply)
})

test('the keys that a script has read stay in front of its reply', () => {
  const read = new ReadKeys()
  read.remember('key')
  const { keys, reply } = splitReadKeys(toPeer(read.prependTo(replyOf('OVERLIMIT text'))))
  assert.equal([keys, reply], [['key'], replyOf('ERR text [OVERLIMIT]')])
  for (const result of [Buffer.from('+OK\r\n'), replyOf('ERR text')].map((other) => read.prependTo(other)))
    assert.equal(toPeer(result), result)
})

test.run()
