/** The public interface of the HTTP server. */
export { HttpConnection, interposeConnections } from './connection.ts'
export { HttpServer, type HttpServerOptions } from './http-server.ts'
export type { HttpRoute, HttpStats } from './http-stats.ts'
export { routeTable } from './routes/route-table.ts'
