/** Public interface of the RESP server. */

export type { ObserveRespCommand } from '../../commands/execute/command-stats.ts'
export type { RespStats } from '../../commands/resp-stats.ts'
export type { InfoSection, RedisSettings, Snapshots } from '../../commands/session/session.ts'
export { COMMANDS } from '../../commands/table/command-list.ts'
export { commandPermissions } from '../../commands/table/permissions.ts'
export { RespServer, type RespServerOptions } from './resp-server.ts'
