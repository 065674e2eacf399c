/** Start lines: the addresses of a new member and a first request, for a person at a terminal. */
import type { Options } from '../config/index.ts'
import { formatAddress } from '../lib/address.ts'
import type { ServerPorts } from './server.ts'

const ALL_ADDRESSES = ['*', '0.0.0.0', '::']

export function startLines(options: Options, ports: ServerPorts, version: string): string {
  const host = ALL_ADDRESSES.includes(options.host) ? 'localhost' : options.host
  const http = `${options.httpTls === 'require' ? 'https' : 'http'}://${formatAddress(host, ports.http)}`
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
