suite: secret with the member keys
templates:
  - templates/member-secret.yaml
  - templates/statefulset.yaml
release:
  name: jackdaw
  namespace: caches
tests:
  - it: is not created without a cluster, because each rendering would create another key
    template: templates/member-secret.yaml
    asserts:
      - hasDocuments: { count: 0 }
  - it: is created by an installation, with 32 random bytes in base64, and is not part of the release
    template: templates/member-secret.yaml
    kubernetesProvider: &empty
      scheme: &scheme
        "v1/Namespace": { gvr: { version: v1, resource: namespaces }, namespaced: false }
        "v1/ServiceAccount": { gvr: { version: v1, resource: serviceaccounts }, namespaced: true }
        "v1/Secret": { gvr: { version: v1, resource: secrets }, namespaced: true }
      objects:
        - &account { apiVersion: v1, kind: ServiceAccount, metadata: { name: default, namespace: caches } }
    asserts:
      - matchRegex: { path: data.keys, pattern: "^[A-Za-z0-9+/]{59}=$" }
      - equal: { path: metadata.annotations, value: { helm.sh/hook: "pre-install,pre-upgrade" } }
  - it: keeps the key that exists
    template: templates/member-secret.yaml
    release: { upgrade: true }
    kubernetesProvider: &existing
      scheme: *scheme
      objects:
        - *account
        - apiVersion: v1
          kind: Secret
          metadata: { name: jackdaw-members, namespace: caches }
          data: { keys: b2xk }
    asserts:
      - hasDocuments: { count: 0 }
  - it: rejects pods without a key after a new installation
    template: templates/statefulset.yaml
    kubernetesProvider: *existing
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_MEMBER_VERIFY, value: "on" } }
  - it: is required by pods with a login
    template: templates/statefulset.yaml
    set: { auth.enabled: true }
    kubernetesProvider: *empty
    asserts:
      - equal:
          path: spec.template.spec.volumes[0].secret
          value: { secretName: jackdaw-members, defaultMode: 288, items: [{ key: keys, path: keys }] }
  - it: is not created if there is an existing secret
    template: templates/member-secret.yaml
    set: { members.existingSecret: flock }
    kubernetesProvider: *empty
    asserts:
      - hasDocuments: { count: 0 }
