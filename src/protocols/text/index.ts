/** The public interface of the text server. */
export type { CommandName } from './command-parser.ts'
export { TextServer, type TextServerOptions } from './text-server.ts'
export type { TextStats } from './text-stats.ts'
