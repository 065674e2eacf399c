# Each node and the client host is a network namespace. A bridge in the namespace of the control
# plane connects them.

# attach NAMESPACE IP: creates a namespace and connects it to the bridge.
attach() {
  local ns=$1 ip=$2 port="p${2##*.}"
  ip netns add "$ns"
  ip link add "$port" netns "$CONTROL_NS" type veth peer name eth0 netns "$ns"
  inside "$CONTROL_NS" ip link set "$port" master br0 up
  inside "$ns" ip link set lo up
  inside "$ns" ip addr add "$ip/24" dev eth0
  inside "$ns" ip link set eth0 up
  inside "$ns" sysctl -qw net.ipv4.ip_forward=1
}

make_network() {
  local n m
  modprobe br_netfilter 2>/dev/null || true
  ip netns add "$CONTROL_NS"
  inside "$CONTROL_NS" ip link set lo up
  inside "$CONTROL_NS" ip link add br0 type bridge
  inside "$CONTROL_NS" ip addr add "$CONTROL_IP"/24 dev br0
  inside "$CONTROL_NS" ip link set br0 up
  inside "$CONTROL_NS" sysctl -qw net.ipv4.ip_forward=1
  attach "$CLIENT_NS" "$CLIENT_IP"
  for n in $(seq "$NODES"); do
    attach "$(node_ns "$n")" "$(node_ip "$n")"
    inside "$CONTROL_NS" ip route add "$(node_pods "$n")" via "$(node_ip "$n")"
    inside "$CLIENT_NS" ip route add "$(node_pods "$n")" via "$(node_ip "$n")"
    # A Service address needs a route before the NAT rules apply. This route leads nowhere.
    inside "$(node_ns "$n")" ip link add nowhere type bridge
    inside "$(node_ns "$n")" ip link set nowhere up
    inside "$(node_ns "$n")" ip route add default dev nowhere
    inside "$(node_ns "$n")" sysctl -qw net.bridge.bridge-nf-call-iptables=1 2>/dev/null || true
    for m in $(seq "$NODES"); do
      [ "$n" = "$m" ] || inside "$(node_ns "$n")" ip route add "$(node_pods "$m")" via "$(node_ip "$m")"
    done
  done
}

# publish NAME PORT ADDRESS: forwards 127.0.0.1:PORT on the host to an address in the cluster.
publish() {
  start "publish-$1-in" nsenter --net=/run/netns/"$CONTROL_NS" socat "UNIX-LISTEN:$RUN/$1.sock,fork" "TCP:$3"
  start "publish-$1-out" socat "TCP-LISTEN:$2,bind=127.0.0.1,reuseaddr,fork" "UNIX-CONNECT:$RUN/$1.sock"
}

drop_network() {
  local ns
  for ns in $(ip netns list | awk '/^lk-/{print $1}'); do ip netns del "$ns"; done
}
