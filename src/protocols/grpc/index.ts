/** The public interface of the gRPC server. */
export { GrpcGateway, type GrpcGatewayOptions } from './grpc-server.ts'
export type { GrpcMethod, GrpcStats } from './grpc-stats.ts'
