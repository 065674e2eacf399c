suite: values that the Kubernetes API would reject
templates:
  - templates/statefulset.yaml
release:
  name: jackdaw
tests:
  - it: rejects the release name 1cache
    release:
      name: 1cache
    asserts:
      - failedTemplate:
          errorMessage: 'the release name is 1cache, which results in the object name 1cache-jackdaw, but a Service name must contain only lower-case letters, digits and hyphens, and begin with a letter: choose another release name or alias, or set fullnameOverride'
  - it: rejects the release name my.cache
    release:
      name: my.cache
    asserts:
      - failedTemplate:
          errorMessage: 'the release name is my.cache, which results in the object name my.cache-jackdaw, but a Service name must contain only lower-case letters, digits and hyphens, and begin with a letter: choose another release name or alias, or set fullnameOverride'
  - it: accepts such a release with fullnameOverride
    release:
      name: my.cache
    set:
      fullnameOverride: my-cache
    asserts:
      - equal: { path: metadata.name, value: my-cache }
  - it: accepts a registry with a port
    set:
      image.repository: registry.example.com:5000/caches/jack-daw_1.x
    asserts:
      - equal: { path: "spec.template.spec.containers[0].image", value: registry.example.com:5000/caches/jack-daw_1.x:dev }
  - it: requests as much memory as the limit by default
    set:
      resources.limits.memory: 4Gi
    asserts:
      - equal: { path: "spec.template.spec.containers[0].resources", value: { limits: { memory: 4Gi }, requests: { cpu: 250m, memory: 4Gi } } }
  - it: uses the given requests, and none if all are null
    set:
      resources: { requests: { memory: 600Mi }, limits: null }
    asserts:
      - equal: { path: "spec.template.spec.containers[0].resources.requests", value: { cpu: 250m, memory: 600Mi } }
  - it: accepts null for parts of the pod
    set:
      podLabels: null
      podAnnotations: null
      imagePullSecrets: null
      global.imagePullSecrets: [{ name: everybody }]
      resources: null
      extraContainers: null
      extraInitContainers: null
    asserts:
      - notExists: { path: "spec.template.spec.containers[0].resources.limits" }
      - equal: { path: spec.template.spec.imagePullSecrets, value: [{ name: everybody }] }
  - it: rejects null for networkPolicy
    set:
      networkPolicy: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'networkPolicy'"
  - it: rejects null for serviceAccount
    set:
      serviceAccount: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'serviceAccount'"
  - it: rejects null for rbac
    set:
      rbac: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'rbac'"
  - it: rejects null for httpRoute
    set:
      httpRoute: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'httpRoute'"
  - it: rejects null for grpcRoute
    set:
      grpcRoute: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'grpcRoute'"
  - it: rejects null for podDisruptionBudget
    set:
      podDisruptionBudget: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'podDisruptionBudget'"
  - it: rejects null for ingress
    set:
      ingress: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'ingress'"
  - it: rejects null for autoscaling
    set:
      autoscaling: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'autoscaling'"
  - it: rejects null for metrics
    set:
      metrics: null
    asserts:
      - failedTemplate:
          errorPattern: "missing property 'metrics'"
