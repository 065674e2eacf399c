suite: tracing
templates:
  - templates/statefulset.yaml
release: { name: jackdaw }
tests:
  - it: is off by default
    asserts:
      - notContains: { path: "spec.template.spec.containers[0].env", content: { name: OTEL_EXPORTER_OTLP_ENDPOINT }, any: true }
  - it: names the collector
    set:
      tracing: { endpoint: "http://collector:4317", protocol: grpc }
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://collector:4317" } }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: OTEL_EXPORTER_OTLP_PROTOCOL, value: grpc } }
