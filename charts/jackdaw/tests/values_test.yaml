suite: names and values
templates:
  - templates/statefulset.yaml
  - templates/serviceaccount.yaml
  - templates/ingress.yaml
release:
  name: jackdaw
tests:
  - it: uses the name of a release that contains `jackdaw`
    template: templates/statefulset.yaml
    release:
      name: my-jackdaw
    asserts:
      - equal:
          path: metadata.name
          value: my-jackdaw
  - it: appends `jackdaw` to the name of other releases
    template: templates/statefulset.yaml
    release:
      name: sessions
    asserts:
      - equal:
          path: metadata.name
          value: sessions-jackdaw
      - contains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_CLUSTER_ID
            value: $(JACKDAW_KUBERNETES_NAMESPACE).sessions-jackdaw
  - it: takes the cluster ID from the instance label, which an overlay may change, if that is the name
    template: templates/statefulset.yaml
    release:
      name: jackdaw
    asserts:
      - equal: { path: 'spec.template.metadata.labels["app.kubernetes.io/instance"]', value: jackdaw }
      - contains:
          path: spec.template.spec.containers[0].env
          content: { name: POD_LABEL_INSTANCE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['app.kubernetes.io/instance']" } } }
      - contains:
          path: spec.template.spec.containers[0].env
          content: { name: JACKDAW_CLUSTER_ID, value: $(JACKDAW_KUBERNETES_NAMESPACE).$(POD_LABEL_INSTANCE) }
  - it: takes the cluster ID of restored volumes
    template: templates/statefulset.yaml
    set:
      clusterId: shop.jackdaw
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: { name: JACKDAW_CLUSTER_ID, value: shop.jackdaw }
  - it: creates no service account if one is given
    template: templates/serviceaccount.yaml
    set:
      serviceAccount.name: other
    asserts:
      - hasDocuments:
          count: 0
  - it: creates no Ingress if it is disabled
    template: templates/ingress.yaml
    set:
      ingress.enabled: false
    asserts:
      - hasDocuments:
          count: 0
  - it: rejects an unknown value
    set:
      replicaCuont: 3
    asserts:
      - failedTemplate:
          errorPattern: replicaCuont
  - it: rejects a replicaCount of 0
    set:
      replicaCount: 0
    asserts:
      - failedTemplate:
          errorPattern: replicaCount
  - it: rejects an unknown log level
    set:
      logLevel: chatty
    asserts:
      - failedTemplate:
          errorPattern: logLevel
  - it: rejects an unknown option
    set:
      options: { maxClient: 5 }
    asserts:
      - failedTemplate:
          errorPattern: maxClient
  - it: rejects an option out of range
    set:
      options: { forwardTimeoutMs: 99 }
    asserts:
      - failedTemplate:
          errorPattern: forwardTimeoutMs
  - it: rejects an unknown kind of discovery
    set:
      discovery: gossip
    asserts:
      - failedTemplate:
          errorPattern: discovery
  - it: rejects an invalid digest
    set:
      image.digest: sha256:abc
    asserts:
      - failedTemplate:
          errorPattern: digest
  - it: rejects a disruption budget of 0
    set:
      podDisruptionBudget.maxUnavailable: 0
    asserts:
      - failedTemplate:
          errorPattern: maxUnavailable
  - it: rejects an invalid alert name
    set:
      metrics.prometheusRule.disabled: [HitRatioLow]
    asserts:
      - failedTemplate:
          errorPattern: disabled
  - it: rejects an invalid label
    set:
      zoneLabel: topology.kubernetes.io/zone']
    asserts:
      - failedTemplate:
          errorPattern: zoneLabel
