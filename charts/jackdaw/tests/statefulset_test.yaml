suite: StatefulSet
release:
  name: jackdaw
  namespace: caches
templates:
  - templates/statefulset.yaml
capabilities:
  majorVersion: 1
  minorVersion: 34
tests:
  - it: has a grace period that is long enough by default
    asserts:
      - equal:
          path: spec.template.spec.terminationGracePeriodSeconds
          value: 165
  - it: computes the grace period from the parts of a stop
    set:
      stop.preStopSeconds: 10
      stop.timeoutMs: 60500
    asserts:
      - equal:
          path: spec.template.spec.terminationGracePeriodSeconds
          value: 196
  - it: accepts any grace period that is enough for the stop
    set:
      stop.terminationGracePeriodSeconds: 120
    asserts:
      - equal:
          path: spec.template.spec.terminationGracePeriodSeconds
          value: 120
  - it: rejects a shorter grace period
    set:
      stop.terminationGracePeriodSeconds: 44
    asserts:
      - failedTemplate:
          errorMessage: "stop.terminationGracePeriodSeconds is 44, but shutdown needs 45: the sum of preStopSeconds, timeoutMs, 5 s, and before Kubernetes 1.34 minReadySeconds"
  - it: restarts a pod only after 90 s without a response
    asserts:
      - isSubset:
          path: spec.template.spec.containers[0].livenessProbe
          content: { periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 9 }
  - it: waits before SIGTERM if Kubernetes supports it
    capabilities:
      majorVersion: 1
      minorVersion: 34
    asserts:
      - equal:
          path: spec.template.spec.containers[0].lifecycle.preStop.sleep.seconds
          value: 5
  - it: waits longer where Kubernetes ignores minReadySeconds
    set: { minReadySeconds: 90 }
    capabilities: { majorVersion: 1, minorVersion: 33 }
    asserts:
      - equal: { path: "spec.template.spec.containers[0].lifecycle.preStop.sleep.seconds", value: 95 }
      - equal: { path: spec.template.spec.terminationGracePeriodSeconds, value: 255 }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_DRAIN_MS, value: "5000" } }
  - it: drains longer instead on older versions of Kubernetes
    capabilities:
      majorVersion: 1
      minorVersion: 29
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_DRAIN_MS, value: "10000" } }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_STOP_TIMEOUT_MS, value: "40000" } }
      - notExists:
          path: spec.template.spec.containers[0].lifecycle
  - it: does not wait before SIGTERM with preStopSeconds=0
    set:
      stop.preStopSeconds: 0
    asserts:
      - notExists:
          path: spec.template.spec.containers[0].lifecycle
  - it: does not set maxMemoryBytes by default
    asserts:
      - notContains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_MAX_MEMORY_BYTES
          any: true
  - it: passes maxMemoryBytes without an exponent
    set:
      maxMemoryBytes: 268435456
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_MAX_MEMORY_BYTES
            value: "268435456"
  - it: uses the digest of the image if there is one
    set:
      image.digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    asserts:
      - equal:
          path: spec.template.spec.containers[0].image
          value: jackdaw@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  - it: uses the registry of the image, or the global one
    set:
      image.registry: registry.example.com/caches
      global.imageRegistry: mirror.example.com
      global.imagePullSecrets:
        - name: everybody
      imagePullSecrets:
        - name: ours
    asserts:
      - equal:
          path: spec.template.spec.containers[0].image
          value: mirror.example.com/jackdaw:dev
      - equal:
          path: spec.template.spec.imagePullSecrets
          value:
            - name: everybody
            - name: ours
  - it: complies with the restricted Pod Security Standard
    asserts:
      - isSubset:
          path: spec.template.spec.securityContext
          content:
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
      - equal:
          path: spec.template.spec.containers[0].securityContext
          value:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
  - it: has a port for each protocol
    asserts:
      - equal:
          path: spec.template.spec.containers[0].ports
          value:
            - { name: http, containerPort: 8080 }
            - { name: resp, containerPort: 6379 }
            - { name: resp-cluster, containerPort: 6380 }
            - { name: text, containerPort: 31337 }
            - { name: grpc, containerPort: 50051 }
            - { name: gossip, containerPort: 7946 }
            - { name: gossip-udp, containerPort: 7946, protocol: UDP }
            - { name: peers, containerPort: 7947 }
            - { name: admin, containerPort: 9090 }
  - it: sets no number of pods with an autoscaler, and records this in an annotation
    set:
      autoscaling.enabled: true
    asserts:
      - notExists:
          path: spec.replicas
      - equal: { path: 'metadata.annotations["jackdaw/replicas"]', value: left-out }
  - it: repeats the current number of pods when an autoscaler is added, because Kubernetes would set it to 1
    set:
      autoscaling.enabled: true
    kubernetesProvider:
      scheme:
        "apps/v1/StatefulSet": { gvr: { group: apps, version: v1, resource: statefulsets }, namespaced: true }
      objects:
        - { apiVersion: apps/v1, kind: StatefulSet, metadata: { name: jackdaw, namespace: caches }, spec: { replicas: 5.0 } }
    asserts:
      - equal: { path: spec.replicas, value: 5 }
      - notExists: { path: 'metadata.annotations["jackdaw/replicas"]' }
  - it: also repeats the number 0
    set:
      autoscaling.enabled: true
    kubernetesProvider:
      scheme:
        "apps/v1/StatefulSet": { gvr: { group: apps, version: v1, resource: statefulsets }, namespaced: true }
      objects:
        - { apiVersion: apps/v1, kind: StatefulSet, metadata: { name: jackdaw, namespace: caches }, spec: { replicas: 0.0 } }
    asserts:
      - equal: { path: spec.replicas, value: 0 }
  - it: omits the number of pods if the manifest never had it, so that a rollback does not remove it
    set:
      autoscaling.enabled: true
    kubernetesProvider:
      scheme:
        "apps/v1/StatefulSet": { gvr: { group: apps, version: v1, resource: statefulsets }, namespaced: true }
      objects:
        - { apiVersion: apps/v1, kind: StatefulSet, metadata: { name: jackdaw, namespace: caches, annotations: { jackdaw/replicas: left-out } }, spec: { replicas: 5.0 } }
    asserts:
      - notExists: { path: spec.replicas }
      - equal: { path: 'metadata.annotations["jackdaw/replicas"]', value: left-out }
  - it: sets replicaCount without an autoscaler
    kubernetesProvider:
      scheme:
        "apps/v1/StatefulSet": { gvr: { group: apps, version: v1, resource: statefulsets }, namespaced: true }
      objects:
        - { apiVersion: apps/v1, kind: StatefulSet, metadata: { name: jackdaw, namespace: caches, annotations: { jackdaw/replicas: left-out } }, spec: { replicas: 5.0 } }
    asserts:
      - equal: { path: spec.replicas, value: 3 }
      - notExists: { path: 'metadata.annotations["jackdaw/replicas"]' }
  - it: spreads pods over nodes by default
    asserts:
      - lengthEqual:
          path: spec.template.spec.topologySpreadConstraints
          count: 1
  - it: keeps the spread of a store soft, so that it fits a small cluster
    set: { profile: store }
    asserts:
      - equal: { path: "spec.template.spec.topologySpreadConstraints[0].whenUnsatisfiable", value: ScheduleAnyway }
  - it: has a hard spread rule that counts cordoned nodes and the pods of all revisions
    set: { profile: store, topologySpread.whenUnsatisfiable: DoNotSchedule }
    asserts:
      - equal:
          path: spec.template.spec.topologySpreadConstraints
          value:
            - maxSkew: 1
              topologyKey: kubernetes.io/hostname
              whenUnsatisfiable: DoNotSchedule
              minDomains: 100
              labelSelector:
                matchLabels: { app.kubernetes.io/name: jackdaw, app.kubernetes.io/instance: jackdaw }
  - it: keeps installed pods apart that have a node each
    set: { auth.enabled: false, topologySpread.whenUnsatisfiable: DoNotSchedule }
    kubernetesProvider:
      scheme: &workload
        "apps/v1/StatefulSet": { gvr: { group: apps, version: v1, resource: statefulsets }, namespaced: true }
        "v1/Pod": { gvr: { version: v1, resource: pods }, namespaced: true }
      objects:
        - &three { apiVersion: apps/v1, kind: StatefulSet, metadata: { name: jackdaw, namespace: caches }, spec: { replicas: 3.0 } }
        - &first { apiVersion: v1, kind: Pod, metadata: { name: jackdaw-0, namespace: caches }, spec: { nodeName: a } }
        - { apiVersion: v1, kind: Pod, metadata: { name: jackdaw-2, namespace: caches }, spec: { nodeName: b } }
    asserts:
      - exists: { path: "spec.template.spec.topologySpreadConstraints[0].minDomains" }
  - it: strands no installed pod that shares a node
    set: { auth.enabled: false, topologySpread.whenUnsatisfiable: DoNotSchedule }
    kubernetesProvider:
      scheme: *workload
      objects:
        - *three
        - *first
        - { apiVersion: v1, kind: Pod, metadata: { name: jackdaw-2, namespace: caches }, spec: { nodeName: a } }
    asserts:
      - notExists: { path: "spec.template.spec.topologySpreadConstraints[0].minDomains" }
  - it: can also spread pods over zones
    set:
      topologySpread.zones: true
    asserts:
      - equal:
          path: spec.template.spec.topologySpreadConstraints[1].topologyKey
          value: topology.kubernetes.io/zone
  - it: has no zone by default
    asserts:
      - notContains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_ZONE
          any: true
  - it: reads the zone from a label of the pod
    set:
      zoneLabel: topology.kubernetes.io/zone
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_ZONE
            valueFrom:
              fieldRef:
                fieldPath: metadata.labels['topology.kubernetes.io/zone']
  - it: passes `options` as variables, without exponents
    set:
      options:
        evictionPolicy: volatile-ttl
        idleTimeoutMs: 86400000
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_EVICTION_POLICY
            value: volatile-ttl
      - contains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_IDLE_TIMEOUT_MS
            value: "86400000"
  - it: mounts the secret of the chart, without which no pod starts
    asserts:
      - contains:
          path: spec.template.spec.volumes
          content:
            name: member-keys
            secret: { secretName: jackdaw-members, defaultMode: 0440, items: [{ key: keys, path: keys }] }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_MEMBER_VERIFY, value: "on" } }
  - it: mounts the whole existing secret with member keys, so that it is updated
    set:
      members: { existingSecret: flock, secretKey: members.txt, verify: "off" }
    asserts:
      - contains:
          path: spec.template.spec.volumes
          content:
            name: member-keys
            secret: { secretName: flock, defaultMode: 0440, items: [{ key: members.txt, path: keys }] }
      - contains:
          path: spec.template.spec.containers[0].volumeMounts
          content: { name: member-keys, mountPath: /etc/jackdaw/members, readOnly: true }
      - contains:
          path: spec.template.spec.containers[0].env
          content: { name: JACKDAW_MEMBER_KEYS_FILE, value: /etc/jackdaw/members/keys }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_MEMBER_VERIFY, value: "off" } }
  - it: mounts certificates for members
    set: { members.certificateSecret: flock-tls }
    asserts:
      - contains:
          path: spec.template.spec.volumes
          content: { name: member-certificates, secret: { secretName: flock-tls, defaultMode: 0440 } }
      - contains:
          path: spec.template.spec.containers[0].env
          content: { name: JACKDAW_MEMBER_CERTIFICATES, value: /etc/jackdaw/member-certificates }
  - it: needs no token for discovery by DNS
    set:
      members.existingSecret: keys
      auth.existingSecret: login
      discovery: dns
    asserts:
      - equal:
          path: spec.template.spec.automountServiceAccountToken
          value: false
      - contains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_DNS_NAME
            value: jackdaw-headless.$(JACKDAW_KUBERNETES_NAMESPACE).svc
      - notContains:
          path: spec.template.spec.containers[0].env
          content:
            name: JACKDAW_KUBERNETES_SELECTOR
          any: true
  - it: has no emptyDir, for which a drain and the cluster autoscaler would refuse to evict the pod
    asserts:
      - notExists: { path: "spec.template.spec.volumes[*].emptyDir" }
  - it: passes updatePartition
    set:
      updatePartition: 2
    asserts:
      - equal:
          path: spec.updateStrategy.rollingUpdate.partition
          value: 2
  - it: accepts additional settings of the pod
    set:
      podLabels: { team: platform }
      podAnnotations: { note: ours }
      nodeSelector: { disk: fast }
      tolerations: [{ key: caches, operator: Exists }]
      affinity: { nodeAffinity: {} }
      priorityClassName: high
      extraArgs: ["--debug-commands=on"]
      extraEnv: [{ name: TZ, value: UTC }]
      extraVolumes: [{ name: more, emptyDir: {} }]
      extraVolumeMounts: [{ name: more, mountPath: /more }]
      extraContainers: [{ name: beside, image: beside }]
      extraInitContainers: [{ name: before, image: before }]
    asserts:
      - equal: { path: spec.template.metadata.labels.team, value: platform }
      - equal: { path: spec.template.metadata.annotations.note, value: ours }
      - equal: { path: 'spec.template.metadata.annotations["prometheus.io/port"]', value: "9090" }
      - equal: { path: spec.template.spec.nodeSelector.disk, value: fast }
      - equal: { path: "spec.template.spec.tolerations[0].key", value: caches }
      - exists: { path: spec.template.spec.affinity.nodeAffinity }
      - equal: { path: spec.template.spec.priorityClassName, value: high }
      - equal: { path: "spec.template.spec.containers[0].args", value: ["--debug-commands=on"] }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: TZ, value: UTC } }
      - contains: { path: spec.template.spec.volumes, content: { name: more, emptyDir: {} } }
      - contains: { path: "spec.template.spec.containers[0].volumeMounts", content: { name: more, mountPath: /more } }
      - equal: { path: "spec.template.spec.containers[1].name", value: beside }
      - equal: { path: "spec.template.spec.initContainers[0].name", value: before }
  - it: has no Prometheus annotations if there is a monitor of the Prometheus Operator
    set:
      metrics.podMonitor.enabled: true
    asserts:
      - notExists:
          path: spec.template.metadata.annotations["prometheus.io/scrape"]
  - it: keeps the member ports out of Istio and Linkerd, unless podAnnotations say otherwise
    set:
      podAnnotations: { config.linkerd.io/skip-outbound-ports: "443,7946,7947" }
    asserts:
      - isSubset:
          path: spec.template.metadata.annotations
          content:
            traffic.sidecar.istio.io/excludeInboundPorts: "7946,7947"
            traffic.sidecar.istio.io/excludeOutboundPorts: "7946,7947"
            config.linkerd.io/skip-inbound-ports: "7946,7947"
            config.linkerd.io/skip-outbound-ports: "443,7946,7947"
  - it: keeps entries in memory only by default, because the image uses /data
    asserts:
      - notExists:
          path: spec.volumeClaimTemplates
      - contains:
          path: spec.template.spec.containers[0].env
          content: { name: JACKDAW_DATA_DIR, value: "" }
  - it: leaves the sync mode to the profile
    set: { profile: store }
    asserts:
      - notExists:
          path: spec.template.spec.containers[0].env[?(@.name == "JACKDAW_PERSIST_SYNC")]
  - it: passes on a sync mode that is set
    set: { profile: store, persistence.sync: everysec }
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: { name: JACKDAW_PERSIST_SYNC, value: everysec }
  - it: gives each pod a volume for its data
    set:
      persistence.enabled: true
      persistence.size: 2Gi
      persistence.storageClass: fast
    asserts:
      - equal:
          path: spec.volumeClaimTemplates[0].spec
          value:
            accessModes: [ReadWriteOnce]
            storageClassName: fast
            resources: { requests: { storage: 2Gi } }
      - contains:
          path: spec.template.spec.containers[0].volumeMounts
          content: { name: data, mountPath: /data }
      - contains:
          path: spec.template.spec.containers[0].env
          content: { name: JACKDAW_DATA_DIR, value: /data }
      - equal:
          path: spec.template.spec.containers[0].startupProbe.failureThreshold
          value: 900
