/** A stand-in for a Kubernetes Service. */
import { once } from 'node:events'
import { connect, createServer, type Server } from 'node:net'
import { pipeline } from 'node:stream'

/** Forwards each new connection to the next of the ports that `endpoints` returns. */
export async function openService(endpoints: () => readonly number[]): Promise<Server> {
  let connections = 0
  const server = createServer({ noDelay: true }, (client) => {
    const ports = endpoints()
    const member = connect({ port: ports[connections++ % ports.length] as number, noDelay: true })
    pipeline(client, member, client, () => undefined)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}
