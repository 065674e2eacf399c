# k3d cluster create --config k3d-config.yaml
#
# The ingress is then at http://localhost:8080/. For Redis and gRPC, use `kubectl port-forward`.
apiVersion: k3d.io/v1alpha5
kind: Simple
metadata:
  name: jackdaw
# The Kubernetes tests run on 1.34. Later versions do not start on machines with cgroups of version 1.
image: rancher/k3s:v1.34.12-k3s1
servers: 1
agents: 2
ports:
  # The cache has no password, so only this machine reaches it.
  - port: 127.0.0.1:8080:80
    nodeFilters: [loadbalancer]
options:
  k3d:
    wait: true
    # Includes the download of k3s.
    timeout: 600s
