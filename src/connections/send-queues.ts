/**
 * Send queues: how many bytes the kernel still holds for each TCP connection.
 *
 * Linux accepts more output only when much of a socket's send queue has drained. So writes to a
 * slow reader can stall for seconds although the reader makes progress. Node.js cannot report the
 * size of that queue, so this module reads the tables of proc_net(5).
 */
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'

export type Ports = Pick<Socket, 'localPort' | 'remotePort'>

const TABLES = ['/proc/net/tcp', '/proc/net/tcp6']
/** The local port, the remote port and the send queue of a row, unless that queue is empty. */
const ROW = /:(\w{4}) \w+:(\w{4}) \w\w (?!0{8})(\w{8}):/g

export class SendQueues {
  readonly #bytes = new Map<string, number>()
  #isReading = false

  /** The bytes at the last `refresh`. 0 on systems without these tables. */
  bytesOf({ localPort, remotePort }: Ports): number {
    return this.#bytes.get(`${localPort} ${remotePort}`) ?? 0
  }

  /** Reads the tables again. Never rejects. O(connections). */
  async refresh(): Promise<void> {
    if (this.#isReading) return
    this.#isReading = true
    const tables = await Promise.all(TABLES.map((path) => readFile(path, 'latin1').catch(() => '')))
    this.#isReading = false
    this.#bytes.clear()
    for (const row of tables.join('').matchAll(ROW)) {
      const [localPort = 0, remotePort = 0, bytes = 0] = row.slice(1).map((hex) => Number.parseInt(hex, 16))
      // Clients on two hosts can have the same port. Both count as reading if one of them reads.
      this.#bytes.set(`${localPort} ${remotePort}`, this.bytesOf({ localPort, remotePort }) + bytes)
    }
  }
}
