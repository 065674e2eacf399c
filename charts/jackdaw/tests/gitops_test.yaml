suite: rendering without a cluster, and with generated names
templates:
  - templates/statefulset.yaml
release:
  name: jackdaw
  namespace: caches
tests:
  - it: lets the pods wait for their secrets, and stops the update of an open release
    asserts:
      - contains: { path: &env "spec.template.spec.containers[0].env", content: { name: JACKDAW_KUBERNETES_PASSWORD_SECRET, value: jackdaw-auth } }
      - contains: { path: *env, content: { name: JACKDAW_PASSWORD_FILE, value: /etc/jackdaw/auth/password } }
      - contains: { path: *env, content: { name: JACKDAW_LOCK_OUT_CHECK_FILE, value: /dev/shm/jackdaw-lock-out-checked } }
      - notExists: { path: "spec.template.spec.volumes[0].secret.optional" }
      - notExists: { path: "spec.template.spec.volumes[1].secret.optional" }
  - it: goes on with that update if a value asks for the password
    set: { auth.enabled: true }
    asserts:
      - notContains: { path: *env, content: { name: JACKDAW_LOCK_OUT_CHECK_FILE }, any: true }
  - it: gives the pods a token for that check, also with discovery by DNS
    set: { discovery: dns }
    asserts:
      - equal: { path: spec.template.spec.automountServiceAccountToken, value: true }
  - it: gives the pods no token if they have nothing to check
    set: { discovery: dns, auth.enabled: true }
    asserts:
      - equal: { path: spec.template.spec.automountServiceAccountToken, value: false }
  - it: mounts a secret that a value names
    set: { auth.existingSecret: "{{ .Release.Name }}-login" }
    asserts:
      - equal: { path: "spec.template.spec.volumes[1].secret.secretName", value: jackdaw-login }
      - notContains: { path: *env, content: { name: JACKDAW_KUBERNETES_PASSWORD_SECRET }, any: true }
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
