# This cache has no password: anyone who reaches its Ingress or Service can read, write and flush it.
# So it serves only on known local clusters. Elsewhere, its pods end in CrashLoopBackOff: see
# JACKDAW_OPEN_NODES below. Publish the cluster's port only on 127.0.0.1, as in 127.0.0.1:8080:80.
# Use it to try Jackdaw, and the chart otherwise.
#
# Generated from charts/jackdaw by `npm run render`. Change the chart, not this file.
# To choose a namespace: `kubectl apply -n NAMESPACE -f deploy.yaml`.
# Needs Kubernetes 1.30 or later, because of preStop.sleep. For 1.27 to 1.29, use the output of
# `helm template jackdaw charts/jackdaw -n NAMESPACE --set ingress.enabled=true,auth.enabled=false,auth.localOnly=true --skip-tests --kube-version 1.29.0`.
---
# Source: jackdaw/templates/pdb.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: jackdaw
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
spec:
  maxUnavailable: 1
  # Pods that are not ready can always be evicted, so that they do not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: jackdaw
      app.kubernetes.io/instance: "jackdaw"
---
# Source: jackdaw/templates/secret-generator.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: jackdaw-secrets
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw-secrets
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
automountServiceAccountToken: false
---
# Source: jackdaw/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: jackdaw
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
# The StatefulSet mounts the token itself. Other pods with this account do not get one by default.
automountServiceAccountToken: false
---
# Source: jackdaw/templates/role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: jackdaw
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
rules:
  # Discovery reads the pods of the StatefulSet and their expected number.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch]
---
# Source: jackdaw/templates/secret-generator.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: jackdaw-secrets
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw-secrets
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
rules:
  # A secret can be made to contain the token of any account. So this account can read none.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
---
# Source: jackdaw/templates/rolebinding.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: jackdaw
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: jackdaw
# Without a namespace, Kubernetes looks for the account in the namespace of the RoleBinding.
subjects:
  - kind: ServiceAccount
    name: jackdaw
---
# Source: jackdaw/templates/secret-generator.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: jackdaw-secrets
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw-secrets
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: jackdaw-secrets
subjects:
  - kind: ServiceAccount
    name: jackdaw-secrets
---
# Source: jackdaw/templates/service-grpc.yaml
# gRPC has its own Service, because some proxies use HTTP/2 without TLS either for all ports of a
# Service or for none.
apiVersion: v1
kind: Service
metadata:
  name: jackdaw-grpc
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
  annotations:
    traefik.ingress.kubernetes.io/service.serversscheme: h2c
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/instance: "jackdaw"
  ports:
    - name: grpc
      port: 50051
      targetPort: grpc
      appProtocol: kubernetes.io/h2c
---
# Source: jackdaw/templates/service-headless.yaml
# For traffic between members, and for Prometheus. It includes pods that are not ready, because
# members must find each other before they become ready.
apiVersion: v1
kind: Service
metadata:
  name: jackdaw-headless
  labels:
    app.kubernetes.io/component: members
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/instance: "jackdaw"
  ports:
    - name: gossip
      port: 7946
      targetPort: gossip
      appProtocol: tcp
    - name: gossip-udp
      port: 7946
      targetPort: gossip-udp
      protocol: UDP
    - name: peers
      port: 7947
      targetPort: peers
      appProtocol: tcp
    - name: admin
      port: 9090
      targetPort: admin
---
# Source: jackdaw/templates/service.yaml
# For clients. It contains only ready pods.
apiVersion: v1
kind: Service
metadata:
  name: jackdaw
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/instance: "jackdaw"
  ports:
    - name: http
      port: 8080
      targetPort: http
    - name: resp
      port: 6379
      targetPort: resp
      appProtocol: tcp
    - name: resp-cluster
      port: 6380
      targetPort: resp-cluster
      appProtocol: tcp
    - name: text
      port: 31337
      targetPort: text
      appProtocol: tcp
---
# Source: jackdaw/templates/secret-generator.yaml
# Creates the missing secrets, and then sleeps without a token. It is not a Job, because Kubernetes
# refuses to apply a Job again with another image.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: jackdaw-secrets
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw-secrets
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
spec:
  revisionHistoryLimit: 0
  selector:
    matchLabels:
      app.kubernetes.io/instance: jackdaw
      app.kubernetes.io/name: jackdaw-secrets
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: jackdaw
        app.kubernetes.io/name: jackdaw-secrets
        sidecar.istio.io/inject: "false"
      annotations:
        linkerd.io/inject: disabled
    spec:
      serviceAccountName: jackdaw-secrets
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: create
          image: "jackdaw:dev"
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 10m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          command: [node, --input-type=module, --eval]
          args:
            - |
              /**
               * Creates the secrets with the member key and the password, unless they exist. It cannot read or
               * change a secret: it only sends new ones, and the API server refuses a name that is taken.
               *
               * The script must not contain a dollar sign before a parenthesis, which Kubernetes would replace as
               * a variable.
               */
              import { randomBytes } from 'node:crypto'
              import { once } from 'node:events'
              import { readFileSync } from 'node:fs'
              import { request } from 'node:https'
              import { json } from 'node:stream/consumers'
              
              const { ACCOUNT, KEYS_SECRET, PASSWORD_SECRET, METADATA, MEMBER_SELECTOR } = process.env
              const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
              const [ca, token, namespace] = ['ca.crt', 'token', 'namespace'].map((file) => readFileSync(`${ACCOUNT}/${file}`, 'utf8'))
              
              try {
                if (KEYS_SECRET) await create(KEYS_SECRET, { keys: `${randomBytes(32).toString('base64')}\n` }, null)
                if (PASSWORD_SECRET) await create(PASSWORD_SECRET, { password: randomBytes(16).toString('hex') }, await podWith(PASSWORD_SECRET))
              } catch (error) {
                console.error(error.message)
                process.exit(1)
              }
              
              /** If `pod` uses an earlier password, a dry run only checks that the secret still exists. */
              async function create(name, stringData, pod) {
                const secret = { metadata: { ...JSON.parse(METADATA), name }, stringData }
                const { status, body } = await call(pod ? 'secrets?dryRun=All' : 'secrets', secret)
                if (body.reason === 'AlreadyExists') return console.log(`the secret ${name} exists`)
                if (status !== 201) throw new Error(`cannot create the secret ${name}: ${body.message}`)
                if (pod) throw new Error(`the secret ${name} is gone, and a new password would lock out the clients. Create the secret again, with the password in /etc/jackdaw/auth/password of ${pod}`)
                console.log(`created the secret ${name}`)
              }
              
              /** Returns a member that has started with the secret. Pods that wait for it are pending. */
              async function podWith(name) {
                const { status, body } = await call(`pods?${new URLSearchParams({ labelSelector: MEMBER_SELECTOR, fieldSelector: 'status.phase=Running' })}`)
                if (status !== 200) throw new Error(`cannot list the pods: ${body.message}`)
                return body.items.find(({ spec }) => spec.volumes?.some(({ secret }) => secret?.secretName === name))?.metadata.name
              }
              
              async function call(path, object) {
                const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
                const options = { host, port, ca, headers, method: object ? 'POST' : 'GET', signal: AbortSignal.timeout(30_000) }
                const sent = request({ ...options, path: `/api/v1/namespaces/${namespace}/${path}` }).end(JSON.stringify(object))
                const [response] = await once(sent, 'response').catch((error) => {
                  throw new Error(`cannot reach the Kubernetes API: ${error.message}`)
                })
                // The error of the parser would quote the response, which can contain the secret.
                return { status: response.statusCode, body: await json(response).catch(() => ({ message: `status ${response.statusCode}` })) }
              }
          env:
            - name: ACCOUNT
              value: /var/run/account
            - name: METADATA
              value: "{\"annotations\":{},\"labels\":{\"app.kubernetes.io/managed-by\":\"Helm\",\"app.kubernetes.io/name\":\"jackdaw\"}}"
            - name: KEYS_SECRET
              value: jackdaw-members
          volumeMounts:
            - name: account
              mountPath: /var/run/account
              readOnly: true
      containers:
        - name: idle
          image: "jackdaw:dev"
          imagePullPolicy: IfNotPresent
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 10m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          command: [sleep, infinity]
      volumes:
        - name: account
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 600 }
              - configMap: { name: kube-root-ca.crt }
              - downwardAPI:
                  items:
                    - { path: namespace, fieldRef: { fieldPath: metadata.namespace } }
---
# Source: jackdaw/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: jackdaw
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
  annotations:
    jackdaw/unsharded-databases: none
spec:
  replicas: 3
  # All pods start and stop at the same time when the release is installed or scaled. A rolling
  # update still replaces one pod at a time. This field cannot be changed later.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  serviceName: jackdaw-headless
  selector:
    matchLabels:
      app.kubernetes.io/name: jackdaw
      app.kubernetes.io/instance: "jackdaw"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: jackdaw
        app.kubernetes.io/instance: "jackdaw"
        jackdaw/in-service: "true"
      annotations:
        config.linkerd.io/opaque-ports: 6379,6380,31337
        config.linkerd.io/skip-inbound-ports: 7946,7947
        config.linkerd.io/skip-outbound-ports: 7946,7947
        prometheus.io/path: /metrics
        prometheus.io/port: "9090"
        prometheus.io/scrape: "true"
        traffic.sidecar.istio.io/excludeInboundPorts: 7946,7947
        traffic.sidecar.istio.io/excludeOutboundPorts: 7946,7947
    spec:
      serviceAccountName: jackdaw
      automountServiceAccountToken: true
      # Otherwise Kubernetes creates variables such as JACKDAW_PORT for Services, which look like
      # options.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 170
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: jackdaw
              app.kubernetes.io/instance: "jackdaw"
      containers:
        - name: jackdaw
          image: "jackdaw:dev"
          imagePullPolicy: IfNotPresent
          # `kubectl describe` then shows why the server has exited.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          env:
            - name: JACKDAW_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: JACKDAW_POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
            - name: JACKDAW_ADVERTISE_HOST
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: JACKDAW_KUBERNETES_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # Kustomize changes labels, but not variables. So the pod reads its own labels.
            - name: POD_LABEL_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['app.kubernetes.io/name']
            - name: POD_LABEL_INSTANCE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['app.kubernetes.io/instance']
            - name: JACKDAW_CLUSTER_ID
              value: $(JACKDAW_KUBERNETES_NAMESPACE).$(POD_LABEL_INSTANCE)
            - name: JACKDAW_DISCOVERY
              value: kubernetes
            - name: JACKDAW_KUBERNETES_SELECTOR
              value: app.kubernetes.io/name=$(POD_LABEL_NAME),app.kubernetes.io/instance=$(POD_LABEL_INSTANCE)
            - name: JACKDAW_PROFILE
              value: cache
            - name: JACKDAW_PROTOCOLS
              value: cluster,grpc,http,resp,text
            - name: JACKDAW_ALLOWED_HOSTS
              value: "jackdaw,jackdaw.$(JACKDAW_KUBERNETES_NAMESPACE).svc,jackdaw.$(JACKDAW_KUBERNETES_NAMESPACE).svc.cluster.local"
            - name: JACKDAW_DATA_DIR
              value: ""
            - name: JACKDAW_DRAIN_MS
              value: "5000"
            - name: JACKDAW_STOP_TIMEOUT_MS
              value: "35000"
            - name: JACKDAW_LOG_LEVEL
              value: info
            - name: JACKDAW_MEMBER_KEYS_FILE
              value: /etc/jackdaw/members/keys
            - name: JACKDAW_MEMBER_VERIFY
              value: "on"
            # Without a password, a pod serves only on the nodes of known local clusters. On other nodes, it
            # exits until you run `kubectl create configmap jackdaw-open --from-literal=open=true`.
            - name: JACKDAW_OPEN_NODES
              value: k3d-*,minikube,minikube-m*,kind-control-plane*,kind-worker*,kind-cluster-control-plane*,kind-cluster-worker*,docker-desktop,desktop-control-plane,desktop-worker*,orbstack,colima,lima-rancher-desktop
            - name: JACKDAW_KUBERNETES_NODE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: JACKDAW_OPEN_ANYWHERE
              valueFrom:
                configMapKeyRef:
                  name: jackdaw-open
                  key: open
                  optional: true
            - name: JACKDAW_PROTECTED_MODE
              value: "on"
          ports:
            - name: http
              containerPort: 8080
            - name: resp
              containerPort: 6379
            - name: resp-cluster
              containerPort: 6380
            - name: text
              containerPort: 31337
            - name: grpc
              containerPort: 50051
            - name: gossip
              containerPort: 7946
            - name: gossip-udp
              containerPort: 7946
              protocol: UDP
            - name: peers
              containerPort: 7947
            - name: admin
              containerPort: 9090
          startupProbe:
            httpGet:
              path: /startupz
              port: admin
            failureThreshold: 60
            periodSeconds: 1
            timeoutSeconds: 1
          livenessProbe:
            httpGet:
              path: /livez
              port: admin
            failureThreshold: 9
            periodSeconds: 10
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
            failureThreshold: 2
            periodSeconds: 2
            timeoutSeconds: 1
          lifecycle:
            preStop:
              sleep:
                seconds: 10
          resources:
            limits:
              memory: 768Mi
            requests:
              cpu: 250m
              memory: 768Mi
          volumeMounts:
            # Mounts the whole folder, because Kubernetes does not update files that are mounted
            # with subPath.
            - name: member-keys
              mountPath: /etc/jackdaw/members
              readOnly: true
      volumes:
        - name: member-keys
          secret:
            secretName: jackdaw-members
            defaultMode: 0440
            items:
              - key: keys
                path: keys
---
# Source: jackdaw/templates/ingress.yaml
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: jackdaw
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.9.0
    helm.sh/chart: jackdaw-0.9.0
spec:
  rules:
    - http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: jackdaw
                port:
                  name: http
