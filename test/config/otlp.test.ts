import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readOtlpProtocol } from '../../src/config/otlp.ts'

const test = suite('config: OTLP')
const ON = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://collector:4318' }

test('an endpoint or the exporter turns tracing on, unless it is disabled', () => {
  for (const env of [ON, { OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'http://collector' }, { OTEL_TRACES_EXPORTER: 'otlp' }])
    assert.is(readOtlpProtocol(env), 'http/protobuf')
  for (const env of [
    {},
    { OTEL_EXPORTER_OTLP_ENDPOINT: '' },
    { ...ON, OTEL_SDK_DISABLED: 'TRUE' },
    { ...ON, OTEL_TRACES_EXPORTER: 'none' },
  ])
    assert.is(readOtlpProtocol(env), null)
})

test('the protocol for traces comes before the general one, and unknown values are errors', () => {
  assert.is(
    readOtlpProtocol({ ...ON, OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json', OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: 'grpc' }),
    'grpc',
  )
  assert.throws(
    () => readOtlpProtocol({ ...ON, OTEL_EXPORTER_OTLP_PROTOCOL: 'udp' }),
    /OTEL_EXPORTER_OTLP_PROTOCOL is udp/,
  )
  assert.throws(() => readOtlpProtocol({ OTEL_TRACES_EXPORTER: 'zipkin' }), /must be otlp or none/)
})

test.run()
