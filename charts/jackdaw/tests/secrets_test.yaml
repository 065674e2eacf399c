suite: secrets with the member keys and the password
templates:
  - templates/secrets.yaml
  - templates/role.yaml
release:
  name: jackdaw
  namespace: caches
tests:
  - it: renders none without a cluster, and lets the pods create only these two
    asserts:
      - template: templates/secrets.yaml
        hasDocuments: { count: 0 }
      - template: templates/role.yaml
        equal:
          path: rules[0]
          value: { apiGroups: [""], resources: [secrets], verbs: [list, create, patch], resourceNames: [jackdaw-auth, jackdaw-members] }
  - it: generates both in a hook, so that they are not part of a revision
    template: templates/secrets.yaml
    kubernetesProvider: &empty
      scheme: &scheme
        "v1/Namespace": { gvr: { version: v1, resource: namespaces }, namespaced: false }
        "v1/ServiceAccount": { gvr: { version: v1, resource: serviceaccounts }, namespaced: true }
        "v1/Secret": { gvr: { version: v1, resource: secrets }, namespaced: true }
      objects:
        - &account { apiVersion: v1, kind: ServiceAccount, metadata: { name: default, namespace: caches } }
    asserts:
      - matchRegex: { path: data.keys, pattern: "^[A-Za-z0-9+/]{43}=$", decodeBase64: true }
        documentIndex: 0
      - matchRegex: { path: data.password, pattern: "^[A-Za-z0-9]{32}$", decodeBase64: true }
        documentIndex: 1
      - equal: { path: 'metadata.annotations["helm.sh/hook"]', value: "pre-install,pre-upgrade" }
  - it: leaves existing ones alone, whoever has created them
    template: templates/secrets.yaml
    kubernetesProvider: &generated
      scheme: *scheme
      objects:
        - *account
        - &keys { apiVersion: v1, kind: Secret, metadata: { name: jackdaw-members, namespace: caches }, data: { keys: b2xk } }
        - apiVersion: v1
          kind: Secret
          metadata: { name: jackdaw-auth, namespace: caches, annotations: { helm.sh/hook: pre-install, meta.helm.sh/release-name: jackdaw } }
          data: { password: a2VwdA== }
    asserts:
      - hasDocuments: { count: 0 }
  - it: keeps a password that is part of the installed release
    template: templates/secrets.yaml
    kubernetesProvider:
      scheme: *scheme
      objects:
        - *account
        - *keys
        - apiVersion: v1
          kind: Secret
          metadata: { name: jackdaw-auth, namespace: caches, annotations: { meta.helm.sh/release-name: jackdaw } }
          data: { password: a2VwdA== }
    asserts:
      - equal: { path: data.password, value: kept, decodeBase64: true }
      - equal: { path: metadata.annotations, value: { helm.sh/resource-policy: keep } }
  - it: replaces the password by a given one
    template: templates/secrets.yaml
    set: { auth.password: "012345" }
    kubernetesProvider: *generated
    asserts:
      - equal: { path: data.password, value: "012345", decodeBase64: true }
  - it: generates none that a value names
    template: templates/secrets.yaml
    set: { members.existingSecret: flock, auth.existingSecret: login }
    kubernetesProvider: *empty
    asserts:
      - hasDocuments: { count: 0 }
