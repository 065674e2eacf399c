suite: secrets with the member keys and the password
templates:
  - templates/secrets.yaml
release:
  name: jackdaw
  namespace: caches
tests:
  - it: renders none without a cluster
    asserts:
      - hasDocuments: { count: 0 }
  - it: renders none for a new release, not even in a hook
    kubernetesProvider:
      scheme: &scheme
        "v1/Namespace": { gvr: { version: v1, resource: namespaces }, namespaced: false }
        "v1/ServiceAccount": { gvr: { version: v1, resource: serviceaccounts }, namespaced: true }
        "v1/Secret": { gvr: { version: v1, resource: secrets }, namespaced: true }
      objects:
        - &account { apiVersion: v1, kind: ServiceAccount, metadata: { name: default, namespace: caches } }
    asserts:
      - hasDocuments: { count: 0 }
  - it: does not copy a generated password into the release
    kubernetesProvider: &generated
      scheme: *scheme
      objects:
        - *account
        - &keys { apiVersion: v1, kind: Secret, metadata: { name: jackdaw-members, namespace: caches }, data: { keys: b2xk } }
        - apiVersion: v1
          kind: Secret
          metadata: { name: jackdaw-auth, namespace: caches, annotations: { meta.helm.sh/release-name: jackdaw } }
          data: { password: a2VwdA== }
    asserts:
      - hasDocuments: { count: 0 }
  - it: keeps a password that is part of the installed release
    kubernetesProvider:
      scheme: *scheme
      objects:
        - *account
        - *keys
        - apiVersion: v1
          kind: Secret
          metadata: { name: jackdaw-auth, namespace: caches, annotations: { meta.helm.sh/release-name: jackdaw, helm.sh/resource-policy: keep } }
          data: { password: a2VwdA== }
    asserts:
      - equal: { path: stringData.password, value: kept }
      - equal: { path: metadata.annotations, value: { helm.sh/resource-policy: keep } }
  - it: replaces the password by a given one
    set: { auth.password: "012345" }
    kubernetesProvider: *generated
    asserts:
      - equal: { path: stringData.password, value: "012345" }
