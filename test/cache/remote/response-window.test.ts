import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeWindowFull } from '../../../src/cache/remote/operation-messages.ts'
import { ResponseWindow } from '../../../src/cache/remote/response-window.ts'

const test = suite('response window')

test('the window still closes and opens after more bytes than a message can count', () => {
  const window = new ResponseWindow()
  const bytes = 1e14
  let heardBytes = 0
  for (let i = 0; i < 10; i++) {
    window.produced(0, bytes)
    assert.not.ok(window.admits(heardBytes))
    window.sent(bytes)
    assert.not.ok(window.admits(heardBytes))
    heardBytes = encodeWindowFull(window.sentBytes).readUIntBE(1, 6)
    assert.ok(window.admits(heardBytes))
  }
})

test.run()
