# yaml-language-server: $schema=values.schema.json
#
# A comment that begins with `# --` describes the key below it. `npm run tables` copies these
# comments to the table in README.md.

# -- Preset defaults, which all other values override. `cache`: sharded, two copies. `read-heavy`: a
# copy on every pod, which serves reads locally. `store`: for sessions, queues and locks; not
# sharded, three copies, volumes, no eviction. Switching to or from `store` requires a reinstall.
profile: cache

# -- For `condition: jackdaw.enabled` in a parent chart's `Chart.yaml`.
enabled: true

# -- Application name in labels and object names. Empty: `jackdaw`, or the alias in a parent chart.
# It selects the pods, so it must differ between aliases and cannot be changed later.
nameOverride: ""

# -- Name of all objects in this release. Empty: the release name, plus the application name unless
# it already contains it.
fullnameOverride: ""

# -- ID that members and their volumes must share. Empty: `NAMESPACE.NAME`. Set the original ID to
# use volumes that were restored into another namespace. Never change it in a running release.
clusterId: ""

# -- Labels for all objects and pods, except the `persistence` claims.
commonLabels: {}

# -- Annotations for all objects, except pods and the `persistence` claims.
commonAnnotations: {}

# -- Annotations for the StatefulSet.
workloadAnnotations: {}

# -- Number of pods. With a single pod, each update interrupts the service.
replicaCount: 3

# -- Allow more than three pods, or autoscaling, with the `store` profile. Extra pods add no
# capacity, and while some are pending, one failure can stop all writes.
allowStoreScaling: false

# -- Number of pods that store each entry: its primary and its replicas, 1 to 6. With 1, a crashed
# pod's entries are lost. `all` keeps a copy on every pod: with `options.maxStaleMs`, each pod then
# serves all reads locally. Empty: the profile's default.
copies: null

# -- Pod label that holds the zone, such as `topology.kubernetes.io/zone`. The copies of an entry
# are then in different zones. Kubernetes 1.35 and later copy this label from the node to the pod. A
# pod without the label counts as its own zone. Empty: zones are ignored.
zoneLabel: ""

# -- Memory for entries in each pod, such as `256MiB` or a number of bytes. Keep it at least 200 MiB
# below the memory limit. Empty: 85 % of the memory limit minus 280 MiB, which also follows in-place
# pod resizes.
maxMemoryBytes: ""

# -- Log level: debug, info, warn, error or silent.
logLevel: info

# -- Other server options, such as `evictionPolicy: allkeys-lru`. Allowed: evictionPolicy,
# evictableDatabases, maxKeyBytes, maxValueBytes, maxBodyBytes, maxInputBytes, maxClients,
# outputBufferLimitBytes, idleTimeoutMs, forwardTimeoutMs, maxStaleMs, ack, unshardedDatabases,
# notifyKeyspaceEvents, partition, startWaitMs, maxAbsenceMs, slowRequestMs, protectedMode, httpTls,
# respTls, clusterTls, textTls, grpcTls, movingAddress. With `evictionPolicy: noeviction`,
# `partition` is `refuse` by default.
options: {}

# Client protocols. A disabled protocol has no container or Service port.
protocols:
  # -- HTTP, which includes the console.
  http: true
  # -- Redis, required by the CLI and backups.
  resp: true
  # -- Redis Cluster.
  cluster: true
  # -- The text protocol.
  text: true
  # -- gRPC.
  grpc: true

# -- Additional host names that browsers may use without a login, such as `*.example.com`. IP
# addresses, `localhost`, `NAME`, `NAME.NAMESPACE.svc`, `ingress.host` and `httpRoute.hostnames` are
# always allowed.
allowedHosts: []

# -- How pods find each other. `kubernetes` uses the Kubernetes API, which also reports deleted pods
# and the expected number of pods. With `dns`, members use the headless Service and need no Role or
# token, but learn of changes only through gossip.
discovery: kubernetes

# Data on disk. Volumes cannot be added to a StatefulSet later: docs/guides/data-on-disk.md has the
# steps for an existing release.
persistence:
  # -- Give each pod a volume, so that its entries survive a restart, even if all pods stop at the
  # same time. Without it, they are in memory only. A pod uses an existing claim named `data-POD`.
  # Empty: only with the `store` profile.
  enabled: null
  # -- Annotations for the claims. They cannot be changed later.
  annotations: {}
  # -- Size of each volume. Allow three times `maxMemoryBytes` (four with `partition: refuse`).
  size: 8Gi
  # -- Allow a `size` below twice `maxMemoryBytes` (four times with `partition: refuse`), for
  # example after the claims were expanded.
  allowSmall: false
  # -- Storage class of the volumes. Empty: the cluster default.
  storageClass: ""
  # -- Volume access mode.
  accessMode: ReadWriteOnce
  # -- When changes are synced to disk: `always`, `everysec` or `no`, like `appendfsync` in Redis. Empty: `always` with the `store` profile, otherwise `everysec`.
  sync: ""
  # -- What happens to the volumes when the release is uninstalled: `Retain` or `Delete`.
  whenDeleted: Retain
  # -- The same, for pods removed by a scale-down. A returning pod reconciles its old data with the
  # others.
  whenScaled: Retain

# Scheduled backups. A CronJob writes all entries to a volume with `jackdaw backup`.
backup:
  # -- Create the CronJob.
  enabled: false
  # -- Cron schedule, in the Kubernetes cluster's time zone.
  schedule: "0 3 * * *"
  # -- Number of backups to keep.
  keep: 7
  # -- Backup volume size.
  size: 8Gi
  # -- Backup storage class. Empty: the cluster default.
  storageClass: ""
  # -- Existing claim for the backups. Empty: create one, which `helm uninstall` keeps.
  existingClaim: ""
  # -- User who may read all keys and run `export`. Empty: the default user.
  user: ""
  # -- Existing secret with this user's password in `password`. Required with `auth.usersSecret`.
  # Empty: the `auth` password.
  passwordSecret: ""
  # -- Existing secret with a client certificate in `tls.crt` and `tls.key`. Required with
  # `tls.clients: require`.
  certificateSecret: ""
  # -- Container requests and limits.
  resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 1Gi } }

# The member keys, which all members share. They sign gossip and protect the streams between members.
members:
  # -- Existing secret with the member keys: 16 to 64 bytes in base64, one key per line. Pods pick
  # up changes without a restart. Empty: a key is generated once, in the `NAME-members` secret. May
  # be a template.
  existingSecret: ""
  # -- Secret key that holds the member keys.
  secretKey: keys
  # -- Whether members without a key are rejected: `on` or `off`. With `off`, anyone who can reach
  # the member ports can read all entries without a login.
  verify: "on"
  # -- Existing secret with `tls.crt`, `tls.key` and `ca.crt`, for port 7947 if your company
  # requires certificates. They need the DNS name `members.NAMESPACE.NAME`. Pods pick up changes
  # without a restart.
  certificateSecret: ""

# Client authentication: one password, or users. Each of `password`, `existingSecret` and
# `usersSecret` enables it. Pods pick up changes without a restart.
auth:
  # -- Require a password. Without another source, it is generated once, in the `NAME-auth` secret.
  # `false`: anyone who reaches a client port can read, write and flush. Empty means `true`, except
  # that an upgrade fails if it would introduce the password.
  enabled: null
  # -- Without a login, serve only on a local cluster or with the `jackdaw-open` ConfigMap, as
  # `deploy.yaml` does.
  localOnly: false
  # -- The password, in quotes and without whitespace. It is stored in the `NAME-auth` secret. This
  # value and the two secrets require a login even if `auth.enabled` is false. Set only one of them.
  password: ""
  # -- Existing secret with the password. May be a template, such as `{{ .Release.Name }}-login`.
  existingSecret: ""
  # -- Secret key that holds the password.
  existingSecretPasswordKey: password
  # -- Existing secret with users and their permissions, in Redis ACL file syntax.
  usersSecret: ""
  # -- Secret key that holds the users.
  usersSecretKey: users.acl
  # -- User as whom `jackdaw` logs in inside a pod. Its line needs a `>password`, not only a hash.
  cliUser: ""

# TLS on the client ports. Port 9090 (metrics and health) has no TLS.
tls:
  # -- Existing `kubernetes.io/tls` secret with the server certificate. It must cover the Service
  # names and `*.NAME-headless.NAMESPACE.svc`. Pods use a renewed certificate without a restart.
  # Empty: no TLS, unless `tls.certManager` is enabled.
  existingSecret: ""
  certManager:
    # -- Create the certificate with cert-manager, for the Service and pod names.
    enabled: false
    # -- The issuer: `{name: internal-ca, kind: ClusterIssuer}`.
    issuerRef: {}
    # -- Additional names in the certificate, such as a load balancer's.
    dnsNames: []
  # -- `require`, or `allow` to accept connections with and without TLS on the same ports while you
  # introduce TLS. `options` can override individual ports, such as `httpTls: "off"` behind an
  # Ingress.
  mode: require
  # -- Client certificates: `none`, `optional` or `require`. Their CA is `ca.crt` in the secret.
  clients: none

image:
  # -- Image registry. `global.imageRegistry` takes precedence.
  registry: ""
  # -- Image repository.
  repository: jackdaw
  # -- Image tag.
  tag: dev
  # -- Image digest (`sha256:...`). Takes precedence over the tag.
  digest: ""
  # -- Image pull policy.
  pullPolicy: IfNotPresent

# -- Names of image pull secrets, in addition to `global.imagePullSecrets`.
imagePullSecrets: []

# How a pod stops. Its grace period is at least preStopSeconds + timeoutMs + 5 s, and before
# Kubernetes 1.34 minReadySeconds more.
stop:
  # -- Seconds between pod deletion and SIGTERM. The pod serves and transfers its slots meanwhile.
  # Kubernetes 1.29 and earlier ignore this value.
  preStopSeconds: 5
  # -- Milliseconds to keep accepting connections after SIGTERM.
  drainMs: 5000
  # -- Shutdown timeout in milliseconds, after SIGTERM and any wait for absent pods. Slot transfers
  # end 5 s earlier. Must exceed drainMs by at least 6000.
  timeoutMs: 35000
  # -- Seconds until Kubernetes kills the pod. Empty: the shutdown time, plus 120 s to wait for
  # absent pods. Values below the shutdown time are rejected.
  terminationGracePeriodSeconds: null

# -- Seconds a pod must be ready before the next one is replaced. The ingress needs this time to
# notice the new pod. Kubernetes before 1.34 ignores it, so the next pod serves that much longer.
minReadySeconds: 5

# -- Pods with a lower ordinal are not updated. With 3 pods, 2 updates only the last one. Must be
# below the number of pods (with an autoscaler: below minReplicas).
updatePartition: 0

# Container requests and limits. Do not set a CPU limit: it pauses the process, and other members
# may suspect it. If the namespace requires one, set `limits.cpu: 2`.
resources:
  requests:
    # -- CPU request.
    cpu: 250m
    # -- Memory request. Empty: the same as the limit, so that the node cannot run out of memory.
    memory: null
  limits:
    # -- Memory limit. The default `maxMemoryBytes` is derived from it.
    memory: 768Mi

# The client Service.
service:
  # -- Service type for HTTP, Redis and text.
  type: ClusterIP
  # -- HTTP port.
  port: 8080
  # -- Port for Redis clients.
  respPort: 6379
  # -- Port for Redis Cluster clients, which are redirected to the pod that owns a key.
  clusterPort: 6380
  # -- Text protocol port.
  textPort: 31337
  # -- HTTP node port, for NodePort and LoadBalancer Services. Empty: any free port.
  nodePort: null
  # -- Redis node port. Empty: any free port.
  respNodePort: null
  # -- `SingleStack`, `PreferDualStack` or `RequireDualStack`, for all client Services. Empty: the
  # Kubernetes default.
  ipFamilyPolicy: ""
  # -- Additional Service labels.
  labels: {}
  # -- Annotations for the Service.
  annotations: {}
  # -- Let members remove a dead pod from this Service and the gRPC Service. After a node fails,
  # requests then fail for seconds instead of a minute. Needs three pods or more, and gives the pods
  # permission to patch each other: read docs/operating/security.md first.
  removeDeadPods: false
  # -- `PreferClose` or `PreferSameZone` keeps clients, including gRPC clients, in their zone while
  # a pod is ready there. They need Kubernetes 1.31 and 1.34. Empty: any pod.
  trafficDistribution: ""
  # -- `Cluster` or `Local`, for NodePort and LoadBalancer Services. Empty: the Kubernetes default.
  externalTrafficPolicy: ""
  # -- Load balancer class, for a LoadBalancer Service. Empty: the cluster default.
  loadBalancerClass: ""
  # -- Source ranges that the load balancer accepts, such as 10.0.0.0/8. Empty: all.
  loadBalancerSourceRanges: []

# A second Service that routes to the primary of `options.unshardedDatabases`, so that no request is
# forwarded. It has the same HTTP, Redis and text ports as `service`.
primaryService:
  # -- Create the `NAME-primary` Service. This also enables `service.removeDeadPods` and its
  # permission. Empty: only with the `store` profile.
  enabled: null

# gRPC has its own Service, because proxies choose HTTP/2 per Service.
grpcService:
  # -- Service type for gRPC.
  type: ClusterIP
  # -- Return the addresses of all pods, so that clients with the `round_robin` policy use all of
  # them. Otherwise each connection sticks to one pod.
  headless: false
  # -- gRPC port. A headless Service always uses 50051.
  port: 50051
  # -- Annotations for the Service. The default makes Traefik use HTTP/2 without TLS.
  annotations: { traefik.ingress.kubernetes.io/service.serversscheme: h2c }

ingress:
  # -- Create an Ingress.
  enabled: false
  # -- Ingress class. Empty: the cluster default. For Google, AWS and Azure load balancers, see
  # docs/guides/platforms.md.
  className: ""
  # -- Host name for HTTP. Empty: all host names. Only one release in a Kubernetes cluster may do
  # that, because two would receive each other's requests.
  host: ""
  # -- Host name for gRPC, which must differ from `ingress.host`. Empty: no gRPC through the
  # Ingress.
  grpcHost: ""
  # -- Ingress TLS settings: `[{hosts: [cache.example.com], secretName: cache-tls}]`.
  tls: []
  # -- Annotations for the Ingress.
  annotations: {}

# Gateway API routes, if that API is installed.
httpRoute:
  # -- Create an HTTPRoute for the HTTP port.
  enabled: false
  # -- Parent Gateways, at least one: `[{name: public, namespace: gateways}]`.
  parentRefs: []
  # -- Host names of the route. Empty: all.
  hostnames: []
  # -- Request timeout, long enough for searches and lease waits. `/watch` gets no limit. Empty: the
  # route has no limits, for Gateways that do not support them. The Gateway's default then applies,
  # often 15 s.
  timeout: 10m
  # -- Annotations for the route.
  annotations: {}

grpcRoute:
  # -- Create a GRPCRoute for the gRPC port.
  enabled: false
  # -- Parent Gateways, at least one.
  parentRefs: []
  # -- Host names of the route. Empty: all. Then no HTTPRoute on the same Gateway may accept all
  # host names.
  hostnames: []
  # -- Annotations for the route.
  annotations: {}

# Restricts access to the ports. Off by default, because some network plugins block a new pod for
# its first few seconds.
networkPolicy:
  # -- Create a NetworkPolicy. Only members can then reach the gossip and replication ports.
  enabled: false
  # -- Sources that may reach HTTP, Redis, text and gRPC, in the format of `from` in a
  # NetworkPolicy. Empty: all.
  clients: []
  # -- Sources that may reach port 9090 (metrics and health), in the same format. Empty: all. If
  # your network plugin also filters kubelet probes, include the node addresses.
  monitoring: []
  # -- Additional rules, in the format of `ingress` in a NetworkPolicy.
  extraIngress: []
  egress:
    # -- Also restrict egress to members, DNS and the API server.
    enabled: false
    # -- API server addresses, in the format of `to`: `[{ipBlock: {cidr: 10.0.0.1/32}}]`. Empty:
    # ports 443 and 6443 on any address.
    apiServer: []
    # -- Additional rules, in the format of `egress` in a NetworkPolicy.
    extra: []

serviceAccount:
  # -- Existing service account. Empty: create one. Either way, `rbac.create` grants it the required
  # permissions.
  name: ""
  # -- Annotations for the service account, if the chart creates it.
  annotations: {}

rbac:
  # -- Create the Roles. If false, you must grant the permissions in templates/role.yaml and create
  # the secrets yourself. With `helm install` and `discovery: dns`, members need no permission.
  create: true

podDisruptionBudget:
  # -- Create a PodDisruptionBudget.
  enabled: true
  # -- Number or percentage of pods that may be evicted at the same time, for example when nodes are
  # drained.
  maxUnavailable: 1

# Scales the number of pods with load. It adds and removes one pod at a time, because entries move
# with each step.
autoscaling:
  # -- Create a HorizontalPodAutoscaler, which then replaces `replicaCount`. **Warning:** with
  # `helm template`, `kubectl apply` or Argo CD, first follow "Turn autoscaling on or off" in
  # docs/guides/scale.md, or all pods but one stop.
  enabled: false
  # -- Minimum number of pods.
  minReplicas: 3
  # -- Maximum number of pods.
  maxReplicas: 9
  # -- Target average CPU usage per pod, in cores. A pod uses one core for requests.
  targetCPU: 700m
  # -- Seconds of high load before a pod is added, and between two additions. Keep it above the time
  # a new pod needs to copy its data.
  scaleUpSeconds: 180
  # -- Seconds of low load before a pod is removed, and between two removals.
  scaleDownSeconds: 300
  # -- Additional metrics, in the format of `metrics` in an autoscaling/v2 HorizontalPodAutoscaler.
  metrics: []

topologySpread:
  # -- What the scheduler does if every node has a pod already: `ScheduleAnyway` or `DoNotSchedule`.
  # Use `DoNotSchedule` in production, with a node for each pod.
  whenUnsatisfiable: ScheduleAnyway
  # -- Spread pods across zones as well as nodes. Every node must have a zone label: the scheduler
  # ignores nodes without one.
  zones: false

# -- Constraints that replace `topologySpread`. One without a `labelSelector` selects this release's
# pods.
topologySpreadConstraints: []

# -- Startup probe timing. `failureThreshold` is 60 by default, and 900 with volumes.
startupProbe: { periodSeconds: 1, timeoutSeconds: 1 }

# -- Liveness probe timing. It waits for 90 s, because all pods on a busy node can be slow at the
# same time. Other members take over a blocked member's slots long before that.
livenessProbe: { periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 9 }

# -- Readiness probe timing.
readinessProbe: { periodSeconds: 2, timeoutSeconds: 1, failureThreshold: 2 }

tracing:
  # -- URL of an OpenTelemetry collector, such as `http://collector.monitoring:4318`. Empty: no
  # traces. Other `OTEL_*` variables go into `extraEnv`. With `networkPolicy.egress.enabled`, add
  # the collector to `networkPolicy.egress.extra`.
  endpoint: ""
  # -- Collector protocol: http/protobuf, http/json or grpc (usually port 4317).
  protocol: http/protobuf

metrics:
  # -- Add the `prometheus.io/*` annotations to the pods, unless a ServiceMonitor or PodMonitor is
  # enabled.
  annotations: true
  # Enable at most one of ServiceMonitor and PodMonitor. With both, every pod is scraped twice.
  serviceMonitor:
    # -- Create a ServiceMonitor (Prometheus Operator).
    enabled: false
    # -- Scrape interval.
    interval: 30s
    # -- Labels that Prometheus uses to select the ServiceMonitor.
    labels: {}
    # -- Target relabeling rules.
    relabelings: []
  podMonitor:
    # -- Create a PodMonitor (Prometheus Operator).
    enabled: false
    # -- Scrape interval.
    interval: 30s
    # -- Labels that Prometheus uses to select the PodMonitor.
    labels: {}
    # -- Target relabeling rules.
    relabelings: []
  prometheusRule:
    # -- Create the alerts in alerts.yaml (Prometheus Operator).
    enabled: false
    # -- Labels that Prometheus uses to select the alerts.
    labels: {}
    # -- Alerts to disable, such as `[JackdawHitRatioLow]`. Unknown names are rejected.
    disabled: []
    # -- URL of the docs/operating/runbooks directory, for the links in the alerts. The default is
    # only a path: set the URL where you publish it.
    runbookBaseUrl: docs/operating/runbooks
    # -- URL of the dashboard, such as `https://grafana.example.com/d/jackdaw`, for the links in the
    # alerts. Empty: no link.
    dashboardUrl: ""
  dashboard:
    # -- Create a ConfigMap with the Grafana dashboard.
    enabled: false
    # -- Labels that Grafana's sidecar uses to select the ConfigMap.
    labels: { grafana_dashboard: "1" }
    # -- Annotations for the ConfigMap, such as `grafana_folder: Caches`.
    annotations: {}

# -- Pod annotations, including for backup pods.
podAnnotations: {}

# -- Additional pod labels, including for backup pods.
podLabels: {}

# -- Pod security context. The defaults comply with the restricted Pod Security Standard. On
# OpenShift, the chart omits the 65532 IDs.
podSecurityContext: { runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }

# -- Container security context.
securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }

# -- Node labels for pod assignment.
nodeSelector: {}

# -- Pod tolerations.
tolerations: []

# -- Affinity rules. Pods are spread across nodes where possible, even without them.
affinity: {}

# -- Pod priority class.
priorityClassName: ""

# -- Pod runtime class.
runtimeClassName: ""

# -- Pod DNS settings.
dnsConfig: {}

# -- Additional server arguments, such as `[--debug-commands=on]`. Options that the chart sets
# itself, and ports, are rejected.
extraArgs: []

# -- Additional environment variables. Quote their values. Names that the chart sets itself are
# rejected.
extraEnv: []

# -- Additional volumes.
extraVolumes: []

# -- Additional volume mounts for the server container.
extraVolumeMounts: []

# -- Sidecar containers.
extraContainers: []

# -- Init containers.
extraInitContainers: []

# -- Additional objects to deploy. Each can be a template string.
extraObjects: []
