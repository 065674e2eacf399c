/**
 * The public interface of access: users, what they may do, and the log of logins and refusals.
 */
export { AccessControl, DEFAULT_USER, isSameMachine } from './access-control.ts'
export type { AccessCounters, LoggedClient, ProtocolName } from './access-log.ts'
export { CATEGORIES, type Category, CommandIndex, type CommandPermission } from './command-index.ts'
export { whyUnsupported } from './foreign-names.ts'
export { parseUsers } from './parse-users.ts'
export { READS, type User, WRITES } from './user.ts'
export { UserShares } from './user-shares.ts'
