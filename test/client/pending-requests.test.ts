import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PendingRequests } from '../../packages/client/src/pending-requests.ts'
import type { Request } from '../../packages/client/src/request.ts'

const test = suite('client: pending requests')

test('requests can be deleted in any order', () => {
  const pending = new PendingRequests()
  const requests = [...'abcde'].map((key) => ({ key }) as Request)
  for (const request of requests) pending.add(request)
  const remaining = [1, 4, 2, 0, 3].map((i) => {
    pending.delete(requests[i] as Request)
    const keys = pending.all().map(({ key }) => key)
    return keys.sort().join('')
  })
  assert.equal(remaining, ['acde', 'acd', 'ad', 'd', ''])
})

test.run()
