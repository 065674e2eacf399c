# Starts etcd, the API server, the controllers and the scheduler. CoreDNS, Traefik and the metrics
# API run as processes in the same network namespace, so they need no images.

start_etcd() {
  start etcd nsenter --net=/run/netns/"$CONTROL_NS" etcd --name local --data-dir "$STATE/etcd" --unsafe-no-fsync \
    --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 \
    --initial-cluster local=http://127.0.0.1:2380
}

start_api() {
  start api nsenter --net=/run/netns/"$CONTROL_NS" kube-apiserver --etcd-servers=http://127.0.0.1:2379 \
    --bind-address="$CONTROL_IP" --advertise-address="$CONTROL_IP" --service-cluster-ip-range="$SERVICE_CIDR" \
    --authorization-mode=Node,RBAC --client-ca-file="$PKI/ca.crt" --allow-privileged=true \
    --tls-cert-file="$PKI/apiserver.crt" --tls-private-key-file="$PKI/apiserver.key" \
    --kubelet-client-certificate="$PKI/apiserver-kubelet.crt" --kubelet-client-key="$PKI/apiserver-kubelet.key" \
    --kubelet-certificate-authority="$PKI/ca.crt" --kubelet-preferred-address-types=InternalIP \
    --service-account-key-file="$PKI/service-account.pub" \
    --service-account-signing-key-file="$PKI/service-account.key" \
    --service-account-issuer=https://kubernetes.default.svc.cluster.local \
    --requestheader-client-ca-file="$PKI/front-ca.crt" --requestheader-allowed-names=front-proxy-client \
    --requestheader-extra-headers-prefix=X-Remote-Extra- --requestheader-group-headers=X-Remote-Group \
    --requestheader-username-headers=X-Remote-User --enable-aggregator-routing=true \
    --proxy-client-cert-file="$PKI/front-proxy.crt" --proxy-client-key-file="$PKI/front-proxy.key"
}

start_controllers() {
  local common=(--bind-address=127.0.0.1 --leader-elect=false)
  start controller-manager nsenter --net=/run/netns/"$CONTROL_NS" kube-controller-manager "${common[@]}" \
    --kubeconfig="$PKI/controller-manager.conf" --authentication-kubeconfig="$PKI/controller-manager.conf" \
    --authorization-kubeconfig="$PKI/controller-manager.conf" --use-service-account-credentials \
    --service-account-private-key-file="$PKI/service-account.key" --root-ca-file="$PKI/ca.crt" \
    --cluster-signing-cert-file="$PKI/ca.crt" --cluster-signing-key-file="$PKI/ca.key"
  start scheduler nsenter --net=/run/netns/"$CONTROL_NS" kube-scheduler "${common[@]}" \
    --kubeconfig="$PKI/scheduler.conf" \
    --authentication-kubeconfig="$PKI/scheduler.conf" --authorization-kubeconfig="$PKI/scheduler.conf"
}

start_dns() {
  cat >"$STATE/Corefile" <<EOF
.:53 {
  bind $CONTROL_IP
  errors
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG_INSIDE
    ttl 5
  }
  cache 5
}
EOF
  start coredns nsenter --net=/run/netns/"$CONTROL_NS" coredns -conf "$STATE/Corefile"
}

start_ingress() {
  start traefik env KUBECONFIG="$KUBECONFIG_INSIDE" nsenter --net=/run/netns/"$CONTROL_NS" traefik \
    --entrypoints.web.address=:80 --entrypoints.traefik.address=127.0.0.1:8081 --ping=true \
    --metrics.prometheus=true --providers.kubernetesingress=true \
    --providers.kubernetesingress.ingressendpoint.ip="$CONTROL_IP" \
    --accesslog=true --accesslog.filters.minduration=1s \
    --global.checknewversion=false --global.sendanonymoususage=false --log.level=INFO
}

start_metrics() {
  stop metrics-api 2
  start metrics-api env KUBECONFIG="$KUBECONFIG_INSIDE" nsenter --net=/run/netns/"$CONTROL_NS" \
    python3 "$HERE/lib/metrics-api.py" "$CONTROL_IP" 4443 "$PKI/apiserver.crt" "$PKI/apiserver.key"
  kubectl apply -f "$HERE/manifests/metrics.yaml" >/dev/null
  wait_for 60 "the metrics API" kubectl get --raw /apis/metrics.k8s.io/v1beta1
}
