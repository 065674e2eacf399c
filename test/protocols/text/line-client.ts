/** A client of the text protocol. All waits have a time limit. */
import { connect, type Socket } from 'node:net'
import { PATIENCE_MS } from '../../support/until.ts'

export class LineClient {
  readonly socket: Socket
  #chunks: Buffer[] = []
  /** In total. */
  receivedBytes = 0
  /** How the connection ended. `null` while it is open. */
  ended: 'closed' | 'reset' | null = null
  #wake: () => void = () => {}

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1')
    this.socket.on('data', (chunk: Buffer) => {
      this.#chunks.push(chunk)
      this.receivedBytes += chunk.length
      this.#wake()
    })
    this.socket.on('error', () => {
      this.ended = 'reset'
    })
    this.socket.on('close', () => {
      this.ended ??= 'closed'
      this.#wake()
    })
  }

  send(bytes: string | Buffer): this {
    this.socket.write(bytes)
    return this
  }

  get received(): Buffer {
    const all = Buffer.concat(this.#chunks)
    this.#chunks = [all]
    return all
  }

  get text(): string {
    return this.received.toString()
  }

  /** Returns the next `count` lines without their ends. */
  async lines(count: number): Promise<string[]> {
    await this.until(() => this.text.split('\n').length > count || this.ended !== null)
    const lines = this.text.split('\n')
    this.#chunks = [Buffer.from(lines.slice(count).join('\n'))]
    return lines.slice(0, count)
  }

  /** Returns all data until the connection ends. */
  async rest(): Promise<string> {
    await this.until(() => this.ended !== null)
    return this.text
  }

  async until(condition: () => boolean): Promise<void> {
    const timer = setTimeout(() => {
      this.socket.destroy(new Error('waited too long'))
      this.#wake()
    }, PATIENCE_MS)
    while (!condition() && this.ended === null) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    clearTimeout(timer)
    if (!condition())
      throw new Error(
        `the connection ended (${this.ended}) before what was waited for; received: ${this.text.slice(0, 200)}`,
      )
  }

  close(): void {
    this.socket.destroy()
  }
}
