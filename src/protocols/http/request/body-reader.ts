/**
 * Body reader: reads the body of one request, limited by `maxBodyBytes` and `ClientMemory`.
 *
 * The body counts as input of its connection until the response has been sent. If the memory limit
 * is exceeded while the body arrives, the response is a 503 error. The rest of the body is read and
 * dropped, so that the client can read the response.
 */
import type { IncomingMessage } from 'node:http'
import { CacheError } from '../../../model/errors.ts'
import { WaitingInput } from '../../connections/waiting-input.ts'

/** Called once, with the body or an error. */
export type BodyDone = (error: Error | null, body?: Buffer) => void

/** The connection, which counts the memory of the body. */
export interface BodyConnection {
  /** Called to reject the request before its body is complete. */
  refuseBody: ((reason: string) => void) | null
  holdBody(bytes: number): void
}

export class BodyReader {
  readonly #request: IncomingMessage
  readonly #connection: BodyConnection
  readonly #maxBodyBytes: number
  #done: BodyDone | null
  readonly #body = new WaitingInput()

  constructor(request: IncomingMessage, connection: BodyConnection, maxBodyBytes: number, done: BodyDone) {
    this.#request = request
    this.#connection = connection
    this.#maxBodyBytes = maxBodyBytes
    this.#done = done
  }

  /** Begins to read. */
  start(): void {
    if (Number(this.#request.headers['content-length']) > this.#maxBodyBytes) {
      this.#end(this.#tooLarge())
      return
    }
    this.#connection.refuseBody = (reason) => this.#end(new CacheError('TOO_MUCH_INPUT', reason))
    this.#request.on('data', this.#take)
    this.#request.once('end', this.#whole)
    this.#request.once('error', this.#broken)
    this.#request.resume()
  }

  readonly #take = (chunk: Buffer): void => {
    if (this.#body.bytes + chunk.length > this.#maxBodyBytes) {
      this.#end(this.#tooLarge())
      return
    }
    this.#body.push(chunk, 0, chunk.length)
    this.#connection.holdBody(this.#body.heldBytes)
  }

  readonly #whole = (): void => {
    const blocks: Buffer[] = []
    for (let block = this.#body.shift(); block !== null; block = this.#body.shift()) blocks.push(block)
    const body = blocks.length === 1 ? blocks[0] : Buffer.concat(blocks)
    this.#finish()?.(null, body)
  }

  readonly #broken = (error: Error): void => this.#end(error)

  #end(error: Error): void {
    const done = this.#finish()
    this.#connection.holdBody(0)
    done?.(error)
  }

  #finish(): BodyDone | null {
    const done = this.#done
    this.#done = null
    this.#body.clear()
    this.#connection.refuseBody = null
    this.#request.off('data', this.#take)
    this.#request.off('end', this.#whole)
    this.#request.off('error', this.#broken)
    return done
  }

  #tooLarge(): CacheError {
    return new CacheError('BODY_TOO_LARGE', `the body is over maxBodyBytes (${this.#maxBodyBytes})`)
  }
}
