import { existsSync, readFileSync } from 'node:fs'

const TABLE = '/proc/net/tcp'

/** The bytes that Linux holds for one end of a connection, or `null` if it has no such end. */
export function kernelQueues(localPort = 0, remotePort = 0): { input: number; output: number } | null {
  const [local, remote] = [localPort, remotePort].map((port) => port.toString(16).padStart(4, '0'))
  const row = new RegExp(`:${local} \\w+:${remote} \\w\\w (\\w+):(\\w+)`, 'i')
  const [, output, input] = row.exec(existsSync(TABLE) ? readFileSync(TABLE, 'latin1') : '') ?? []
  return output === undefined ? null : { input: Number(`0x${input}`), output: Number(`0x${output}`) }
}
