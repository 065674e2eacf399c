suite: profiles
templates:
  - templates/NOTES.txt
  - templates/service-primary.yaml
  - templates/statefulset.yaml
release:
  name: jackdaw
  namespace: caches
set:
  profile: store
tests:
  - it: gives a store volumes and the Service of the primary, and leaves its options to the server
    asserts:
      - { template: templates/service-primary.yaml, hasDocuments: { count: 1 } }
      - template: templates/statefulset.yaml
        isSubset: { path: "spec.volumeClaimTemplates[0]", content: { apiVersion: v1, kind: PersistentVolumeClaim } }
      - template: templates/statefulset.yaml
        contains: { path: &env "spec.template.spec.containers[0].env", content: { name: JACKDAW_PROFILE, value: store } }
      - template: templates/statefulset.yaml
        notContains: { path: *env, content: { name: JACKDAW_ACK }, any: true }
  - it: lets each value override the profile
    set: { copies: 2, persistence.enabled: false, primaryService.enabled: false }
    asserts:
      - { template: templates/service-primary.yaml, hasDocuments: { count: 0 } }
      - { template: templates/statefulset.yaml, notExists: { path: spec.volumeClaimTemplates } }
      - { template: templates/statefulset.yaml, contains: { path: *env, content: { name: JACKDAW_REPLICAS, value: "1" } } }
  - it: gives one pod the options of three, so that a scale-down does not restart it
    set: { replicaCount: 1 }
    asserts:
      - { template: templates/statefulset.yaml, notContains: { path: *env, content: { name: JACKDAW_ACK }, any: true } }
      - { template: templates/NOTES.txt, matchRegexRaw: { pattern: "interrupts the service. No replica confirms" } }
  - it: runs one pod with ack=local if it cannot ask Kubernetes, and says so
    set: { replicaCount: 1, discovery: dns }
    asserts: &local
      - { template: templates/statefulset.yaml, contains: { path: *env, content: { name: JACKDAW_ACK, value: local } } }
      - { template: templates/NOTES.txt, matchRegexRaw: { pattern: "would keep ack=local" } }
  - it: runs one pod with ack=local if it has no voters
    set: { replicaCount: 1, options.partition: serve }
    asserts: *local
  - it: runs one pod with ack=local if further pods would be no replicas
    set: { replicaCount: 1, copies: 1 }
    asserts: *local
  - it: refuses a store of two pods
    template: templates/statefulset.yaml
    set: { replicaCount: 2 }
    asserts:
      - failedTemplate: { errorPattern: cannot run with two pods }
  - it: refuses a store of four pods, and names the override
    template: templates/statefulset.yaml
    set: { replicaCount: 4 }
    asserts:
      - failedTemplate: { errorPattern: "^replicaCount is 4.*allowStoreScaling=true" }
  - it: refuses autoscaling for a store, and names the override
    template: templates/statefulset.yaml
    set: { autoscaling.enabled: true }
    asserts:
      - failedTemplate: { errorPattern: "^autoscaling.enabled is true.*allowStoreScaling=true" }
  - it: allows autoscaling with the override
    template: templates/statefulset.yaml
    set: { autoscaling.enabled: true, allowStoreScaling: true }
    asserts:
      - hasDocuments: { count: 1 }
  - it: shows the capacity of a store, which is that of one pod
    template: templates/NOTES.txt
    set: { replicaCount: 5, allowStoreScaling: true }
    asserts:
      - matchRegexRaw: { pattern: "3 copies of each entry.\nProfile: store. Capacity: about 372 MiB" }
  - it: refuses a volume that is too small for the memory
    template: templates/statefulset.yaml
    set: { resources.limits.memory: 16Gi }
    asserts:
      - failedTemplate: { errorPattern: "persistence.size=54Gi.*persistence.allowSmall=true" }
  - it: keeps a small volume if that is allowed
    template: templates/statefulset.yaml
    set: { resources.limits.memory: 16Gi, persistence.allowSmall: true }
    asserts:
      - equal: { path: "spec.volumeClaimTemplates[0].spec.resources.requests.storage", value: 8Gi }
  - it: passes the evictable databases to a store
    template: templates/statefulset.yaml
    set: { profile: store, options.evictableDatabases: 0 }
    asserts:
      - contains: { path: *env, content: { name: JACKDAW_EVICTABLE_DATABASES, value: "0" } }
  - it: shows the capacity of a cache
    template: templates/NOTES.txt
    set: { profile: cache }
    asserts:
      - matchRegexRaw: { pattern: "Profile: cache. Capacity: about 559 MiB" }
  - it: refuses to turn an installed cache into a store, and names the steps
    template: templates/statefulset.yaml
    kubernetesProvider: &cache
      scheme:
        "apps/v1/StatefulSet": { gvr: { group: apps, version: v1, resource: statefulsets }, namespaced: true }
        "v1/ServiceAccount": { gvr: { version: v1, resource: serviceaccounts }, namespaced: true }
      objects:
        - { apiVersion: v1, kind: ServiceAccount, metadata: { name: default, namespace: caches } }
        - apiVersion: apps/v1
          kind: StatefulSet
          metadata: { name: jackdaw, namespace: caches, annotations: { jackdaw/unsharded-databases: none } }
          spec: { replicas: 3.0 }
    asserts:
      - failedTemplate: { errorPattern: "from none to all.*jackdaw backup" }
  - it: rolls an installed cache to read-heavy
    template: templates/statefulset.yaml
    set: { profile: read-heavy }
    kubernetesProvider: *cache
    asserts:
      - contains: { path: *env, content: { name: JACKDAW_PROFILE, value: read-heavy } }
