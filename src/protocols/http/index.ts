/** The public interface of the HTTP server. */
export { AdminServer, type ProbeResult } from './admin-server.ts'
export { HttpServer, type HttpServerOptions } from './http-server.ts'
export type { HttpRoute, HttpStats } from './http-stats.ts'
export { routeTable } from './routes/route-table.ts'
