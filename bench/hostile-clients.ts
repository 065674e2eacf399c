/** Clients that try to make a member use much memory. Each attack runs until its signal. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { encodeCommand } from '../test/support/raw-resp.ts'
import { HOST } from './machine.ts'

export interface Target {
  readonly resp: number
  readonly http: number
  readonly text: number
  readonly grpc: number
  /** For each protocol. */
  readonly maxClients: number
}

export type Attack = (target: Target, signal: AbortSignal) => Promise<unknown>

const MIB = 2 ** 20
export const LARGE = 'x'.repeat(1_000_000)
const LARGEST = 'x'.repeat(7 * MIB)
/** The idle connections of each protocol leave this many for the other attacks. */
const SPARE_CONNECTIONS = 100
const HTTP2_START = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0', 'latin1')
const LISTS = ['list-1', 'list-2']
const HOG = "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 1e5) .. i end"

export const ATTACKS: Readonly<Record<string, Attack>> = {
  'all allowed connections': ({ resp, http, text, grpc, maxClients }, signal) => {
    return Promise.all([
      idle(resp, maxClients, command('GET', 'small-1'), signal),
      idle(http, maxClients, request('GET /get/small-1'), signal),
      idle(text, maxClients, Buffer.from('GET small-1\r\n'), signal),
      idle(grpc, maxClients, HTTP2_START, signal),
    ])
  },
  'large requests that never end': ({ resp, http }, signal) =>
    Promise.all([
      repeat(resp, 48, () => command('SET', 'k', LARGEST).subarray(0, -9), 'waits', signal),
      repeat(http, 48, () => request('PUT /v1/k', LARGEST).subarray(0, -9), 'waits', signal),
    ]),
  'large responses that are never read': ({ resp, http }, signal) => {
    const write = command('SET', 'large', LARGE)
    return Promise.all([
      repeat(resp, 1, () => write, 'reads', signal),
      repeat(resp, 48, () => Buffer.concat(times(200, () => command('GET', 'large'))), 'waits', signal),
      repeat(http, 48, () => Buffer.concat(times(200, () => request('GET /v1/large'))), 'waits', signal),
      repeat(resp, 4, () => command('KEYS', '*'), 'waits', signal),
      repeat(http, 4, () => request('GET /search?prefix=&values=true'), 'waits', signal),
    ])
  },
  'whole collections that are read or not': async ({ resp }, signal) => {
    await fillLists(resp, signal)
    const read = (i: number): Buffer => {
      const key = LISTS[i % LISTS.length] as string
      const range = command('LRANGE', key, '0', '-1')
      if (i % 3 === 1) return Buffer.concat([command('MULTI'), range, command('EXEC')])
      return i % 3 === 0 ? range : command('EVAL', "return redis.call('LRANGE', KEYS[1], 0, 7)", '1', key)
    }
    return Promise.all([repeat(resp, 9, read, 'waits', signal), repeat(resp, 3, read, 'listens', signal)])
  },
  'whole collections that are sorted and copied': async ({ resp }, signal) => {
    await fillLists(resp, signal)
    const rewrite = (i: number): Buffer => {
      const key = LISTS[i] as string
      const target = `{${key}}copy`
      const sorts = times(2, () => command('SORT', key, 'ALPHA', 'STORE', target))
      const copies = times(10, () => [command('DEL', target), command('COPY', key, target)]).flat()
      return Buffer.concat([...sorts, command('MULTI'), ...copies, command('EXEC'), command('QUIT')])
    }
    return repeat(resp, LISTS.length, rewrite, 'listens', signal)
  },
  'large writes': ({ resp }, signal) =>
    repeat(resp, 24, (i) => command('SET', `large-${i}`, i % 8 === 0 ? LARGEST : LARGE), 'reads', signal),
  'requests with many keys': ({ resp, http }, signal) => {
    const keys = times(300_000, (i) => `k${i}`)
    const pairs = JSON.stringify(Object.fromEntries(keys.map((key) => [key, 1])))
    return Promise.all([
      repeat(resp, 2, () => encodeCommand(['MSET', ...keys]), 'reads', signal),
      repeat(resp, 2, () => encodeCommand(['MGET', ...keys]), 'reads', signal),
      repeat(resp, 2, () => encodeCommand(['SADD', 'set', ...keys]), 'reads', signal),
      repeat(http, 2, () => request('POST /set', pairs), 'reads', signal),
    ])
  },
  'subscriptions, watches and open transactions': ({ resp }, signal) => {
    const names = (i: number): string[] => times(10_000, (n) => `${i}-${n}`)
    const queued = (i: number): Buffer =>
      Buffer.concat([command('MULTI'), ...names(i).map((key) => command('GET', key))])
    return Promise.all([
      repeat(resp, 48, (i) => encodeCommand(['SUBSCRIBE', ...names(i)]), 'listens', signal),
      repeat(resp, 48, (i) => encodeCommand(['WATCH', ...names(i)]), 'listens', signal),
      repeat(resp, 48, queued, 'listens', signal),
    ])
  },
  'large transactions': ({ resp }, signal) => {
    const batch = (i: number): Buffer => {
      const writes = times(i < 6 ? 10_000 * (i + 1) : 10_000, (n) =>
        command('SET', i % 2 === 0 ? `k${n}` : `{${i}}${n}`, 'v'),
      )
      return Buffer.concat([command('MULTI'), ...writes, command('EXEC')])
    }
    return repeat(resp, 12, batch, 'reads', signal)
  },
  'scripts that fill their memory': ({ resp }, signal) =>
    repeat(
      resp,
      4,
      (i) => (i % 2 === 0 ? command('EVAL', HOG, '0') : command('EVAL', HOG, '1', `k${i}`)),
      'reads',
      signal,
    ),
}

/** Gives each of `LISTS` 40 MB, also if two attacks fill them at once. */
async function fillLists(port: number, signal: AbortSignal): Promise<void> {
  const fill = LISTS.flatMap((key) => [
    command('DEL', key),
    ...times(40, () => command('RPUSH', key, LARGE)),
    command('LTRIM', key, '0', '39'),
  ])
  const writer = open(port, Buffer.concat([...fill, command('QUIT')]), signal).resume()
  await new Promise((closed) => writer.on('close', closed))
}

/**
 * Sends a message on each of `count` connections, and connects again if the member closes one. A
 * client that `reads` sends the message again after each response. One that `waits` reads nothing.
 */
function repeat(
  port: number,
  count: number,
  messageOf: (i: number) => Buffer,
  manner: 'reads' | 'listens' | 'waits',
  signal: AbortSignal,
): Promise<unknown> {
  const client = async (i: number): Promise<void> => {
    const message = messageOf(i)
    while (!signal.aborted) {
      const socket = open(port, message, signal)
      if (manner === 'reads') socket.on('data', () => socket.writableLength === 0 && socket.write(message))
      if (manner === 'listens') socket.resume()
      await new Promise((closed) => socket.on('close', closed))
      await pause(200)
    }
  }
  return Promise.all(times(count, client))
}

async function idle(port: number, count: number, message: Buffer, signal: AbortSignal): Promise<void> {
  const sockets: Socket[] = []
  let isRefused = false
  for (let i = 0; i < count && !isRefused && !signal.aborted; i++) {
    sockets.push(
      open(port, message)
        .resume()
        .on('end', () => (isRefused = true)),
    )
    if (i % 100 === 0) await pause(20)
  }
  for (const socket of sockets.splice(0, SPARE_CONNECTIONS)) socket.destroy()
  if (!signal.aborted) await once(signal, 'abort')
  for (const socket of sockets) socket.destroy()
}

function open(port: number, message: Buffer, signal?: AbortSignal): Socket {
  const socket = connect({ port, host: HOST, ...(signal === undefined ? {} : { signal }) }).on('error', () => {})
  socket.write(message)
  return socket
}

export function command(...words: string[]): Buffer {
  return encodeCommand(words)
}

export function request(line: string, body: string = ''): Buffer {
  return Buffer.from(
    `${line} HTTP/1.1\r\nHost: cache\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  )
}

export function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i))
}
