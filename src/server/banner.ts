/**
 * Builds the banner that a member prints when it is started in a terminal. The banner shows the
 * member's URLs and example requests.
 */
import type { Options } from '../config/index.ts'
import { formatAddress } from '../lib/address.ts'
import type { ProtocolPorts } from '../model/client-ports.ts'

const ALL_ADDRESSES = ['*', '0.0.0.0', '::']

function hostOf({ host }: Options): string {
  return ALL_ADDRESSES.includes(host) ? 'localhost' : host
}

/** Returns the URL of the HTTP port for a client on this machine, without a path. */
export function httpOrigin(options: Options, ports: ProtocolPorts): string {
  return `${options.httpTls === 'require' ? 'https' : 'http'}://${formatAddress(hostOf(options), ports.http)}`
}

export function startLines(
  options: Options,
  ports: ProtocolPorts & { readonly admin: number },
  version: string,
): string {
  const host = hostOf(options)
  const http = httpOrigin(options, ports)
  const admin = `http://${formatAddress(host, ports.admin)}`
  const hasUsers = (options.aclFile ?? options.passwordFile ?? options.password) !== null
  const curl = hasUsers ? 'curl -u default' : 'curl'
  const redis = `redis-cli -h ${host} -p ${ports.resp}${options.respTls === 'require' ? ' --tls' : ''}${hasUsers ? ' --askpass' : ''}`
  return `
Jackdaw ${version} is listening. Ctrl-C stops it.

  Console   ${http}/console
  HTTP API  ${http}/docs
  Metrics   ${admin}/metrics
  Health    ${admin}/readyz

Write and read the first key in another terminal:

  ${curl} -d '{"greeting":"hello"}' ${http}/set
  ${curl} ${http}/get/greeting
  ${redis} GET greeting
`
}
