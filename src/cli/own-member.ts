/**
 * Own member: the login and the certificate that the command line takes from the environment of a
 * member, so that it works in the member's pod without options.
 *
 * In a pod, the login goes only to the addresses of the pod's own release. Another server, such as
 * the source of a migration, must not learn it.
 */
import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type ConnectionOptions, checkServerIdentity, getCACertificates } from 'node:tls'
import { parseAddress } from '../../packages/client/src/address.ts'
import { isLoopback } from '../lib/address.ts'
import { decodeConfig } from '../lib/config-text.ts'

type Environment = Readonly<Record<string, string | undefined>>

type Trust = Pick<ConnectionOptions, 'allowPartialTrustChain' | 'checkServerIdentity'> & { readonly ca?: string }

/** The member's login. An empty field is not known. */
export interface OwnLogin {
  readonly user: string
  readonly passwordFile: string
  readonly aclFile: string
}

/** Returns the login for these addresses. No address means the local member. */
export function ownLogin(addresses: readonly string[], env: Environment): OwnLogin {
  const isInPod = (env['JACKDAW_POD_UID'] ?? '') !== ''
  const isOwn = !isInPod || addresses.every((address) => isOfRelease(parseAddress(address).host, env))
  const variable = (name: string): string => (isOwn ? (env[name] ?? '') : '')
  return {
    user: variable('JACKDAW_CLI_USER'),
    passwordFile: variable('JACKDAW_PASSWORD_FILE'),
    aclFile: variable('JACKDAW_ACL_FILE'),
  }
}

/** `NAME.NAMESPACE` does not count: with a namespace such as `shop`, it is in the public DNS. */
function isOfRelease(host: string, env: Environment): boolean {
  if (isLoopback(host) || host === env['JACKDAW_ADVERTISE_HOST']) return true
  const name = env['JACKDAW_NAME']?.replace(/-\d+$/, '')
  const domain = `.${env['JACKDAW_KUBERNETES_NAMESPACE']}.svc`
  const services = [name, `${name}-primary`, `${name}-headless`]
  const pod = `${name}-${/-(\d+)\./.exec(host.slice(name?.length))?.[1]}.${name}-headless`
  return [...services, pod].some((own) => ['', domain, `${domain}.cluster.local`].some((end) => host === own + end))
}

/**
 * Returns a user's first password in an ACL file. Empty without a file, or if it has only a hash.
 */
export function passwordInAcl(file: string, user: string): string {
  if (file === '' || user === '') return ''
  const lines = readText(file)
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
  const rules = lines.find(([keyword, name]) => keyword === 'user' && name === user) ?? []
  return rules.find((rule) => rule.startsWith('>'))?.slice(1) ?? ''
}

/**
 * Returns TLS options that also trust the member's certificate under any name, and the `ca.crt`
 * beside it, which covers the other pods during a renewal. Empty if the member has no certificate.
 */
export function ownTrust(env: Environment): Trust {
  const file = env['JACKDAW_TLS_CERT_FILE'] ?? ''
  if (file === '') return {}
  const own = [file, ...[join(dirname(file), 'ca.crt')].filter(existsSync)].map(readText)
  const { fingerprint256 } = new X509Certificate(own[0] as string)
  return {
    ca: [...getCACertificates(), ...own].join('\n'),
    allowPartialTrustChain: true,
    checkServerIdentity: (host, peer) =>
      peer.fingerprint256 === fingerprint256 ? undefined : checkServerIdentity(host, peer),
  }
}

function readText(file: string): string {
  return decodeConfig(readFileSync(file), file)
}
