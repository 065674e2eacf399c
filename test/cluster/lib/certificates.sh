# Creates two certificate authorities, and a certificate and a kubeconfig for each component.

# authority NAME COMMON_NAME
authority() {
  openssl req -x509 -newkey rsa:2048 -nodes -days 30 -keyout "$1.key" -out "$1.crt" -subj "/CN=$2" 2>/dev/null
}

# certificate NAME SUBJECT AUTHORITY USAGE [SUBJECT-ALTERNATIVE-NAMES]
certificate() {
  openssl req -new -newkey rsa:2048 -nodes -keyout "$1.key" -out "$1.csr" -subj "$2" 2>/dev/null
  printf 'extendedKeyUsage=%s\n%s\n' "$4" "${5:+subjectAltName=$5}" >"$1.ext"
  openssl x509 -req -in "$1.csr" -CA "$3.crt" -CAkey "$3.key" -CAcreateserial -days 30 \
    -out "$1.crt" -extfile "$1.ext" 2>/dev/null
}

# kubeconfig FILE CERTIFICATE SERVER
kubeconfig() {
  local config="kubectl config --kubeconfig=$1"
  $config set-cluster local --server="$3" --certificate-authority=ca.crt --embed-certs >/dev/null
  $config set-credentials me --client-certificate="$2.crt" --client-key="$2.key" --embed-certs >/dev/null
  $config set-context local --cluster=local --user=me >/dev/null
  $config use-context local >/dev/null
}

make_certificates() {
  mkdir -p "$PKI"
  cd "$PKI" || return
  local inside_api=https://$CONTROL_IP:6443 n
  authority ca kubernetes-ca
  authority front-ca front-proxy-ca
  local names=DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local
  certificate apiserver /CN=kube-apiserver ca serverAuth \
    "$names,DNS:localhost,IP:127.0.0.1,IP:$CONTROL_IP,IP:$SERVICE_API_IP"
  certificate apiserver-kubelet /O=system:masters/CN=apiserver-kubelet-client ca clientAuth
  certificate front-proxy /CN=front-proxy-client front-ca clientAuth
  certificate admin /O=system:masters/CN=admin ca clientAuth
  certificate controller-manager /CN=system:kube-controller-manager ca clientAuth
  certificate scheduler /CN=system:kube-scheduler ca clientAuth
  certificate proxy /CN=system:kube-proxy ca clientAuth
  kubeconfig admin.conf admin "https://127.0.0.1:$API_PORT"
  kubeconfig inside.conf admin "$inside_api"
  for n in controller-manager scheduler proxy; do kubeconfig $n.conf $n "$inside_api"; done
  for n in $(seq "$NODES"); do
    certificate "node$n" "/O=system:nodes/CN=system:node:node$n" ca clientAuth,serverAuth \
      "DNS:node$n,IP:$(node_ip "$n"),IP:127.0.0.1"
    kubeconfig "node$n.conf" "node$n" "$inside_api"
  done
  openssl genrsa -out service-account.key 2048 2>/dev/null
  openssl rsa -in service-account.key -pubout -out service-account.pub 2>/dev/null
  cd - >/dev/null || return
}
