suite: pod of helm test
templates:
  - templates/tests/cluster.yaml
release:
  name: jackdaw
  namespace: caches
tests:
  - it: runs the image of the release, and is not selected as a member
    asserts:
      - equal: { path: "spec.containers[0].image", value: jackdaw:dev }
      - equal: { path: 'metadata.labels["app.kubernetes.io/name"]', value: jackdaw-test }
      - equal: { path: 'metadata.annotations["helm.sh/hook"]', value: test }
      - equal: { path: spec.securityContext.runAsNonRoot, value: true }
  - it: has no CPU limit by default
    asserts:
      - notExists: { path: "spec.containers[0].resources.limits.cpu" }
  - it: has the CPU limit of the members, which a quota may require
    set:
      resources.limits.cpu: 2
    asserts:
      - equal: { path: "spec.containers[0].resources.limits.cpu", value: "2" }
  - it: finds the members by DNS, so that it also works after scaling
    asserts:
      - contains: { path: "spec.containers[0].env", content: { name: MEMBERS, value: jackdaw-headless.caches.svc } }
  - it: has no text in its script that Kubernetes would replace as a variable
    asserts:
      - notMatchRegex: { path: "spec.containers[0].args[0]", pattern: '\$\(' }
