/** The public interface of the package. */
export type {
  ClientCounters,
  InvalidationResult,
  Key,
  RepeatOptions,
  SetOptions,
  Value,
} from './client.ts'
export { JackdawClient } from './client.ts'
export type { Clock, Random, Timer } from './clock.ts'
export type { ErrorCode, Touched } from './errors.ts'
export {
  AbortError,
  AccessDeniedError,
  ClientClosedError,
  ConnectionLostError,
  JackdawError,
  NoReplicasError,
  NotConfirmedError,
  NotJsonError,
  OutcomeUnknownError,
  ProtocolError,
  ServerError,
  TimeoutError,
  TooManyRequestsError,
  UnreachableError,
  ValueTooLargeError,
} from './errors.ts'
export type { ServerInfo } from './info.ts'
export type { AsJson } from './json.ts'
export type { JsonLoadOptions, LoadOptions } from './loads.ts'
export type { Acknowledgement, ClientOptions, Credentials, FinishedCall, TlsOptions } from './options.ts'
export type { KeysOptions, SearchOptions, WalkOptions } from './pages.ts'
export type { StoredEntry } from './reply-shape.ts'
export type { Argument, Reply } from './resp.ts'
export type { CallOptions, Command, TtlOptions, WriteOptions } from './sender.ts'
