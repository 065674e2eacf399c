/**
 * Users: the access control of a member, with the users from its options. A changed file takes
 * effect within two seconds; a file with an error has no effect.
 */
import { AccessControl, type AccessControlOptions, CommandIndex, parseUsers, type User } from '../access/index.ts'
import type { Options } from '../config/index.ts'
import type { Clock } from '../lib/clock.ts'
import { readFiles, watchFiles } from '../lib/file-watcher.ts'
import type { Logger } from '../lib/logger.ts'
import { passwordsIn } from '../lib/secret-keys.ts'
import { COMMANDS, commandPermissions } from '../protocols/resp/index.ts'

type UserOptions = Pick<
  Options,
  | 'aclFile'
  | 'passwordFile'
  | 'otherPasswordFile'
  | 'password'
  | 'protectedMode'
  | 'allowedHosts'
  | 'discovery'
  | 'kubernetesNamespace'
  | 'kubernetesStatefulSet'
>

/**
 * Creates the access control from the options. Rejects if the ACL file or the password file cannot
 * be read or has an error.
 */
export async function openAccess(options: UserOptions, clock: Clock, logger: Logger): Promise<AccessControl> {
  const { aclFile, passwordFile, otherPasswordFile, password, protectedMode, allowedHosts } = options
  const commands = new CommandIndex(commandPermissions(COMMANDS))
  const path = aclFile ?? passwordFile
  const optional = otherPasswordFile === null ? [] : [otherPasswordFile]
  const paths = path === null ? [] : [path, ...optional]
  const parse = ([text = '', other = '']: readonly string[]): readonly User[] => {
    try {
      return parseUsers(aclFile === null ? defaultUserWith(text, other) : text, commands, (warning) =>
        logger.warn({ file: path }, warning),
      )
    } catch (error) {
      throw new RangeError(`${(other === '' ? path : paths.join(' or ')) ?? 'password'}: ${(error as Error).message}`)
    }
  }
  const read = path === null ? undefined : async (): Promise<readonly User[]> => parse(await readFiles(paths, optional))
  const access = new AccessControl({
    commands,
    clock,
    logger,
    protectedMode: protectedMode === 'on',
    allowedHosts: [...allowedHosts.split(','), ...serviceHosts(options)],
    read,
  } satisfies Required<AccessControlOptions>)
  if (password !== null) access.replace(parse([password.text]))
  if (path === null) return access
  const file = { name: 'users', paths, optional, parse, changed: (users: readonly User[]) => access.replace(users) }
  access.replace(await watchFiles(file, clock, logger))
  return access
}

/**
 * Returns the host names of the Service that has the name of the StatefulSet. `NAME.NAMESPACE` is
 * left out: with a namespace such as `shop`, it is a name in the public DNS.
 */
function serviceHosts({ discovery, kubernetesStatefulSet, kubernetesNamespace }: UserOptions): string[] {
  if (discovery !== 'kubernetes' || kubernetesStatefulSet === null) return []
  const service = `${kubernetesStatefulSet}.${kubernetesNamespace}.svc`
  return [kubernetesStatefulSet, service, `${service}.cluster.local`]
}

/**
 * Returns an ACL file that gives the default user the passwords of both texts, one on each line.
 * Only `other` may be empty.
 */
function defaultUserWith(text: string, other: string): string {
  const own = passwordsIn(text)
  const passwords = [...own, ...passwordsIn(other)]
  if (own.length === 0 || passwords.some((password) => /\s/.test(password)))
    throw new RangeError('the password is empty or contains whitespace')
  return `user default on ${passwords.map((password) => `>${password}`).join(' ')} ~* &* +@all`
}
