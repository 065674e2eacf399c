# `skaffold dev --port-forward` builds the image after every change and deploys it to the current
# Kubernetes context. k3d, kind and minikube need no registry. As with deploy.yaml, the cache has no
# password, and serves only on these clusters.
# `-p single` deploys one pod without replicas, which starts faster. `-p ha` deploys five pods with
# two replicas, spread over nodes.
apiVersion: skaffold/v4beta13
kind: Config
metadata:
  name: jackdaw
build:
  artifacts:
    - image: jackdaw
      docker:
        dockerfile: Dockerfile
  local:
    # The Dockerfile uses BUILDPLATFORM, which Docker's legacy builder does not set.
    useBuildkit: true
  tagPolicy:
    inputDigest: {}
deploy:
  # A rolling update replaces the three pods one after the other.
  statusCheckDeadlineSeconds: 300
  helm:
    releases:
      - name: jackdaw
        chartPath: charts/jackdaw
        setValues:
          logLevel: debug
          auth.enabled: false
          auth.localOnly: true
        setValueTemplates:
          image.repository: "{{.IMAGE_REPO_jackdaw}}"
          image.tag: "{{.IMAGE_TAG_jackdaw}}"
portForward:
  - resourceType: service
    resourceName: jackdaw
    port: 8080
    localPort: 8080
  - resourceType: service
    resourceName: jackdaw
    port: 6379
    localPort: 6379
  - resourceType: service
    resourceName: jackdaw-grpc
    port: 50051
    localPort: 50051
profiles:
  - name: single
    patches:
      - op: add
        path: /deploy/helm/releases/0/valuesFiles
        value: [charts/jackdaw/ci/development-values.yaml]
  - name: ha
    patches:
      - op: add
        path: /deploy/helm/releases/0/setValues/replicaCount
        value: 5
      - op: add
        path: /deploy/helm/releases/0/setValues/copies
        value: 3
