suite: values of a parent chart
templates:
  - templates/statefulset.yaml
release:
  name: shop
tests:
  - it: uses nameOverride in names, labels and discovery
    set:
      nameOverride: cache
    asserts:
      - equal: { path: metadata.name, value: shop-cache }
      - equal: { path: spec.selector.matchLabels, value: { app.kubernetes.io/name: cache, app.kubernetes.io/instance: shop } }
      - contains:
          path: "spec.template.spec.containers[0].env"
          content: { name: JACKDAW_KUBERNETES_SELECTOR, value: "app.kubernetes.io/name=$(POD_LABEL_NAME),app.kubernetes.io/instance=$(POD_LABEL_INSTANCE)" }
      - contains:
          path: "spec.template.spec.containers[0].env"
          content: { name: POD_LABEL_NAME, valueFrom: { fieldRef: { fieldPath: "metadata.labels['app.kubernetes.io/name']" } } }
  - it: gives commonLabels to objects and pods, but not to the selector
    set:
      commonLabels: { team: a, tier: data }
      podLabels: { team: b }
    asserts:
      - isSubset: { path: metadata.labels, content: { team: a, tier: data } }
      - isSubset: { path: spec.template.metadata.labels, content: { team: b, tier: data } }
      - notExists: { path: spec.selector.matchLabels.team }
  - it: accepts any global values, and pull secrets as names
    set:
      global: { domain: example.com, imageRegistry: null, imagePullSecrets: [one, { name: two }] }
    asserts:
      - equal: { path: spec.template.spec.imagePullSecrets, value: [{ name: one }, { name: two }] }
