/** A proxy that strips a path prefix, as an ingress does. Other paths get 404. */
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'

const PREFIX = '/cache'

/** Returns the URL under which a new proxy serves `port`. The proxy ends with the process. */
export async function underPrefix(port: number): Promise<string> {
  const proxy = createServer((incoming, outgoing) => {
    const { method, url = '' } = incoming
    if (!url.startsWith(PREFIX)) {
      outgoing.writeHead(404).end()
      return
    }
    const headers = { ...incoming.headers, 'x-forwarded-prefix': PREFIX }
    const path = url.slice(PREFIX.length) || '/'
    const forwarded = request({ host: '127.0.0.1', port, method, path, headers }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode as number, response.headers)),
    )
    incoming.pipe(forwarded).on('error', () => outgoing.destroy())
  })
  await once(proxy.listen(0, '127.0.0.1').unref(), 'listening')
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${PREFIX}`
}
