/** Public interface of the RESP server. */
export { COMMANDS } from './commands/command-list.ts'
export { commandPermissions } from './commands/permissions.ts'
export type { ObserveRespCommand } from './execute/command-stats.ts'
export { RespServer, type RespServerOptions } from './resp-server.ts'
export type { RespStats } from './resp-stats.ts'
export type { InfoSection, RedisSettings, Snapshots } from './session/session.ts'
