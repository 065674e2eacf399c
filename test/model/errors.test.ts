/** The error table. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { serverErrorOf } from '../../packages/client/src/errors.ts'
import { CacheError, ERRORS, type ErrorCode, failureOf, publicCode, SERVER_FAULTS } from '../../src/model/errors.ts'
import { OVERLOADED } from '../../src/requests/work-limit.ts'

const test = suite('errors')

const CODES = Object.keys(ERRORS) as ErrorCode[]

test('every error has a status for each protocol and a meaning', () => {
  for (const code of CODES) {
    const { http, resp, grpc, meaning } = ERRORS[code]
    assert.match(code, /^[A-Z]+(_[A-Z]+)*$/)
    assert.ok(Number.isInteger(http) && http >= 400 && http < 600, code)
    assert.match(resp, /^[A-Z]+$/, code)
    assert.ok(Number.isInteger(grpc) && grpc > 0 && grpc <= 16, code)
    assert.match(meaning, /^[A-Z].*\.$/, code)
  }
})

test('the error of a full collection names its size only if that is known', () => {
  const { meaning } = ERRORS.COLLECTION_TOO_LARGE
  assert.is(failureOf('COLLECTION_TOO_LARGE', 48 * 2 ** 20).message, `The key has 48.0 MiB. ${meaning}`)
  assert.is(failureOf('COLLECTION_TOO_LARGE', 0).message, meaning)
})

test('client errors have changed nothing, and only server errors may have', () => {
  for (const code of CODES) {
    const { http, touched } = ERRORS[code]
    if (http < 500) assert.is(touched, 'no', code)
  }
  assert.equal(
    CODES.filter((code) => ERRORS[code].touched === 'maybe'),
    ['OUTCOME_UNKNOWN', 'INTERNAL'],
  )
})

test('errors that allow a retry have matching codes in all protocols', () => {
  for (const code of ['TRY_AGAIN', 'BUSY'] as const) {
    const { http, resp, grpc } = ERRORS[code]
    assert.equal({ http, resp, grpc }, { http: 503, resp: 'TRYAGAIN', grpc: 14 }, code)
  }
})

test('only an error that invites a retry has 503, TRYAGAIN or UNAVAILABLE, and it has changed nothing', () => {
  for (const code of CODES) {
    const { invitesRetry, http, resp, grpc, touched } = ERRORS[code]
    assert.is(http === 503, invitesRetry, code)
    if (resp === 'TRYAGAIN' || grpc === 14) assert.ok(invitesRetry, code)
    if (invitesRetry) assert.is(touched, 'no', code)
    // The error of a script is known only by its RESP code, and `ERR` has many meanings.
    if (resp !== 'ERR') assert.is(SERVER_FAULTS.get(resp)?.invitesRetry ?? false, invitesRetry, code)
  }
})

test('the client knows from the code alone what an error has changed, and whether to retry', () => {
  for (const code of CODES) assert.is(serverErrorOf(`${ERRORS[code].resp} text`).touched, ERRORS[code].touched, code)
  assert.ok(serverErrorOf(`${OVERLOADED.row.resp} text`).transient)
  assert.not.ok(serverErrorOf('INTERNAL text').transient)
})

test('public codes are lower case and unique', () => {
  assert.is(publicCode('KEY_NOT_FOUND'), 'key_not_found')
  assert.is(new Set(CODES.map(publicCode)).size, CODES.length)
})

test('an error has its code, its row and its cause', () => {
  const cause = new Error('the link broke')
  const error = new CacheError('OUTCOME_UNKNOWN', 'lost', { cause })
  assert.instance(error, Error)
  assert.is(error.name, 'CacheError')
  assert.is(error.code, 'OUTCOME_UNKNOWN')
  assert.is(error.row, ERRORS.OUTCOME_UNKNOWN)
  assert.is(error.message, 'lost')
  assert.is(error.cause, cause)
})

test.run()
