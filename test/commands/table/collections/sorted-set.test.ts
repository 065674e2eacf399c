import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Speaker } from '../speaker.ts'

const test = suite('resp: sorted sets')

test('ZRANK and ZREVRANK return the score too', () => {
  const speaker = new Speaker()
  speaker.say('ZADD', 'k', 1, 'a', 2.5, 'b')
  assert.is(speaker.say('ZRANK', 'k', 'b', 'WITHSCORE'), '*2\r\n:1\r\n$3\r\n2.5\r\n')
  assert.is(speaker.say('ZREVRANK', 'k', 'b', 'WITHSCORE'), '*2\r\n:0\r\n$3\r\n2.5\r\n')
  assert.is(speaker.say('ZRANK', 'k', 'c', 'WITHSCORE'), '*-1\r\n')
  assert.is(speaker.say('ZRANK', 'k', 'b', 'SCORE'), '-ERR syntax error\r\n')
  assert.is(speaker.say('ZRANK', 'k', 'b', 'WITHSCORE', 'x'), "-ERR wrong number of arguments for 'zrank' command\r\n")
})

test('scores have the shortest text that stands for them', () => {
  const speaker = new Speaker()
  for (const score of ['0.1', '-0', '3.141592653589793', '1.7976931348623157e+308', '5e-324', 'inf', '-inf', '17'])
    assert.is(speaker.say('ZADD', 'k', 'INCR', score, score), `$${score.length}\r\n${score}\r\n`)
})

test('a scan returns all members with their scores', () => {
  const speaker = new Speaker()
  for (let i = 0; i < 1000; i++) speaker.say('ZADD', 'k', i, `member:${i}`)
  const found = new Set<string>()
  let cursor = '0'
  let pages = 0
  do {
    const page = speaker.say('ZSCAN', 'k', cursor)
    cursor = page.split('\r\n')[2] as string
    for (const [, member, score] of page.matchAll(/member:(\d+)\r\n\$\d+\r\n(\d+)\r\n/g)) {
      assert.is(member, score)
      found.add(member as string)
    }
    pages++
  } while (cursor !== '0')
  assert.is(found.size, 1000)
  assert.ok(pages > 10, `${pages} pages`)
})

test.run()
