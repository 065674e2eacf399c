suite: rendering without a cluster, and with generated names
templates:
  - templates/statefulset.yaml
release:
  name: jackdaw
  namespace: caches
tests:
  - it: refuses a login without member keys, and names the value and the command
    set: { auth.existingSecret: login }
    asserts:
      - failedTemplate: { errorPattern: "members.existingSecret=jackdaw-members, and run: kubectl --namespace caches create secret" }
  - it: accepts that if the verification of members is turned off
    set: { auth.existingSecret: "{{ .Release.Name }}-login", members.verify: "off" }
    asserts:
      - equal: { path: "spec.template.spec.volumes[1].secret.secretName", value: jackdaw-login }
  - it: refuses a password that would differ in each rendering
    set: { auth.enabled: true, members.existingSecret: keys }
    asserts:
      - failedTemplate: { errorPattern: Set auth.existingSecret }
  - it: makes a label of a version with a revision
    chart: { version: 1.2.3+0a1b2c3d4e5f }
    asserts:
      - equal: { path: 'metadata.labels["helm.sh/chart"]', value: jackdaw-1.2.3_0a1b2c3d4e5f }
  - it: ends a shortened name with a hash
    release: { name: review-feature-checkout-with-saved-cards-12345 }
    asserts:
      - matchRegex: { path: metadata.name, pattern: "^review-feature-checkout-with-saved-cards-12-[0-9a-f]{8}$" }
  - it: leaves the default IDs to OpenShift, and keeps a chosen one
    capabilities: { apiVersions: [security.openshift.io/v1] }
    set: { podSecurityContext.fsGroup: 1000 }
    asserts:
      - equal: { path: spec.template.spec.securityContext, value: { runAsNonRoot: true, fsGroup: 1000, seccompProfile: { type: RuntimeDefault } } }
  - it: selects its pods in a spread constraint without a selector
    set: { topologySpreadConstraints: [{ maxSkew: 2, topologyKey: rack }] }
    asserts:
      - equal:
          path: spec.template.spec.topologySpreadConstraints
          value: [{ maxSkew: 2, topologyKey: rack, labelSelector: { matchLabels: { app.kubernetes.io/name: jackdaw, app.kubernetes.io/instance: jackdaw } } }]
  - it: allows browsers under the host of its Ingress, and has no port for a protocol that is off
    set: { ingress: { enabled: true, host: cache.example.com }, protocols.text: false }
    asserts:
      - matchRegex: { path: 'spec.template.spec.containers[0].env[?(@.name=="JACKDAW_ALLOWED_HOSTS")].value', pattern: ",cache.example.com$" }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_PROTOCOLS, value: "cluster,grpc,http,resp" } }
      - notContains: { path: "spec.template.spec.containers[0].ports", content: { name: text }, any: true }
  - it: refuses an argument that changes a port
    set: { extraArgs: [--http-port=80] }
    asserts:
      - failedTemplate: { errorPattern: "extraArgs has --http-port, which the chart controls" }
  - it: refuses a variable that the chart sets
    set: { extraEnv: [{ name: JACKDAW_MEMBER_VERIFY, value: "off" }] }
    asserts:
      - failedTemplate: { errorPattern: "extraEnv has JACKDAW_MEMBER_VERIFY, which the chart controls" }
