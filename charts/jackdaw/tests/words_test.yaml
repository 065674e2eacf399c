suite: names and fields that the Kubernetes API would reject
templates:
  - templates/statefulset.yaml
release:
  name: jackdaw
tests:
  - it: rejects a variable with an unknown field
    set:
      extraEnv: [{ name: A, vlaue: b }]
    asserts:
      - failedTemplate:
          errorPattern: 'additional properties ''vlaue'' not allowed'
  - it: rejects a negative request
    set:
      resources.requests.cpu: -1
    asserts:
      - failedTemplate:
          errorPattern: 'at ''/resources/requests/cpu'': minimum: got -1, want 0'
  - it: rejects a toleration with an unknown field
    set:
      tolerations: [{ foo: bar }]
    asserts:
      - failedTemplate:
          errorPattern: 'at ''/tolerations/0'': additional properties ''foo'' not allowed'
  - it: rejects an invalid affinity
    set:
      affinity.foo: bar
    asserts:
      - failedTemplate:
          errorPattern: 'at ''/affinity'': additional properties ''foo'' not allowed'
  - it: rejects an invalid node affinity
    set:
      affinity.nodeAffinity.foo: bar
    asserts:
      - failedTemplate:
          errorPattern: 'at ''/affinity/nodeAffinity'': additional properties ''foo'' not allowed'
  - it: rejects an invalid entry in ingress.tls
    set:
      ingress.tls: [{ foo: 1 }]
    asserts:
      - failedTemplate:
          errorPattern: 'at ''/ingress/tls/0'': additional properties ''foo'' not allowed'
  - it: rejects an empty source in networkPolicy.clients
    set:
      networkPolicy.clients: [{}]
    asserts:
      - failedTemplate:
          errorPattern: 'at ''/networkPolicy/clients/0'': minProperties: got 0, want 1'
  - it: rejects a source with an unknown field in networkPolicy.clients
    set:
      networkPolicy.clients: [{ foo: {} }]
    asserts:
      - failedTemplate:
          errorPattern: 'at ''/networkPolicy/clients/0'': additional properties ''foo'' not allowed'
  - it: accepts valid names and fields
    set:
      serviceAccount.name: our.account-1
      ingress: { host: "*.example.com", tls: [{ hosts: [cache.example.com, "*.example.com"], secretName: cache-tls }] }
      podLabels: { example.com/team: A.b_c-d, empty: "" }
      podAnnotations: { example.com/Some_key: "any thing!" }
      extraEnv: [{ name: A, value: "1" }, { name: B, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }, { name: C }]
      tolerations: [{ operator: Exists }, { key: a, value: b, effect: NoExecute, tolerationSeconds: 30 }]
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{ matchExpressions: [{ key: a, operator: In, values: [b] }] }]
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: { topologyKey: kubernetes.io/hostname } }]
      networkPolicy:
        clients: [{ podSelector: {} }, { namespaceSelector: {}, podSelector: {} }, { ipBlock: { cidr: 10.0.0.0/8, except: [10.1.0.0/16] } }]
        extraIngress: [{ from: [{ podSelector: {} }], ports: [{ port: 8080, protocol: TCP }] }]
        egress: { enabled: true, extra: [{ to: [{ ipBlock: { cidr: "fd00::/8" } }], ports: [{ port: 53, endPort: 54, protocol: UDP }] }] }
    asserts:
      - equal: { path: "spec.template.metadata.labels.empty", value: "" }
      - lengthEqual: { path: spec.template.spec.tolerations, count: 2 }
  - it: accepts null
    set:
      minReadySeconds: null
      image.pullPolicy: null
      logLevel: null
    asserts:
      - notExists: { path: spec.minReadySeconds }
      - notExists: { path: "spec.template.spec.containers[0].imagePullPolicy" }
      - notContains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_LOG_LEVEL }, any: true }
