/** The public interface of the gRPC server. */
export { GrpcServer, type GrpcServerOptions } from './grpc-server.ts'
export type { GrpcMethod, GrpcStats } from './grpc-stats.ts'
