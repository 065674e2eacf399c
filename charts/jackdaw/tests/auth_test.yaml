suite: passwords and users
templates:
  - templates/backup.yaml
  - templates/statefulset.yaml
  - templates/tests/cluster.yaml
release:
  name: jackdaw
  namespace: caches
kubernetesProvider:
  scheme:
    "v1/ServiceAccount": { gvr: { version: v1, resource: serviceaccounts }, namespaced: true }
  objects:
    - { apiVersion: v1, kind: ServiceAccount, metadata: { name: default, namespace: caches } }
tests:
  - it: requires a password by default
    template: templates/statefulset.yaml
    asserts:
      - contains: { path: &env "spec.template.spec.containers[0].env", content: &file { name: JACKDAW_PASSWORD_FILE, value: /etc/jackdaw/auth/password } }
      - notContains: { path: *env, content: { name: JACKDAW_KUBERNETES_PASSWORD_SECRET }, any: true }
  - it: is open only with auth.enabled=false
    template: templates/statefulset.yaml
    set: { auth.enabled: false }
    asserts:
      - notContains: { path: *env, content: *file }
      - contains: { path: *env, content: { name: JACKDAW_PROTECTED_MODE, value: "off" } }
  - it: refuses to lock out the clients of an open release, and names both ways on
    template: templates/statefulset.yaml
    kubernetesProvider: &open
      scheme: &workload
        "apps/v1/StatefulSet": { gvr: { group: apps, version: v1, resource: statefulsets }, namespaced: true }
      objects:
        - apiVersion: apps/v1
          kind: StatefulSet
          metadata: { name: jackdaw, namespace: caches }
          spec: { replicas: 3.0, template: { spec: { volumes: [{ secret: { secretName: jackdaw-members } }] } } }
    asserts:
      - failedTemplate: { errorPattern: "Nothing was changed.*auth.enabled=false.*auth.enabled=true" }
  - it: refuses that too if the open pods have outlived their StatefulSet
    template: templates/statefulset.yaml
    release: { upgrade: true }
    kubernetesProvider:
      scheme:
        "apps/v1/StatefulSet": { gvr: { group: apps, version: v1, resource: statefulsets }, namespaced: true }
        "v1/Pod": { gvr: { version: v1, resource: pods }, namespaced: true }
      objects:
        - { apiVersion: v1, kind: Pod, metadata: { name: jackdaw-0, namespace: caches }, spec: { volumes: [] } }
    asserts:
      - failedTemplate: { errorPattern: Nothing was changed }
  - it: refuses to replace a deleted password that running pods use
    template: templates/statefulset.yaml
    kubernetesProvider:
      scheme:
        "v1/Pod": { gvr: { version: v1, resource: pods }, namespaced: true }
      objects:
        - apiVersion: v1
          kind: Pod
          metadata: { name: jackdaw-0, namespace: caches }
          spec: { volumes: [{ secret: { secretName: jackdaw-auth } }] }
          status: { phase: Running }
    asserts:
      - failedTemplate: { errorPattern: the secret jackdaw-auth is gone }
  - it: closes an open release if a value asks for that
    template: templates/statefulset.yaml
    set: { auth.enabled: true }
    kubernetesProvider: *open
    asserts:
      - contains: { path: *env, content: *file }
  - it: upgrades a release that has the default password
    template: templates/statefulset.yaml
    kubernetesProvider:
      scheme: *workload
      objects:
        - apiVersion: apps/v1
          kind: StatefulSet
          metadata: { name: jackdaw, namespace: caches }
          spec: { replicas: 3.0, template: { spec: { volumes: [{ emptyDir: {} }, { secret: { secretName: jackdaw-auth } }] } } }
    asserts:
      - contains: { path: *env, content: *file }
  - it: mounts the users of an existing secret
    template: templates/statefulset.yaml
    set:
      auth: { usersSecret: logins, usersSecretKey: acl, cliUser: ops }
    asserts:
      - contains: { path: *env, content: { name: JACKDAW_CLI_USER, value: ops } }
      - notContains: { path: *env, content: { name: JACKDAW_OTHER_PASSWORD_FILE }, any: true }
      - contains:
          path: spec.template.spec.volumes
          content: { name: auth, secret: { secretName: logins, defaultMode: 288, items: [{ key: acl, path: users.acl }] } }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_ACL_FILE, value: /etc/jackdaw/auth/users.acl } }
      - contains:
          path: "spec.template.spec.containers[0].volumeMounts"
          content: { name: auth, mountPath: /etc/jackdaw/auth, readOnly: true }
  - it: mounts the password, and the other one if the secret has it
    template: templates/statefulset.yaml
    set:
      auth: { existingSecret: application, existingSecretPasswordKey: redis-password }
    asserts:
      - contains: { path: *env, content: { name: JACKDAW_OTHER_PASSWORD_FILE, value: /etc/jackdaw/auth/other-password } }
      - contains:
          path: "spec.template.spec.containers[0].volumeMounts"
          content: { name: auth-passwords, mountPath: /etc/jackdaw/auth, readOnly: true }
      - equal:
          path: 'spec.template.spec.volumes[?(@.name=="auth-passwords")].projected.sources'
          value:
            - secret: { name: application, items: [{ key: redis-password, path: password }] }
            - secret: { name: application, optional: true, items: [{ key: other-password, path: other-password }] }
  - it: tells the test that it has no login
    template: templates/tests/cluster.yaml
    set:
      auth.usersSecret: logins
    asserts:
      - contains: { path: "spec.containers[0].env", content: { name: LOGIN, value: required } }
  - it: gives the password of an existing secret to the pods, the test and the backup
    set:
      auth: { existingSecret: application, existingSecretPasswordKey: redis-password }
      backup: { enabled: true, existingClaim: backups }
    asserts:
      - template: templates/statefulset.yaml
        contains:
          path: spec.template.spec.volumes
          content: { name: auth, secret: { secretName: application, defaultMode: 288, items: [{ key: redis-password, path: password }] } }
      - template: templates/statefulset.yaml
        contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_PASSWORD_FILE, value: /etc/jackdaw/auth/password } }
      - template: templates/tests/cluster.yaml
        contains:
          path: "spec.containers[0].env"
          content: &variable { name: JACKDAW_PASSWORD, valueFrom: { secretKeyRef: { name: application, key: redis-password } } }
      - template: templates/backup.yaml
        contains: { path: "spec.jobTemplate.spec.template.spec.containers[0].env", content: *variable }
