import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WaitingInput } from '../../src/connections/waiting-input.ts'

const test = suite('connections/waiting-input')

function drain(input: WaitingInput): string {
  let text = ''
  for (let block = input.shift(); block !== null; block = input.shift()) text += block.toString('latin1')
  return text
}

test('bytes are returned in order, however they were split', () => {
  const input = new WaitingInput()
  const sent = Array.from({ length: 300_000 }, (_, i) => String.fromCharCode(97 + (i % 26))).join('')
  const bytes = Buffer.from(sent, 'latin1')
  let received = ''
  let at = 0
  for (let length = 1; at < bytes.length; length = (length * 7) % 70_001) {
    const end = Math.min(bytes.length, at + length)
    input.push(bytes, at, end)
    at = end
    if (length % 5 === 0) received += input.shift()?.toString('latin1') ?? ''
    assert.is(input.bytes, at - received.length)
  }
  assert.ok(received + drain(input) === sent)
  assert.equal([input.bytes, input.heldBytes], [0, 0])
})

test('memory follows the amount of input: one kilobyte for one byte, and less than twice the input for many small pieces', () => {
  const input = new WaitingInput()
  const byte = Buffer.from('x')
  input.push(byte, 0, 1)
  assert.is(input.heldBytes, 1024)
  for (let i = 1; i < 1_000_000; i++) input.push(byte, 0, 1)
  assert.is(input.bytes, 1_000_000)
  assert.ok(input.heldBytes < 1_100_000, `${input.heldBytes}`)
  input.clear()
  assert.equal([input.bytes, input.heldBytes, input.shift()], [0, 0, null])
})

test.run()
