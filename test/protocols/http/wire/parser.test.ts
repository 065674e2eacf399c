/**
 * The contract with the `HTTPParser` of Node, which is not a documented interface. If these tests
 * fail after an update of Node, read docs/decisions/code.md#http-on-sockets.
 */
import { METHODS } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RequestParser } from '../../../../src/protocols/http/wire/parser.ts'

const test = suite('http parser')

const MAX_HEAD_BYTES = 2000
const GET = 'GET /next HTTP/1.1\r\nHost: x\r\n\r\n'
const NEXT = 'GET /next 1.1 keep [Host,x] '

/** Returns one line for each request, and at the end the state unless it is `head`. */
function parseParts(parts: readonly string[]): string[] {
  const found: string[] = []
  let body = ''
  const parser = new RequestParser(MAX_HEAD_BYTES, (bytes) => {
    body += bytes.toString('latin1')
  })
  for (const input of parts.map((part) => Buffer.from(part, 'latin1'))) {
    for (let at = 0; at < input.length && (parser.state === 'head' || parser.state === 'body'); ) {
      at = parser.parse(input, at)
      if ((parser.state as string) !== 'complete') continue
      const { method, target, version, keepAlive, fields } = parser.request
      found.push(`${method} ${target} ${version} ${keepAlive ? 'keep' : 'close'} [${fields}] ${body}`)
      body = ''
      parser.next()
    }
  }
  parser.close()
  return parser.state === 'head' ? found : [...found, parser.state]
}

/** The result must not depend on where the input is split. */
function parse(input: string): string[] {
  const whole = parseParts([input])
  assert.equal(parseParts([...input]), whole, 'single bytes')
  for (let at = 1; at < input.length; at++) {
    assert.equal(parseParts([input.slice(0, at), input.slice(at)]), whole, `split at ${at}`)
  }
  return whole
}

test('the head has the method, the target, the version and all headers without white space', () => {
  assert.equal(parse('PUT /a%20b?c=d HTTP/1.1\r\nHost:  x \r\nX-Empty:\r\nx-high: \xe9\r\n\r\n'), [
    'PUT /a%20b?c=d 1.1 keep [Host,x,X-Empty,,x-high,\xe9] ',
  ])
})

test('methods have their names', () => {
  for (const method of METHODS.filter((name) => name !== 'QUERY' && name !== 'CONNECT')) {
    assert.equal(parseParts([`${method} / HTTP/1.1\r\n\r\n`]), [`${method} / 1.1 keep [] `])
  }
  assert.equal(parse('QUERY / HTTP/1.1\r\n\r\n'), ['OTHER / 1.1 keep [] '])
})

test('the version and the header Connection decide whether a connection stays open', () => {
  assert.equal(parse('GET / HTTP/1.0\r\n\r\n'), ['GET / 1.0 close [] '])
  assert.equal(parse('GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n'), ['GET / 1.0 keep [Connection,keep-alive] '])
  assert.equal(parse('GET / HTTP/1.1\r\nConnection: close\r\n\r\n'), ['GET / 1.1 close [Connection,close] '])
  assert.equal(parse('CONNECT x:80 HTTP/1.1\r\n\r\n'), ['CONNECT x:80 1.1 close [] '])
})

test('a body ends at its length or after its last chunk, whatever it contains', () => {
  assert.equal(parse(`POST / HTTP/1.1\r\nContent-Length: 6\r\n\r\na\r\n\r\nb${GET}`), [
    'POST / 1.1 keep [Content-Length,6] a\r\n\r\nb',
    NEXT,
  ])
  const chunks = '5;name=value\r\na\r\n\r\n\r\n1\r\nb\r\n0\r\nX-Trailer: 1\r\n\r\n'
  assert.equal(parse(`POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}\r\n${GET}`), [
    'POST / 1.1 keep [Transfer-Encoding,chunked] a\r\n\r\nb',
    NEXT,
  ])
})

test('each body arrives once if chunked bodies and bodies with a length alternate', () => {
  const plain = 'POST / HTTP/1.1\r\nContent-Length: 1\r\n\r\na'
  const chunked = 'POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nb\r\n0\r\n\r\n'
  const seen = ['POST / 1.1 keep [Content-Length,1] a', 'POST / 1.1 keep [Transfer-Encoding,chunked] b']
  assert.equal(parse((plain + chunked).repeat(2)), [...seen, ...seen])
})

test('a head with many headers is complete, and so is the next one', () => {
  const names = Array.from({ length: 70 }, (_, i) => `h${i}`)
  assert.equal(parse(`GET /many HTTP/1.1\r\n${names.map((name) => `${name}: v\r\n`).join('')}\r\n${GET}`), [
    `GET /many 1.1 keep [${names.map((name) => `${name},v`)}] `,
    NEXT,
  ])
})

test('a request for another protocol is an ordinary request, and errors after it are found', () => {
  const upgrade = 'POST / HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: h2c\r\n'
  const seen = 'POST / 1.1 keep [Connection,upgrade,Upgrade,h2c'
  assert.equal(parse(`${upgrade}\r\n${GET}`), [`${seen}] `, NEXT])
  assert.equal(parse(`${upgrade}Content-Length: 1\r\n\r\na${GET}?`), [`${seen},Content-Length,1] a`, NEXT, 'malformed'])
  assert.equal(parse(`${upgrade}\r\n?`), [`${seen}] `, 'malformed'])
  assert.equal(parse(`${upgrade}Transfer-Encoding: chunked\r\n\r\n1\r\nab\r\n`), ['malformed'])
})

test('the limit applies to each head by itself', () => {
  const head = (bytes: number): string => `GET / HTTP/1.1\r\nX: ${'x'.repeat(bytes)}\r\n\r\n`
  assert.is(parseParts([head(MAX_HEAD_BYTES - 100).repeat(3)]).length, 3)
  assert.equal(parseParts([head(MAX_HEAD_BYTES)]), ['head-too-long'])
  assert.equal(parseParts([...head(MAX_HEAD_BYTES)]), ['head-too-long'])
})

test('a URL over the limit is told from headers over the limit', () => {
  const request = `GET /${'x'.repeat(MAX_HEAD_BYTES)} HTTP/1.1\r\nX: x\r\n\r\n`
  assert.equal(parseParts([request]), ['url-too-long'])
  assert.equal(parseParts([...`${GET}\r\n${request}`]).at(-1), 'url-too-long')
})

test('a head has at most 1000 headers, however short they are', () => {
  const head = (headers: number): string => `GET / HTTP/1.1\r\n${'a:\r\n'.repeat(headers)}\r\n`
  assert.is(parseParts([head(1000).repeat(2)]).length, 2)
  assert.equal(parseParts([head(1001)]), ['head-too-long'])
  assert.equal(parseParts([head(1100).slice(0, -2)]), ['head-too-long'])
})

test('the parser is strict', () => {
  const post = 'POST / HTTP/1.1\r\n'
  const chunked = `${post}Transfer-Encoding: chunked\r\n\r\n`
  for (const input of [
    `${post}Content-Length: 1\r\nContent-Length: 1\r\n\r\na`,
    `${post}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
    `${post}Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n0\r\n\r\n`,
    `${post}Transfer-Encoding: chunked, gzip\r\n\r\n0\r\n\r\n`,
    `${post}Content-Length: +1\r\n\r\na`,
    `${post}Content-Length: 0x1\r\n\r\na`,
    `${post}Content-Length : 1\r\n\r\na`,
    `${post}A: b\nC: d\r\n\r\n`,
    `${post}A: b\rC: d\r\n\r\n`,
    `${post}A: b\r\n c\r\n\r\n`,
    `${post}A: \0\r\n\r\n`,
    `${post}A: b\r\n\n`,
    'GET / HTTP/1.1\n\n',
    'GET /\xe9 HTTP/1.1\r\n\r\n',
    'GET / HTTP/1.2\r\n\r\n',
    'get / HTTP/1.1\r\n\r\n',
    'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
    `${chunked}1\na\r\n0\r\n\r\n`,
    `${chunked}1\r\na0\r\n\r\n`,
    `${chunked}1 \r\na\r\n0\r\n\r\n`,
    `${chunked}0\r\n\n`,
  ]) {
    assert.equal(parse(input + GET), ['malformed'], JSON.stringify(input))
  }
})

test.run()
