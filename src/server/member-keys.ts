/**
 * Member keys: the secret that all members share. It signs gossip and authenticates both ends of
 * the streams between members.
 *
 * Outside a pod, the file with the keys may appear while the members are already running, for each
 * at a different time. So a running member starts to use the keys at once, but accepts members
 * without keys for five more minutes. `key-rotation.ts` handles later changes of the file.
 */
import { stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type Options, refusesStrangers } from '../config/index.ts'
import { isLoopback } from '../lib/address.ts'
import { certificateParser } from '../lib/certificate.ts'
import type { Clock } from '../lib/clock.ts'
import { watchFiles } from '../lib/file-watcher.ts'
import type { Logger } from '../lib/logger.ts'
import { SecretKeys } from '../lib/secret-keys.ts'
import { KeyRing } from '../membership/index.ts'
import { type MemberCertificate, StreamSecurity } from '../transport/stream-security.ts'
import { KeyRotation, SPREAD_MS } from './key-rotation.ts'

const NO_KEYS = 'there is no member key yet, so anyone who can reach the member ports can read and change all keys'

/** Whether gossip and streams without a key are rejected. */
export type MemberVerify = 'on' | 'off'

export interface MemberKeysOptions {
  readonly memberKeys: SecretKeys | null
  /**
   * A file with the keys, instead of `memberKeys`. Outside a pod, the file may be missing if its
   * folder exists.
   */
  readonly memberKeysFile: string | null
  readonly memberVerify: MemberVerify
  /** A folder with certificates that authenticate the streams, instead of the member keys. */
  readonly memberCertificates: string | null
  readonly clusterId: string
  readonly podUid: string | null
}

/**
 * Returns the address on which the ports for members listen. Without member keys, these ports would
 * bypass a login or protected mode, so they are then open only to this machine. Throws if the
 * member expects to be reached from other machines in that case.
 */
export function hostForMembers(options: Options, hasKeys: boolean): string {
  const { advertiseHost, discovery, host, memberVerify } = options
  if (hasKeys || memberVerify === 'off' || !refusesStrangers(options) || isLoopback(host)) return host
  if (isLoopback(advertiseHost)) return advertiseHost
  if (discovery === 'none') return '127.0.0.1'
  throw new Error(
    'a login or protected mode keeps strangers out, but there is no member key, so anyone could join the cluster and read all keys. Start all members with the same ' +
      'JACKDAW_MEMBER_KEYS, which "openssl rand -base64 32" creates, or accept the risk with --member-verify=off',
  )
}

export class MemberKeys {
  readonly gossip: KeyRing
  readonly streams: StreamSecurity

  private constructor(keys: SecretKeys | null, certificate: MemberCertificate | null) {
    this.gossip = new KeyRing(keys, false)
    this.streams = new StreamSecurity(keys, false, certificate)
  }

  /**
   * Reads the keys and certificates, and reloads their files whenever they change. Rejects if a
   * file cannot be read.
   */
  static async open(options: MemberKeysOptions, clock: Clock, logger: Logger): Promise<MemberKeys> {
    const { memberKeys, memberKeysFile, memberVerify, memberCertificates, clusterId, podUid } = options
    let keys = memberKeys
    if (memberKeysFile !== null) {
      let rotation: KeyRotation | undefined
      const isOptional = podUid === null && (await stat(dirname(memberKeysFile)).catch(() => null)) !== null
      const file = {
        name: 'member keys',
        paths: [memberKeysFile],
        optional: isOptional ? [memberKeysFile] : [],
        parse: ([content = '']: readonly string[]) =>
          isOptional && content === '' && keys === null ? null : SecretKeys.parseFile(content),
        changed: (changed: SecretKeys | null) => {
          if (changed === null) return
          if (keys === null) clock.after(SPREAD_MS, () => own.#verify(memberVerify))
          keys ??= changed
          rotation ??= new KeyRotation(keys, clock, logger, (inUse) => own.#use(inUse))
          rotation.fileChanged(changed)
        },
      }
      keys = await watchFiles(file, clock, logger)
      if (keys === null) logger.warn({ memberKeysFile }, NO_KEYS)
    }
    let certificate: MemberCertificate | null = null
    if (memberCertificates !== null) {
      const parseCertificate = certificateParser(clock, logger)
      const files = {
        name: 'the certificate for members',
        paths: ['tls.crt', 'tls.key', 'ca.crt'].map((file) => join(memberCertificates, file)),
        parse: (contents: readonly string[]) => ({
          certificate: parseCertificate(contents),
          name: `members.${clusterId}`,
        }),
        changed: (renewed: MemberCertificate) => own.streams.renew(renewed),
      }
      certificate = await watchFiles(files, clock, logger)
    }
    const own = new MemberKeys(keys, certificate)
    if (keys !== null) own.#verify(memberVerify)
    return own
  }

  #use(keys: SecretKeys): void {
    this.gossip.replace(keys)
    this.streams.replace(keys)
  }

  #verify(verify: MemberVerify): void {
    this.gossip.verifies = verify === 'on'
    this.streams.required = verify === 'on'
  }
}
