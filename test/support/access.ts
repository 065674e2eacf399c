/** Users for tests, with the commands of the RESP server. */
import { AccessControl, CommandIndex, parseUsers, type User } from '../../src/access/index.ts'
import type { Clock } from '../../src/lib/clock.ts'
import { type Logger, SILENT } from '../../src/lib/logger.ts'
import { COMMANDS, commandPermissions } from '../../src/protocols/resp/index.ts'
import { FakeClock } from './fake-clock.ts'

export const INDEX: CommandIndex = new CommandIndex(commandPermissions(COMMANDS))

/** The user with these rules. */
export function userWith(rules: string): User {
  return parseUsers(`user someone ${rules}`, INDEX)[0] as User
}

/** With the users of an ACL file, or without configuration. */
export function accessWith(file?: string, clock: Clock = new FakeClock(), logger: Logger = SILENT): AccessControl {
  const access = new AccessControl({ commands: INDEX, clock, logger })
  if (file !== undefined) access.replace(parseUsers(file, INDEX))
  return access
}
