/**
 * Decides whether the notification MOVING may send a client to the option `movingAddress`. Some
 * clients keep that address, so a wrong one would cut them off for good.
 */
import { isIP, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { isLoopback, parseAddress } from '../../lib/address.ts'

/** Returns `address`, or `null` if the connection shows that its client could not use it. */
export function movingAddressFor(socket: Pick<Socket, 'localAddress'>, address: string | null): string | null {
  const host = parseAddress(address ?? '')?.host
  if (host === undefined) return null
  // A tunnel such as `kubectl port-forward` connects to the loopback address of the pod. Checking
  // the remote address instead would also exclude the clients behind the sidecar of a mesh.
  const isTunnel = isLoopback(socket.localAddress?.replace(/^::ffff:/, '') ?? '')
  if (isTunnel && !isLoopback(host)) return null
  if (!(socket instanceof TLSSocket)) return address
  const certificate = socket.getX509Certificate()
  const match = isIP(host) === 0 ? certificate?.checkHost(host) : certificate?.checkIP(host)
  return match === undefined ? null : address
}
