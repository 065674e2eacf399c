/**
 * Builds the banner that a member prints when it is started in a terminal. The banner shows the
 * member's URLs and example requests.
 */
import { hasPasswords, type Options } from '../config/index.ts'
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
  const hasUsers = hasPasswords(options)
  const curl = `curl -w '\\n'${hasUsers ? ' -u default' : ''}`
  const redis = `redis-cli -h ${host} -p ${ports.resp}${options.respTls === 'require' ? ' --tls' : ''}${hasUsers ? ' --askpass' : ''}`
  const withHttp = (...lines: string[]): string[] => (ports.http === 0 ? [] : lines)
  const examples = [
    ...withHttp(`  ${curl} -d '{"greeting":"hello"}' ${http}/set`, `  ${curl} ${http}/get/greeting`),
    ...(ports.resp === 0 ? [] : [`  ${redis} ${ports.http === 0 ? 'SET greeting hello' : 'GET greeting'}`]),
  ]
  return [
    `\nJackdaw ${version} is listening. Ctrl-C stops it.\n`,
    ...withHttp(`  Console   ${http}/console`, `  HTTP API  ${http}/docs`),
    `  Metrics   ${admin}/metrics`,
    `  Health    ${admin}/readyz\n`,
    ...(examples.length === 0 ? [] : ['Write and read your first key in another terminal:\n', ...examples, '']),
  ].join('\n')
}
