# The names, addresses and folders of the cluster, and helpers for its background processes.
# shellcheck disable=SC2034 # The other files use the variables.

KUBERNETES_VERSION=${LOCAL_KUBE_VERSION:-1.34.3}

# Programs and images, which `down` keeps.
CACHE=${LOCAL_KUBE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/local-kube}
# etcd, containers, volumes, certificates and logs, which `down` deletes.
STATE=/var/lib/local-kube
# Sockets and process IDs.
RUN=/run/local-kube
BIN=$CACHE/bin
PKI=$STATE/pki
LOG=$STATE/log

NODES=${LOCAL_KUBE_NODES:-2}
# A volume serves only one claim. This number is enough for several runs of all scenarios.
VOLUMES=40
API_PORT=${LOCAL_KUBE_API_PORT:-16443}         # on 127.0.0.1
INGRESS_PORT=${LOCAL_KUBE_INGRESS_PORT:-18080} # on 127.0.0.1

# The network of the cluster is separate from that of the host. Only the two ports above lead in.
CONTROL_NS=lk-control
CONTROL_IP=10.70.0.1
CLIENT_NS=lk-client
CLIENT_IP=10.70.0.100
SERVICE_CIDR=10.96.0.0/16
SERVICE_API_IP=10.96.0.1
SERVICE_DNS_IP=10.96.0.10
POD_CIDR=10.244.0.0/16
node_ns() { echo "lk-node$1"; }
node_ip() { echo "10.70.0.$((10 + $1))"; }
node_pods() { echo "10.244.$1.0/24"; }

export PATH=$BIN:$PATH:/usr/sbin:/sbin
export KUBECONFIG_ADMIN=$PKI/admin.conf   # for programs on the host
export KUBECONFIG_INSIDE=$PKI/inside.conf # for programs in the network of the cluster

say() { printf '%s %s\n' "$(date +%T)" "$*" >&2; }
die() {
  say "error: $*"
  exit 1
}
inside() {
  local ns=$1
  shift
  nsenter --net="/run/netns/$ns" "$@"
}

# start NAME COMMAND...: runs a command in the background, with a log file. Records its start time
# with its process ID, because the kernel reuses IDs.
start() {
  local name=$1
  shift
  setsid nohup "$@" >>"$LOG/$name.log" 2>&1 </dev/null &
  echo "$! $(start_time $!)" >"$RUN/pid/$name"
}

# stop NAME [SECONDS]: sends SIGTERM, and SIGKILL after SECONDS.
stop() {
  local file=$RUN/pid/$1 pid since
  [ -f "$file" ] || return 0
  read -r pid since <"$file"
  rm -f "$file"
  [ "$(start_time "$pid")" = "$since" ] || return 0
  kill "$pid" 2>/dev/null || return 0
  for _ in $(seq $((${2:-10} * 5))); do
    [ "$(start_time "$pid")" = "$since" ] || return 0
    sleep .2
  done
  kill -9 "$pid" 2>/dev/null || true
}

# start_time PID: prints clock ticks since boot, or nothing if the process has ended.
start_time() { sed -n 's/.*) //p' "/proc/$1/stat" 2>/dev/null | awk '$1 != "Z" { print $20 }'; }

# wait_for SECONDS WHAT COMMAND...: repeats a command until it succeeds.
wait_for() {
  local seconds=$1 what=$2
  shift 2
  local end=$((SECONDS + seconds))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $end ] || die "timed out after $seconds s waiting for $what; logs are in $LOG"
    sleep .3
  done
}
