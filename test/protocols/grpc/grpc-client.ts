/** A gRPC client generated from a proto file, with promises. */

import { fileURLToPath } from 'node:url'
import {
  type Client,
  credentials,
  type GrpcObject,
  loadPackageDefinition,
  Metadata,
  type ServiceClientConstructor,
  type ServiceError,
} from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'
import { PATIENCE_MS } from '../../support/until.ts'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const OPTIONS = { keepCase: true, longs: Number, enums: String, defaults: true, oneofs: true }

/** Status code, message and stable code of an error. */
export interface Failure {
  readonly code: number
  readonly details: string
  readonly name: string
}

type Method = (
  request: object,
  metadata: Metadata,
  options: object,
  callback: (error: ServiceError | null, answer: unknown) => void,
) => void

export interface Stream extends NodeJS.EventEmitter {
  cancel(): void
  pause(): void
  resume(): void
  end(): void
  write(message: object): void
}

export class GrpcClient {
  readonly #client: Client
  /** Sent with each call of `call` and `collect`. */
  readonly metadata = new Metadata()

  /**
   * `service` is a full name. `file` is a name such as `cache.proto`, or an absolute path. With
   * `ca`, the client uses TLS.
   */
  constructor(port: number, service: string, file: string, options: object = {}, ca: Buffer | null = null) {
    const definition = loadSync(
      file.startsWith('/') ? file : `${root}proto/jackdaw/${file.replace('.proto', '')}/v1/${file}`,
      OPTIONS,
    )
    let found: unknown = loadPackageDefinition(definition)
    for (const name of service.split('.')) found = (found as GrpcObject)[name]
    const local = { 'grpc.use_local_subchannel_pool': 1, ...options }
    // TLS has no IP addresses as server names.
    const [host, transport] =
      ca === null ? ['127.0.0.1', credentials.createInsecure()] : ['localhost', credentials.createSsl(ca)]
    this.#client = new (found as ServiceClientConstructor)(`${host}:${port}`, transport, local)
  }

  /** Returns the response or the `Failure`. Never rejects. */
  call<T>(method: string, request: object = {}, options: object = {}): Promise<T> {
    return new Promise((resolve) => {
      const call = (this.#client as unknown as Record<string, Method>)[method] as Method
      call.call(
        this.#client,
        request,
        this.metadata,
        { deadline: Date.now() + PATIENCE_MS, ...options },
        (error, answer) => {
          resolve((error === null ? answer : failureOf(error)) as T)
        },
      )
    })
  }

  stream(method: string, request?: object, options: object = {}): Stream {
    const call = (this.#client as unknown as Record<string, (...args: unknown[]) => Stream>)[method]
    const settings = { deadline: Date.now() + PATIENCE_MS, ...options }
    return (
      request === undefined
        ? call?.call(this.#client, settings)
        : call?.call(this.#client, request, this.metadata, settings)
    ) as Stream
  }

  /** Returns all messages of a stream and its error, which is `null` for OK. */
  collect<T>(
    method: string,
    request: object,
    options: object = {},
  ): Promise<{ messages: T[]; failure: Failure | null }> {
    const messages: T[] = []
    const stream = this.stream(method, request, options)
    stream.on('data', (message: T) => messages.push(message))
    return new Promise((resolve) => {
      stream.on('error', (error: ServiceError) => resolve({ messages, failure: failureOf(error) }))
      stream.on('end', () => resolve({ messages, failure: null }))
    })
  }

  close(): void {
    this.#client.close()
  }
}

function failureOf(error: ServiceError): Failure {
  return { code: error.code, details: error.details, name: String(error.metadata.get('jackdaw-code')[0] ?? '') }
}
