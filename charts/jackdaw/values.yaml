# yaml-language-server: $schema=values.schema.json
#
# A comment that begins with `# --` describes the key below it. `npm run tables` copies these
# comments to the table in README.md.

# -- Defaults for a kind of use. Each other value takes precedence. `cache`: sharded, two copies.
# `read-heavy`: a copy on every pod, which answers reads itself. `store`: for sessions, queues and
# locks; not sharded, three copies, volumes, no eviction. A change to or from `store` needs a new
# installation.
profile: cache

# -- For `condition: jackdaw.enabled` in the `Chart.yaml` of a parent chart.
enabled: true

# -- Name of the application in labels and in the names of objects. Empty: `jackdaw`, or the alias in
# a parent chart. It selects the pods, so it must differ between aliases and cannot be changed later.
nameOverride: ""

# -- Name of all objects of this release. Empty: the name of the release, followed by that of the
# application if it does not contain it.
fullnameOverride: ""

# -- ID that members and their volumes must share. Empty: `NAMESPACE.NAME`. Set the original ID to
# use volumes that were restored into another namespace. Never change it in a running release.
clusterId: ""

# -- Labels of all objects and pods, except the claims of `persistence`.
commonLabels: {}

# -- Annotations of all objects, except pods and the claims of `persistence`.
commonAnnotations: {}

# -- Annotations of the StatefulSet.
workloadAnnotations: {}

# -- Number of pods. With a single pod, each update interrupts the service.
replicaCount: 3

# -- Lets the profile `store` have more than three pods, or autoscaling. Further pods add no capacity,
# and while some are pending, one failure can stop all writes.
allowStoreScaling: false

# -- Number of pods that store each entry: its primary and its replicas, 1 to 6. With 1, the entries of a
# crashed pod are lost. `all` keeps a copy on every pod: with `options.maxStaleMs`, each pod then
# answers all reads itself. Empty: as the profile says.
copies: null

# -- Label of the pods that contains their zone, such as `topology.kubernetes.io/zone`. The copies
# of an entry are then in different zones. Kubernetes 1.35 and later copy this label from the node
# to the pod. A pod without the label counts as its own zone. Empty: zones are ignored.
zoneLabel: ""

# -- Memory for entries in each pod, such as `256MiB` or a number of bytes. Keep it at least 200 MiB
# below the memory limit. Empty: 85 % of the memory limit less 280 MiB.
# Only then does it follow a pod that is resized in place.
maxMemoryBytes: ""

# -- Lowest level that is logged: debug, info, warn, error or silent.
logLevel: info

# -- Other options of the server, such as `evictionPolicy: allkeys-lru`. Allowed: evictionPolicy,
# maxKeyBytes, maxValueBytes, maxBodyBytes, maxInputBytes, maxClients, outputBufferLimitBytes,
# idleTimeoutMs, forwardTimeoutMs, maxStaleMs, ack, unshardedDatabases, notifyKeyspaceEvents,
# partition, startWaitMs, maxAbsenceMs, slowRequestMs, protectedMode, httpTls, respTls, clusterTls,
# textTls, grpcTls, movingAddress. With `evictionPolicy: noeviction`, `partition` is `refuse` by default.
# Protected mode is off, because all clients of a pod come from other machines: without passwords,
# everybody who reaches the Service can read and write.
options: { protectedMode: "off" }

# The protocols for clients. One that is off has no port in the pods and Services.
protocols:
  # -- HTTP, which includes the console.
  http: true
  # -- Redis, which the command line and backups need.
  resp: true
  # -- Redis Cluster.
  cluster: true
  # -- The text protocol.
  text: true
  # -- gRPC.
  grpc: true

# -- Further host names under which browsers are served without a login, such as `*.example.com`.
# IP addresses, `localhost`, `NAME`, `NAME.NAMESPACE.svc`, `ingress.host` and `httpRoute.hostnames`
# are always allowed.
allowedHosts: []

# -- How pods find each other. `kubernetes` asks the Kubernetes API, which also reports deleted pods
# and the expected number of pods. `dns` uses the headless Service and needs no Role and no token,
# but members learn of changes only through gossip.
discovery: kubernetes

# Data on disk. A StatefulSet cannot get volumes later: docs/guides/data-on-disk.md has the steps
# for an installed release.
persistence:
  # -- Gives each pod a volume, so that its entries survive a restart, also if all pods stop at the
  # same time. Without it, they are in memory only. A pod uses an existing claim named `data-POD`.
  # Empty: only with the profile `store`.
  enabled: null
  # -- Annotations of the claims. They cannot be changed later.
  annotations: {}
  # -- Size of each volume. Allow three times `maxMemoryBytes` (four with `partition: refuse`).
  size: 8Gi
  # -- Accepts a `size` below twice `maxMemoryBytes` (four times with `partition: refuse`), for
  # example after the claims were expanded.
  allowSmall: false
  # -- Storage class of the volumes. Empty: the default of the cluster.
  storageClass: ""
  # -- Access mode of the volumes.
  accessMode: ReadWriteOnce
  # -- When changes are synced to disk: `always`, `everysec` or `no`, as `appendfsync` of Redis.
  sync: everysec
  # -- What happens to the volumes when the release is uninstalled: `Retain` or `Delete`.
  whenDeleted: Retain
  # -- The same for pods that are removed by scaling down. A pod that returns compares its old data
  # with the other pods.
  whenScaled: Retain

# Backups of all entries, which a CronJob writes to a volume with `jackdaw backup`.
backup:
  # -- Creates the CronJob.
  enabled: false
  # -- When backups are written, in the format of cron and the time zone of the Kubernetes cluster.
  schedule: "0 3 * * *"
  # -- Number of backups that are kept.
  keep: 7
  # -- Size of the volume.
  size: 8Gi
  # -- Storage class of the volume. Empty: the default of the cluster.
  storageClass: ""
  # -- Existing claim for the backups. Empty: create one, which `helm uninstall` keeps.
  existingClaim: ""
  # -- User who may read all keys and run `export`. Empty: the default user.
  user: ""
  # -- Existing secret with the password of this user in `password`. Required with
  # `auth.usersSecret`. Empty: the password of `auth`.
  passwordSecret: ""
  # -- Existing secret with a client certificate in `tls.crt` and `tls.key`. Required with
  # `tls.clients: require`.
  certificateSecret: ""
  # -- Requests and limits of the container.
  resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 1Gi } }

# The member keys, which all members share. They sign gossip and protect the streams between members.
members:
  # -- Existing secret with the member keys: 16 to 64 bytes in base64, one key on each line. Pods read
  # changes without a restart. Empty: `helm install` creates the secret `NAME-members` and keeps it.
  # `helm template` and Argo CD cannot: with a login they require this value. May be a template.
  existingSecret: ""
  # -- Key of that secret that contains the member keys.
  secretKey: keys
  # -- Whether members without a key are rejected: `on` or `off`. With `off`, everybody who
  # reaches the ports for members can read all entries without a login.
  verify: "on"
  # -- Existing secret with `tls.crt`, `tls.key` and `ca.crt`, for port 7947 if your company requires
  # certificates. They need the DNS name `members.NAMESPACE.NAME`. Pods read changes without a restart.
  certificateSecret: ""

# The login of clients: one password, or users. Each of `password`, `existingSecret` and `usersSecret`
# turns it on. Pods read changes without a restart.
auth:
  # -- Require a password. Without another source, `helm install` generates it in the secret
  # `NAME-auth`, and upgrades keep it. `helm template` and Argo CD cannot, so they require
  # `auth.existingSecret`.
  enabled: false
  # -- The password, in quotes and without white space. It is stored in the secret `NAME-auth`. This
  # value and the two secrets require a login even if `auth.enabled` is false. Set only one of them.
  password: ""
  # -- Existing secret with the password. May be a template, such as `{{ .Release.Name }}-login`.
  existingSecret: ""
  # -- Key of that secret that contains the password.
  existingSecretPasswordKey: password
  # -- Existing secret with users and their permissions, in the syntax of a Redis ACL file.
  usersSecret: ""
  # -- Key of that secret that contains the users.
  usersSecretKey: users.acl

# TLS on the ports for clients. Port 9090 (metrics and health) has no TLS.
tls:
  # -- Existing secret of the type `kubernetes.io/tls` with the certificate for clients. It needs the
  # names of the Services and `*.NAME-headless.NAMESPACE.svc`. Pods use a renewed certificate without
  # a restart. Empty: no TLS, unless `tls.certManager` is enabled.
  existingSecret: ""
  certManager:
    # -- Create the certificate with cert-manager, with the names of the Services and pods.
    enabled: false
    # -- The issuer: `{name: internal-ca, kind: ClusterIssuer}`.
    issuerRef: {}
    # -- Additional names in the certificate, such as that of a load balancer.
    dnsNames: []
  # -- `require`, or `allow` to accept connections with and without TLS on the same ports while you
  # introduce TLS. `options` can set single ports, such as `httpTls: "off"` behind an Ingress.
  mode: require
  # -- Certificates of clients: `none`, `optional` or `require`. Their CA is `ca.crt` of the secret.
  clients: none

image:
  # -- Registry of the image. `global.imageRegistry` takes precedence.
  registry: ""
  # -- Repository of the image.
  repository: jackdaw
  # -- Tag of the image.
  tag: dev
  # -- Digest of the image (`sha256:...`). Takes precedence over the tag.
  digest: ""
  # -- When Kubernetes pulls the image.
  pullPolicy: IfNotPresent

# -- Names of the secrets for pulling the image, in addition to `global.imagePullSecrets`.
imagePullSecrets: []

# How a pod stops. Its grace period is at least preStopSeconds, timeoutMs and 5 s together.
stop:
  # -- Seconds between the deletion of a pod and SIGTERM. The pod serves and transfers its slots
  # meanwhile. Kubernetes 1.29 and earlier ignore this value.
  preStopSeconds: 5
  # -- Milliseconds for which the pod accepts new connections after SIGTERM.
  drainMs: 5000
  # -- Milliseconds that a stop may take after SIGTERM and any wait for absent pods. Slots can be
  # transferred until 5 s before the end. At least 6000 above drainMs.
  timeoutMs: 35000
  # -- Seconds until Kubernetes kills the pod. Empty: the time that the stop needs, and 120 s in
  # which the pod can wait for absent pods. Less than the stop needs is rejected.
  terminationGracePeriodSeconds: null

# -- Seconds for which a pod must be ready before the next one is replaced. The ingress needs this
# time to notice the new pod.
minReadySeconds: 5

# -- Pods with a lower number are not updated. With 3 pods, 2 updates only the last one. Must be
# below the number of pods (with an autoscaler: below minReplicas).
updatePartition: 0

# Requests and limits of the container. Do not set a CPU limit: it pauses the process, and other
# members may suspect it. If the namespace requires one, set `limits.cpu: 2`.
resources:
  requests:
    # -- CPU that a node must have free for the pod.
    cpu: 250m
    # -- Memory that a node must have free for the pod. Empty: the same as the limit, so that the
    # node cannot run out of memory.
    memory: null
  limits:
    # -- Memory at which the kernel kills the process. The memory for entries is derived from it.
    memory: 768Mi

# The Service for clients.
service:
  # -- Type of the Service for HTTP, Redis and text.
  type: ClusterIP
  # -- Port for HTTP.
  port: 8080
  # -- Port for Redis clients.
  respPort: 6379
  # -- Port for Redis Cluster clients, which are redirected to the pod that owns a key.
  clusterPort: 6380
  # -- Port for the text protocol.
  textPort: 31337
  # -- Port of the nodes for HTTP, for the types NodePort and LoadBalancer. Empty: any free port.
  nodePort: null
  # -- The same for Redis clients.
  respNodePort: null
  # -- `SingleStack`, `PreferDualStack` or `RequireDualStack`, for all Services for clients. Empty:
  # the default of Kubernetes.
  ipFamilyPolicy: ""
  # -- Additional labels of the Service.
  labels: {}
  # -- Annotations of the Service.
  annotations: {}
  # -- Members take a dead pod out of this Service and the one for gRPC. After the loss of a node,
  # requests then fail for seconds instead of a minute. Needs three pods or more, and gives the pods
  # the permission to patch each other: read docs/operating/security.md first.
  removeDeadPods: false
  # -- `PreferClose` or `PreferSameZone` keeps clients in their zone, also for gRPC, as long as a
  # pod is ready there. They need Kubernetes 1.31 and 1.34. Empty: any pod.
  trafficDistribution: ""
  # -- `Cluster` or `Local`, for the types NodePort and LoadBalancer. Empty: the default of
  # Kubernetes.
  externalTrafficPolicy: ""
  # -- Class of the load balancer, for the type LoadBalancer. Empty: the default of the Kubernetes
  # cluster.
  loadBalancerClass: ""
  # -- Addresses that the load balancer accepts, such as 10.0.0.0/8. Empty: all.
  loadBalancerSourceRanges: []

# A second Service that leads to the primary of `options.unshardedDatabases`, so that no request is
# forwarded. It has the ports of `service` for HTTP, Redis and text.
primaryService:
  # -- Create the Service `NAME-primary`. This also switches `service.removeDeadPods` on, with its
  # permission. Empty: only with the profile `store`.
  enabled: null

# gRPC has its own Service, because proxies choose HTTP/2 for each Service.
grpcService:
  # -- Type of the Service for gRPC.
  type: ClusterIP
  # -- Return the addresses of all pods, so that clients with the `round_robin` policy use all of
  # them. Otherwise one connection stays with one pod.
  headless: false
  # -- Port for gRPC. A headless Service always uses 50051.
  port: 50051
  # -- Annotations of the Service. The default makes Traefik use HTTP/2 without TLS.
  annotations: { traefik.ingress.kubernetes.io/service.serversscheme: h2c }

ingress:
  # -- Create an Ingress. Without `auth`, everybody who reaches it can read, write and flush.
  enabled: false
  # -- Class of the Ingress. Empty: the default of the Kubernetes cluster. For the load balancers of
  # Google, AWS and Azure, see docs/guides/platforms.md.
  className: ""
  # -- Host name for HTTP. Empty: all host names. Only one release in a Kubernetes cluster may do
  # that, because two would receive each other's requests.
  host: ""
  # -- Host name for gRPC, which must differ from `ingress.host`. Empty: no gRPC through the
  # Ingress.
  grpcHost: ""
  # -- TLS settings of the Ingress: `[{hosts: [cache.example.com], secretName: cache-tls}]`.
  tls: []
  # -- Annotations of the Ingress.
  annotations: {}

# Routes of the Gateway API, if the Kubernetes cluster has it.
httpRoute:
  # -- Create an HTTPRoute for the HTTP port.
  enabled: false
  # -- Gateways of the route, at least one: `[{name: public, namespace: gateways}]`.
  parentRefs: []
  # -- Host names of the route. Empty: all.
  hostnames: []
  # -- Time limit of a request, which covers long searches and the wait for a lease. `/watch` gets
  # no limit. Empty: the route has no limits, for Gateways that do not support them. The default of
  # the Gateway then applies, often 15 s.
  timeout: 10m
  # -- Annotations of the route.
  annotations: {}

grpcRoute:
  # -- Create a GRPCRoute for the gRPC port.
  enabled: false
  # -- Gateways of the route, at least one.
  parentRefs: []
  # -- Host names of the route. Empty: all. Then no HTTPRoute of the same Gateway may accept all
  # host names.
  hostnames: []
  # -- Annotations of the route.
  annotations: {}

# Who may reach which port. Off by default, because some network plugins block a new pod for its
# first seconds.
networkPolicy:
  # -- Create a NetworkPolicy. Only members can then reach the ports for gossip and replication.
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
    # -- Also limit outgoing connections: to members, DNS and the API server.
    enabled: false
    # -- Addresses of the API server, in the format of `to`: `[{ipBlock: {cidr: 10.0.0.1/32}}]`.
    # Empty: ports 443 and 6443 of all addresses.
    apiServer: []
    # -- Additional rules, in the format of `egress` in a NetworkPolicy.
    extra: []

serviceAccount:
  # -- Existing service account. Empty: create one. With `rbac.create`, both get the required
  # permissions.
  name: ""
  # -- Annotations of the service account, if it is created.
  annotations: {}

rbac:
  # -- Create the Role of templates/role.yaml and bind it to the service account. If false, you must
  # grant these permissions yourself. `discovery: dns` needs none.
  create: true

podDisruptionBudget:
  # -- Create a PodDisruptionBudget.
  enabled: true
  # -- Number or percentage of pods that may be evicted at the same time, for example when nodes are
  # drained.
  maxUnavailable: 1

# Changes the number of pods with the load. It adds and removes one pod at a time, because entries
# move with each step.
autoscaling:
  # -- Create a HorizontalPodAutoscaler, which then replaces `replicaCount`. **Warning:** with
  # `helm template`, `kubectl apply` or Argo CD, first follow "Turn autoscaling on or off" in
  # docs/guides/scale.md, or all pods but one stop.
  enabled: false
  # -- Minimum number of pods.
  minReplicas: 3
  # -- Maximum number of pods.
  maxReplicas: 9
  # -- Target for the average CPU use of a pod, in cores. A pod uses one core for requests.
  targetCPU: 700m
  # -- Deprecated: the target in percent of `resources.requests.cpu`. If it is set, it replaces
  # `autoscaling.targetCPU`.
  targetCPUUtilizationPercentage: null
  # -- Seconds of high load before a pod is added, and between two additions. Keep it above the time
  # that a new pod needs to copy its data.
  scaleUpSeconds: 180
  # -- Seconds of low load before a pod is removed, and between two removals.
  scaleDownSeconds: 300
  # -- Additional metrics, in the format of `metrics` in an autoscaling/v2 HorizontalPodAutoscaler.
  metrics: []

topologySpread:
  # -- What the scheduler does if it cannot spread the pods evenly: `ScheduleAnyway` or
  # `DoNotSchedule`. Use `DoNotSchedule` in production, with a node for each pod.
  whenUnsatisfiable: ScheduleAnyway
  # -- Spread the pods over zones as well as over nodes. Every node must have a zone label: the
  # scheduler ignores nodes without one.
  zones: false

# -- Constraints that replace those of `topologySpread`. One without a `labelSelector` selects the
# pods of this release.
topologySpreadConstraints: []

# -- Timing of the startup probe. `failureThreshold` is 60 by default, and 900 with volumes.
startupProbe: { periodSeconds: 1, timeoutSeconds: 1 }

# -- Timing of the liveness probe. It waits for 90 s, because all pods of a busy node can be slow at
# the same time. Other members take over the slots of a blocked member long before that.
livenessProbe: { periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 9 }

# -- Timing of the readiness probe.
readinessProbe: { periodSeconds: 2, timeoutSeconds: 1, failureThreshold: 2 }

tracing:
  # -- URL of an OpenTelemetry collector, such as `http://collector.monitoring:4318`. Empty: no
  # traces. Other `OTEL_*` variables go into `extraEnv`. With `networkPolicy.egress.enabled`, add
  # the collector to `networkPolicy.egress.extra`.
  endpoint: ""
  # -- Protocol of the collector: http/protobuf, http/json or grpc (usually port 4317).
  protocol: http/protobuf

metrics:
  # -- Add the annotations `prometheus.io/*` to the pods, unless a ServiceMonitor or PodMonitor is
  # enabled.
  annotations: true
  # Enable at most one of ServiceMonitor and PodMonitor. With both, everything counts twice.
  serviceMonitor:
    # -- Create a ServiceMonitor (Prometheus Operator).
    enabled: false
    # -- Time between two scrapes.
    interval: 30s
    # -- Labels by which Prometheus selects the ServiceMonitor.
    labels: {}
    # -- Rules that change the labels of the targets.
    relabelings: []
  podMonitor:
    # -- Create a PodMonitor (Prometheus Operator).
    enabled: false
    # -- Time between two scrapes.
    interval: 30s
    # -- Labels by which Prometheus selects the PodMonitor.
    labels: {}
    # -- Rules that change the labels of the targets.
    relabelings: []
  prometheusRule:
    # -- Create the alerts of alerts.yaml (Prometheus Operator).
    enabled: false
    # -- Labels by which Prometheus selects the alerts.
    labels: {}
    # -- Alerts to leave out, such as `[JackdawHitRatioLow]`. Unknown names are rejected.
    disabled: []
    # -- URL of the folder docs/operating/runbooks, for the links in the alerts. The default is
    # only a path: set the URL under which you publish the folder.
    runbookBaseUrl: docs/operating/runbooks
    # -- URL of the dashboard, such as `https://grafana.example.com/d/jackdaw`, for the links in the
    # alerts. Empty: no link.
    dashboardUrl: ""
  dashboard:
    # -- Create a ConfigMap with the Grafana dashboard.
    enabled: false
    # -- Labels by which Grafana's sidecar selects the ConfigMap.
    labels: { grafana_dashboard: "1" }
    # -- Annotations of the ConfigMap, such as `grafana_folder: Caches`.
    annotations: {}

# -- Annotations of the pods, also those of backups.
podAnnotations: {}

# -- Additional labels of the pods, also those of backups.
podLabels: {}

# -- Security context of the pods. The defaults comply with the restricted Pod Security Standard. On
# OpenShift, the chart leaves out the ID 65532.
podSecurityContext: { runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }

# -- Security context of the container.
securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }

# -- Labels of the nodes on which the pods may run.
nodeSelector: {}

# -- Taints that the pods tolerate.
tolerations: []

# -- Affinity of the pods. They are spread over nodes in any case, if possible.
affinity: {}

# -- Priority class of the pods.
priorityClassName: ""

# -- Runtime class of the pods.
runtimeClassName: ""

# -- DNS settings of the pods.
dnsConfig: {}

# -- Additional arguments of the server, such as `[--debug-commands=on]`. Options that the chart sets
# itself, and ports, are rejected.
extraArgs: []

# -- Additional environment variables. Put their values in quotes. Names that the chart sets itself
# are rejected.
extraEnv: []

# -- Additional volumes of the pods.
extraVolumes: []

# -- Mounts of these volumes in the server's container.
extraVolumeMounts: []

# -- Additional containers of the pods.
extraContainers: []

# -- Containers that run before the server starts.
extraInitContainers: []

# -- Additional objects of the release. Each can be a string with templates.
extraObjects: []
