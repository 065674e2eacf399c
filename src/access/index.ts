/**
 * The public interface of access: users, what they may do, and the log of logins and refusals.
 */
export { AccessControl, type AccessControlOptions, DEFAULT_USER, isSameMachine } from './access-control.ts'
export { parseUsers } from './acl-file.ts'
export type { AccessCounters, LoggedClient, ProtocolName } from './audit-log.ts'
export { CATEGORIES, type Category, CommandIndex, type CommandPermission } from './command-index.ts'
export { whyUnsupported } from './unsupported-commands.ts'
export { READS, type User, WRITES } from './user.ts'
export { UserShares } from './user-shares.ts'
