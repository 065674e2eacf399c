# Installs Kubernetes, Helm, Traefik and CoreDNS from conda-forge, and containerd, etcd and Buildah
# from Debian. Builds fortio and helm-unittest from tools/go.mod. Skips what is installed.

PACKAGES=(runc containerd etcd-server buildah containernetworking-plugins debootstrap iptables conntrack ipset
  socat iproute2 openssl procps gcc libc6-dev)
CONDA_PACKAGES=(kubernetes-{server,node,client}"=$KUBERNETES_VERSION" kubernetes-helm=4.2.0 traefik=3.7.1 coredns=1.8.4)
CONDA_PROGRAMS=(kube-apiserver kube-controller-manager kube-scheduler kube-proxy kubelet kubectl helm traefik coredns)

install_packages() {
  local missing=() package
  for package in "${PACKAGES[@]}"; do dpkg -s "$package" >/dev/null 2>&1 || missing+=("$package"); done
  [ ${#missing[@]} = 0 ] && return
  say "installing ${missing[*]}"
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=600 install -y -qq \
    --no-install-recommends "${missing[@]}" >/dev/null
}

# stamp NAME: prints the file that marks NAME as installed in the versions on standard input.
stamp() { echo "$BIN/.$1-$(sha256sum | cut -c1-16)"; }

install_conda() {
  local stamp program
  stamp=$(stamp conda <<<"${CONDA_PACKAGES[*]}")
  [ -f "$stamp" ] && return
  command -v micromamba >/dev/null || die "micromamba is needed to install Kubernetes"
  say "installing Kubernetes $KUBERNETES_VERSION"
  rm -rf "$CACHE/conda" "$BIN"/.conda-*
  micromamba create -y -q -p "$CACHE/conda" -c conda-forge "${CONDA_PACKAGES[@]}" >/dev/null
  for program in "${CONDA_PROGRAMS[@]}"; do ln -sf "$CACHE/conda/bin/$program" "$BIN/$program"; done
  touch "$stamp"
}

install_go_tools() {
  local stamp
  stamp=$(stamp tools <"$HERE/tools/go.mod")
  [ -f "$stamp" ] && return
  command -v go >/dev/null || die "Go is needed to build fortio and helm-unittest"
  say "building fortio and helm-unittest (once; a few minutes)"
  # The compiler needs a quarter less time with fewer collections and without debug information.
  # Only helm-unittest uses the large packages of Kubernetes, so they need not be optimized.
  CGO_ENABLED=0 GOGC=400 go build -C "$HERE/tools" -mod=readonly -trimpath -gcflags all=-dwarf=false \
    -gcflags 'k8s.io/...=-dwarf=false -N -l' -ldflags "-s -w" -o "$BIN/" tool
  touch "$stamp"
}

install_all() {
  [ "$(id -u)" = 0 ] || die "root is needed for network namespaces, mounts and cgroups"
  mkdir -p "$BIN"
  install_go_tools &
  install_packages
  install_conda
  wait $!
  [ -x "$BIN/pause" ] || gcc -O2 -static -o "$BIN/pause" "$HERE/lib/pause.c"
}
