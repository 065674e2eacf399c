/** Real members export spans to OTLP receivers, from the sources and from the image's bundle. */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import type { AddressInfo, Server } from 'node:net'
import { tmpdir } from 'node:os'
import { buffer, json } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { Redis } from 'ioredis'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { CACHE } from '../protocols/grpc/running.ts'
import { kill, startLoneMember, stop } from '../support/lone-member.ts'
import { type Process, Processes } from '../support/processes.ts'
import { until } from '../support/until.ts'

const test = suite('integration: tracing')
const PARENT = 'b7ad6b7169203331'

interface Span {
  readonly name: string
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string
  readonly attributes: readonly { key: string; value: object }[]
}

const traceId = (number: number): string => String(number).padStart(32, 'a')
const traceparent = (number: number, flags: string = '01'): string => `00-${traceId(number)}-${PARENT}-${flags}`

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('spans continue the trace of the client, through forwarding and the wait for a replica', async () => {
  const spans: Span[] = []
  const receiver = createServer((request, response) => {
    const add = (body: unknown): void => {
      const { resourceSpans } = body as { resourceSpans: { scopeSpans: { spans: Span[] }[] }[] }
      spans.push(...resourceSpans.flatMap(({ scopeSpans }) => scopeSpans.flatMap((scope) => scope.spans)))
      response.end('{}')
    }
    json(request).then(add, () => response.destroy())
  })
  const env = {
    OTEL_EXPORTER_OTLP_ENDPOINT: await listen(receiver),
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
    OTEL_BSP_SCHEDULE_DELAY: '20',
  }
  Object.assign(process.env, env)
  const processes = new Processes(['a', 'b'])
  /** Whether a chain of spans with these names is below the span of the client. */
  const hasPath = ([name, ...rest]: readonly string[], parent: string = PARENT): boolean =>
    name === undefined ||
    spans.some((span) => span.name === name && span.parentSpanId === parent && hasPath(rest, span.spanId))
  try {
    await processes.startAll()
    const { url, grpcPort, respPort } = processes.members.get('a') as Process
    await fetch(`${url}/get/secret`, { headers: { traceparent: traceparent(0, '00') } })
    let number = 1
    const write = async (): Promise<boolean> => {
      const headers = { traceparent: traceparent(++number) }
      await fetch(`${url}/set?ack=replica`, { method: 'POST', headers, body: `{"secret${number}":"secret"}` })
      return hasPath(['POST /set', 'forward', 'replicate']) && hasPath(['POST /set', 'replicate'])
    }
    await until(write, 'the spans of a forwarded write and of a local one')
    assert.equal(spans.find(({ name }) => name === 'forward')?.attributes, [
      { key: 'jackdaw.forwarded_to', value: { stringValue: 'b' } },
    ])

    // More requests than samples.
    const grpc = new GrpcClient(grpcPort, CACHE, 'cache.proto')
    grpc.metadata.set('traceparent', traceparent(1))
    for (let i = 0; i < 20; i++) {
      await grpc.call('Get', { key: Buffer.from('secret') })
      await fetch(`${url}/get/secret`, { headers: { traceparent: traceparent(1) } })
    }
    grpc.close()
    const isRequest = (span: Span): boolean => span.traceId === traceId(1) && span.parentSpanId === PARENT
    await until(() => spans.filter(isRequest).length === 40, 'a span for each request')

    const redis = new Redis(respPort, '127.0.0.1')
    const read = (): Promise<boolean> => redis.get('secret').then(() => spans.some(({ name }) => name === 'get'))
    await until(read, 'a sample of RESP').finally(() => redis.disconnect())
    assert.not.match(JSON.stringify(spans), traceId(0), 'the client did not sample this trace')
    assert.not.match(JSON.stringify(spans), 'secret')
  } finally {
    for (const name of Object.keys(env)) delete process.env[name]
    await processes.close()
    receiver.close()
  }
})

test('the bundle exports with protobuf and gRPC, stops without its collector, and loads nothing if tracing is off', async () => {
  const folder = mkdtempSync(`${tmpdir()}/jackdaw-bundle-`)
  const main = `${folder}/dist/main.js`
  try {
    execFileSync(process.execPath, [fileURLToPath(new URL('../../scripts/bundle.ts', import.meta.url)), folder], {
      stdio: 'pipe',
    })
    for (const [protocol, receiver] of [
      ['', createServer()],
      ['grpc', createHttp2Server()],
    ] as const) {
      const bodies: Buffer[] = []
      // The receiver never answers.
      ;(receiver as Server).on('request', (request) =>
        buffer(request).then(
          (body) => bodies.push(body),
          () => {},
        ),
      )
      const env = {
        OTEL_EXPORTER_OTLP_ENDPOINT: await listen(receiver),
        OTEL_EXPORTER_OTLP_PROTOCOL: protocol,
        OTEL_BSP_SCHEDULE_DELAY: '20',
        OTEL_SERVICE_NAME: 'shop-cache',
      }
      const member = await startLoneMember({ main, env })
      try {
        await fetch(`http://127.0.0.1:${member.ports.http}/get/key`, { headers: { traceparent: traceparent(1) } })
        await until(() => bodies.length > 0, 'an export')
        for (const part of [Buffer.from(traceId(1), 'hex'), 'GET /get/{key}', 'shop-cache'])
          assert.ok(bodies[0]?.includes(part))
        assert.equal(await stop(member), [0, null])
      } finally {
        await kill(member)
        receiver.close()
      }
    }
    assert.not(readFileSync(main).includes('BatchSpanProcessor'))
    rmSync(`${folder}/dist/tracing.js`)
    await kill(await startLoneMember({ main }))
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test.run()
