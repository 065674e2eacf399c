import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readOtlpProtocol } from '../../src/config/otlp.ts'

const test = suite('config: OTLP')
const ON = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://collector:4318' }

test('an endpoint or the exporter turns tracing on, unless it is disabled', () => {
  for (const env of [ON, { OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'http://collector' }, { OTEL_TRACES_EXPORTER: 'otlp' }])
    assert.is(readOtlpProtocol(env, assert.unreachable), 'http/protobuf')
  for (const env of [
    {},
    { OTEL_EXPORTER_OTLP_ENDPOINT: '' },
    { ...ON, OTEL_SDK_DISABLED: 'TRUE' },
    { ...ON, OTEL_TRACES_EXPORTER: 'none' },
  ])
    assert.is(readOtlpProtocol(env, assert.unreachable), null)
})

test('the protocol for traces comes before the general one', () => {
  assert.is(
    readOtlpProtocol(
      { ...ON, OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json', OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: 'grpc' },
      assert.unreachable,
    ),
    'grpc',
  )
})

test('an unknown value is ignored with a warning', () => {
  for (const [env, protocol, warning] of [
    [{ ...ON, OTEL_EXPORTER_OTLP_PROTOCOL: 'udp' }, 'http/protobuf', /^OTEL_EXPORTER_OTLP_PROTOCOL is udp/],
    [{ OTEL_TRACES_EXPORTER: 'console, otlp' }, 'http/protobuf', /^OTEL_TRACES_EXPORTER has console,/],
    [{ ...ON, OTEL_TRACES_EXPORTER: 'zipkin' }, null, /^OTEL_TRACES_EXPORTER has zipkin,/],
  ] as const) {
    const warnings: string[] = []
    assert.is(
      readOtlpProtocol(env, (sentence) => warnings.push(sentence)),
      protocol,
    )
    assert.match(warnings.join(), warning)
  }
})

test.run()
