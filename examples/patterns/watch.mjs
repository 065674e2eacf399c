import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'

const events = Readable.fromWeb((await fetch('http://localhost:8080/watch?prefix=user:')).body)
for await (const line of createInterface(events)) {
  if (!line.startsWith('data:')) continue
  const { cause, key } = JSON.parse(line.slice(5))
  // An application drops its copies at a reset. This example causes a change instead.
  if (cause === 'reset') await fetch('http://localhost:8080/v1/user:7', { method: 'PUT', body: 'Ada' })
  else {
    console.log(cause, key) // set user:7
    break
  }
}
events.destroy()
