# A worker: containerd, the kubelet and kube-proxy in a network namespace of their own.

configure_node() {
  local n=$1 dir=$STATE/node$1
  mkdir -p "$dir/net.d" "$dir/pod-logs" "$RUN/node$n"
  # Pods cannot resolve names outside the cluster.
  echo "nameserver 127.0.0.1" >"$dir/resolv.conf"
  cat >"$dir/net.d/10-bridge.conflist" <<EOF
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [
  { "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
    "ipam": { "type": "host-local", "ranges": [[{ "subnet": "$(node_pods "$n")" }]],
      "routes": [{ "dst": "0.0.0.0/0" }], "dataDir": "$dir/ipam" } },
  { "type": "portmap", "capabilities": { "portMappings": true } } ] }
EOF
  cat >"$dir/containerd.toml" <<EOF
version = 2
root = "$dir/containerd"
state = "$RUN/node$n/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.internal.v1.tracing"]
[grpc]
  address = "$RUN/node$n/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  restrict_oom_score_adj = true
  netns_mounts_under_state_dir = true
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      SystemdCgroup = false
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "$dir/net.d"
EOF
  cat >"$dir/kubelet.yaml" <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $(node_ip "$n")
authentication: {anonymous: {enabled: false}, webhook: {enabled: true}, x509: {clientCAFile: $PKI/ca.crt}}
authorization: {mode: Webhook}
tlsCertFile: $PKI/node$n.crt
tlsPrivateKeyFile: $PKI/node$n.key
containerRuntimeEndpoint: unix://$RUN/node$n/containerd.sock
cgroupDriver: cgroupfs
cgroupRoot: /lk-node$n
failCgroupV1: false
failSwapOn: false
clusterDomain: cluster.local
clusterDNS: [$SERVICE_DNS_IP]
resolvConf: $dir/resolv.conf
podLogsDir: $dir/pod-logs
maxOpenFiles: 20000
oomScoreAdj: 0
healthzBindAddress: 127.0.0.1
readOnlyPort: 0
systemReserved: {memory: 256Mi}
evictionHard: {memory.available: 100Mi, nodefs.available: 2%, imagefs.available: 2%}
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
nodeStatusUpdateFrequency: 5s
EOF
  make_cgroup "$n"
}

# Version 2 of cgroups has one hierarchy, and version 1 has one for each controller.
make_cgroup() {
  local n=$1 hierarchy file
  if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
    sed -E 's/[^ ]+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
    mkdir -p "/sys/fs/cgroup/lk-node$n"
    return
  fi
  for hierarchy in /sys/fs/cgroup/*/; do
    mkdir -p "$hierarchy/lk-node$n" 2>/dev/null || true
    for file in cpuset.cpus cpuset.mems; do
      [ ! -f "$hierarchy/$file" ] || cat "$hierarchy/$file" >"$hierarchy/lk-node$n/$file"
    done
  done
}

start_containerd() {
  start "node$1-containerd" nsenter --net="/run/netns/$(node_ns "$1")" containerd -c "$STATE/node$1/containerd.toml"
}

node_ctr() {
  local n=$1
  shift
  ctr -a "$RUN/node$n/containerd.sock" -n k8s.io "$@" 2> >(grep -v DEPRECATION >&2)
}

start_node() {
  local n=$1 dir=$STATE/node$1
  start "node$n-kubelet" nsenter --net="/run/netns/$(node_ns "$n")" kubelet \
    --config="$dir/kubelet.yaml" --kubeconfig="$PKI/node$n.conf" \
    --node-ip="$(node_ip "$n")" --hostname-override="node$n" --root-dir="$dir/kubelet" \
    --cert-dir="$dir/kubelet-certs" --node-labels="topology.kubernetes.io/zone=zone-$n"
  start "node$n-proxy" nsenter --net="/run/netns/$(node_ns "$n")" kube-proxy \
    --kubeconfig="$PKI/proxy.conf" --hostname-override="node$n" \
    --cluster-cidr="$POD_CIDR" --proxy-mode=iptables --conntrack-max-per-core=0 \
    --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0 --oom-score-adj=0 \
    --healthz-bind-address=127.0.0.1:10256 --metrics-bind-address=127.0.0.1:10249
}

# kill_containers NODE [FILTER]: sends SIGKILL to the containers that match a filter of `ctr`.
kill_containers() {
  local n=$1 id
  for id in $(node_ctr "$n" container ls -q ${2:+"$2"} 2>/dev/null); do
    node_ctr "$n" task kill -s KILL "$id" >/dev/null 2>&1 || true
  done
}

drop_node() {
  local n=$1 id
  stop "node$n-kubelet"
  stop "node$n-proxy"
  kill_containers "$n"
  sleep .5
  for id in $(node_ctr "$n" container ls -q 2>/dev/null); do
    node_ctr "$n" task rm -f "$id" >/dev/null 2>&1 || true
    node_ctr "$n" container rm "$id" >/dev/null 2>&1 || true
  done
  stop "node$n-containerd"
  awk -v a="$STATE/node$n/" -v b="$RUN/node$n/" 'index($2,a)==1||index($2,b)==1{print $2}' /proc/mounts | sort -r |
    while read -r mount; do umount "$mount" 2>/dev/null || umount -l "$mount"; done
  find /sys/fs/cgroup -depth -type d -path "*/lk-node$n*" -exec rmdir {} \; 2>/dev/null || true
}
