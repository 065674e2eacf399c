suite: passwords and users
templates:
  - templates/auth-secret.yaml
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
  - it: needs no login by default
    template: templates/statefulset.yaml
    asserts:
      - notContains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_ACL_FILE }, any: true }
  - it: mounts the users of an existing secret
    template: templates/statefulset.yaml
    set:
      auth: { usersSecret: logins, usersSecretKey: acl }
    asserts:
      - contains:
          path: spec.template.spec.volumes
          content: { name: auth, secret: { secretName: logins, defaultMode: 288, items: [{ key: acl, path: users.acl }] } }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_ACL_FILE, value: /etc/jackdaw/auth/users.acl } }
      - contains:
          path: "spec.template.spec.containers[0].volumeMounts"
          content: { name: auth, mountPath: /etc/jackdaw/auth, readOnly: true }
  - it: tells the test that it has no login
    template: templates/tests/cluster.yaml
    set:
      auth.usersSecret: logins
    asserts:
      - contains: { path: "spec.containers[0].env", content: { name: LOGIN, value: required } }
  - it: generates a password
    template: templates/auth-secret.yaml
    set:
      auth.enabled: true
    asserts:
      - matchRegex: { path: data.password, pattern: "^[A-Za-z0-9]{32}$", decodeBase64: true }
  - it: keeps the password in an upgrade
    template: templates/auth-secret.yaml
    set:
      auth.enabled: true
    kubernetesProvider: &installed
      scheme:
        "v1/Secret": { gvr: { version: v1, resource: secrets }, namespaced: true }
      objects:
        - { apiVersion: v1, kind: Secret, metadata: { name: jackdaw-auth, namespace: caches }, data: { password: a2VwdA== } }
    asserts:
      - equal: { path: data.password, value: kept, decodeBase64: true }
  - it: replaces the password by a given one
    template: templates/auth-secret.yaml
    set:
      auth.password: "012345"
    kubernetesProvider: *installed
    asserts:
      - equal: { path: data.password, value: "012345", decodeBase64: true }
  - it: gives the password of an existing secret to the pods, the test and the backup
    set:
      auth: { existingSecret: application, existingSecretPasswordKey: redis-password }
      backup: { enabled: true, existingClaim: backups }
    asserts:
      - template: templates/auth-secret.yaml
        hasDocuments: { count: 0 }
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
