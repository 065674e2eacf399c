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
          errorMessage: 'the release name is 1cache, which results in the object name 1cache-jackdaw, but the name of a Service must have only lower-case letters, digits and hyphens, and begin with a letter: choose another release name or alias, or set fullnameOverride'
  - it: rejects the release name my.cache
    release:
      name: my.cache
    asserts:
      - failedTemplate:
          errorMessage: 'the release name is my.cache, which results in the object name my.cache-jackdaw, but the name of a Service must have only lower-case letters, digits and hyphens, and begin with a letter: choose another release name or alias, or set fullnameOverride'
  - it: accepts such a release with fullnameOverride
    release:
      name: my.cache
    set:
      fullnameOverride: my-cache
    asserts:
      - equal: { path: metadata.name, value: my-cache }
  - it: rejects an image with capital letters
    set:
      image.repository: Jackdaw
    asserts:
      - failedTemplate:
          errorMessage: 'image.repository is Jackdaw, but must be lower-case letters and digits, with slashes, dots, hyphens and underscores between them; set the tag in image.tag'
  - it: rejects a tag in the repository
    set:
      image.repository: caches/jackdaw:0.1.0
    asserts:
      - failedTemplate:
          errorMessage: 'image.repository is caches/jackdaw:0.1.0, but must be lower-case letters and digits, with slashes, dots, hyphens and underscores between them; set the tag in image.tag'
  - it: accepts a registry with a port
    set:
      image.repository: registry.example.com:5000/caches/jack-daw_1.x
    asserts:
      - equal: { path: "spec.template.spec.containers[0].image", value: registry.example.com:5000/caches/jack-daw_1.x:dev }
  - it: rejects a memory request above the limit
    set:
      resources: { requests: { memory: 768Mi }, limits: { memory: 512Mi } }
    asserts:
      - failedTemplate:
          errorMessage: 'resources.requests.memory is 768Mi, but must not be above resources.limits.memory, which is 512Mi'
  - it: rejects a CPU request above the limit
    set:
      resources: { requests: { cpu: 0.5 }, limits: { cpu: 250m } }
    asserts:
      - failedTemplate:
          errorMessage: 'resources.requests.cpu is 0.5, but must not be above resources.limits.cpu, which is 250m'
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
  - it: rejects two volumes with the same name
    set:
      extraVolumes: [{ name: more, emptyDir: {} }, { name: more, emptyDir: {} }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraVolumes has more, but another volume already has this name'
  - it: rejects a volume with the name of a volume of the chart
    set:
      extraVolumes: [{ name: member-keys, emptyDir: {} }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraVolumes has member-keys, but another volume already has this name'
  - it: rejects a mount of an unknown volume
    set:
      extraVolumes: [{ name: more, emptyDir: {} }]
      extraVolumeMounts: [{ name: mroe, mountPath: /more }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraVolumeMounts has mroe, but there is no such volume: the volumes are member-keys, more, tmp'
  - it: rejects two mounts at the same path
    set:
      extraVolumeMounts: [{ name: tmp, mountPath: /tmp/ }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraVolumeMounts has /tmp/, where another volume is already mounted'
  - it: rejects a second container with the name of the server
    set:
      extraContainers: [{ name: jackdaw, image: beside }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraContainers has jackdaw, but another container already has this name'
  - it: rejects an init container with the name of another container
    set:
      extraContainers: [{ name: twice, image: a }]
      extraInitContainers: [{ name: twice, image: a }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraInitContainers has twice, but another container already has this name'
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
