/**
 * The waiting client: sends a PING at intervals and records the longest response time. It has its
 * own thread, so that the load does not delay it.
 */

import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { parentPort, workerData } from 'node:worker_threads'
import { HOST } from '../machine.ts'

export interface LongestWait {
  waitMs: number
  /**
   * The CPU time of the server's main thread between two responses. Other load hardly changes it.
   */
  busyMs: number
}

const { port, pid, intervalMs } = workerData as Readonly<Record<'port' | 'pid' | 'intervalMs', number>>
const socket = connect({ host: HOST, port, noDelay: true })
let longest: LongestWait = { waitMs: 0, busyMs: 0 }
let sentMs = 0
let lastCpuMs = cpuMs()
let pause: NodeJS.Timeout | undefined
let isAsked = false

function cpuMs(): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'latin1'), 10) / 1e6
}

function send(): void {
  clearTimeout(pause)
  pause = undefined
  sentMs = performance.now()
  socket.write('PING\r\n')
}

socket.on('data', () => {
  longest.waitMs = Math.max(longest.waitMs, performance.now() - sentMs)
  const before = lastCpuMs
  lastCpuMs = cpuMs()
  longest.busyMs = Math.max(longest.busyMs, lastCpuMs - before)
  pause = setTimeout(send, intervalMs)
  if (!isAsked) return
  parentPort?.postMessage(longest)
  longest = { waitMs: 0, busyMs: 0 }
  isAsked = false
})
socket.once('connect', send)

/** Any message requests the longest wait since the last message, including the current one. */
parentPort?.on('message', () => {
  isAsked = true
  if (pause !== undefined) send()
})
