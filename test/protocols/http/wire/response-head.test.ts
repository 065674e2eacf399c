import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HeadEndings, headerLine } from '../../../../src/protocols/http/wire/response-head.ts'
import { FakeClock } from '../../../support/fake-clock.ts'

const test = suite('http response head')

test('no value can put a line break into a header, also not as the low byte of a character', () => {
  assert.is(headerLine('link', 'a\r\nset-cookie: b'), 'link: a%0D%0Aset-cookie: b\r\n')
  for (const value of ['a\n', '\r', '\0', '\u010a', '\u2028', '\ud800', '\x85']) {
    assert.match(Buffer.from(headerLine('link', value), 'latin1').toString('latin1'), /^link: [!-~]+\r\n$/)
  }
})

test('the date follows the clock, and the last line says whether the connection stays open', () => {
  const clock = new FakeClock()
  const endings = new HeadEndings(clock, 100_000)
  const date = (): string => `date: ${new Date(clock.wallMs()).toUTCString()}\r\n`
  assert.is(endings.get(true), `${date()}connection: keep-alive\r\nkeep-alive: timeout=100\r\n\r\n`)
  clock.advance(1000)
  assert.is(endings.get(false), `${date()}connection: close\r\n\r\n`)
})

test.run()
