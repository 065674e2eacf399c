# This cache has no password: anyone who reaches its Ingress or Service can read, write and flush it.
# So it serves only on k3d, minikube and kind, unless you allow more: see JACKDAW_OPEN_NODES below.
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
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
spec:
  maxUnavailable: 1
  # Pods that are not ready can always be evicted, so that they do not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: jackdaw
      app.kubernetes.io/instance: "jackdaw"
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
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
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
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
rules:
  # The first pod creates the secrets, so that no later apply can change them. It must know what the
  # earlier pods of a rolling update require.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, create, patch]
    resourceNames: [jackdaw-members]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets, controllerrevisions]
    verbs: [list]
  # Discovery reads the pods of the StatefulSet and their expected number.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch]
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
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: jackdaw
# Without a namespace, Kubernetes looks for the account in the namespace of the RoleBinding.
subjects:
  - kind: ServiceAccount
    name: jackdaw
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
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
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
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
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
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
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
# Source: jackdaw/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: jackdaw
  labels:
    app.kubernetes.io/instance: jackdaw
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: jackdaw
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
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
            - name: JACKDAW_KUBERNETES_KEYS_SECRET
              value: jackdaw-members
            # Without a password, a pod serves only on the nodes of k3d, minikube and kind. On other nodes, it
            # exits until you run `kubectl create configmap jackdaw-open --from-literal=open=true`.
            - name: JACKDAW_OPEN_NODES
              value: k3d-*,minikube,minikube-m*,kind-control-plane*,kind-worker*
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
            # The first pod creates this secret, before it opens a port.
            optional: true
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
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: jackdaw-0.8.0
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
