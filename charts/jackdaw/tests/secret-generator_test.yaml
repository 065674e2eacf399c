suite: the pod that generates secrets
templates:
  - templates/secret-generator.yaml
  - templates/role.yaml
  - templates/statefulset.yaml
release:
  name: jackdaw
  namespace: caches
tests:
  - it: gives the members no permission for secrets
    template: templates/role.yaml
    set: { profile: store }
    asserts:
      - exists: { path: "rules[*].resources[?(@ == 'pods')]" }
      - notExists: { path: "rules[*].resources[?(@ == 'secrets')]" }
  - it: may create secrets, but neither read nor change one
    template: templates/secret-generator.yaml
    documentSelector: { path: kind, value: Role }
    asserts:
      - equal:
          path: rules
          value:
            - { apiGroups: [""], resources: [secrets], verbs: [create] }
            - { apiGroups: [""], resources: [pods], verbs: [list] }
  - it: has its own account, whose token only the init container gets, and is not selected as a member
    template: templates/secret-generator.yaml
    set: { serviceAccount.name: members }
    documentSelector: &deployment { path: kind, value: Deployment }
    asserts:
      - equal: { path: spec.template.spec.serviceAccountName, value: jackdaw-secrets }
      - equal: { path: spec.template.spec.automountServiceAccountToken, value: false }
      - notExists: { path: "spec.template.spec.containers[0].volumeMounts" }
      - equal: { path: 'spec.template.metadata.labels["app.kubernetes.io/name"]', value: jackdaw-secrets }
      - notExists: { path: metadata.annotations }
      - contains: { path: &env "spec.template.spec.initContainers[0].env", content: &keys { name: KEYS_SECRET, value: jackdaw-members } }
      - contains: { path: *env, content: &password { name: PASSWORD_SECRET, value: jackdaw-auth } }
  - it: passes on the common labels and annotations, but not those by which a tool would own the secret
    template: templates/secret-generator.yaml
    set: { commonLabels: { owner: shop }, commonAnnotations: { team: a, helm.sh/resource-policy: keep } }
    documentSelector: *deployment
    asserts:
      - contains:
          path: *env
          content:
            name: METADATA
            value: '{"annotations":{"team":"a"},"labels":{"app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"jackdaw","owner":"shop"}}'
  - it: runs where the members may run
    template: templates/secret-generator.yaml
    set:
      nodeSelector: { pool: caches }
      tolerations: [{ key: caches }]
      affinity: { nodeAffinity: &nodes { preferredDuringSchedulingIgnoredDuringExecution: [] }, podAntiAffinity: {} }
      imagePullSecrets: [{ name: registry }]
      resources.limits.cpu: 2
    documentSelector: *deployment
    asserts:
      - isSubset:
          path: spec.template.spec
          content: { nodeSelector: { pool: caches }, tolerations: [{ key: caches }], affinity: { nodeAffinity: *nodes }, imagePullSecrets: [{ name: registry }] }
      - equal: { path: "spec.template.spec.initContainers[0].resources.limits.cpu", value: 2 }
  - it: may reach the API server if egress is limited
    template: templates/secret-generator.yaml
    set: { networkPolicy: { enabled: true, egress: { enabled: true } } }
    documentSelector: { path: kind, value: NetworkPolicy }
    asserts:
      - equal: { path: spec.policyTypes, value: [Ingress, Egress] }
      - equal: { path: spec.egress, value: [{ ports: [{ port: 443 }, { port: 6443 }] }] }
  - it: generates only what Helm does not find, for Helm to adopt
    template: templates/secret-generator.yaml
    kubernetesProvider: &withKey
      scheme: &scheme
        "v1/ServiceAccount": { gvr: { version: v1, resource: serviceaccounts }, namespaced: true }
        "v1/Secret": { gvr: { version: v1, resource: secrets }, namespaced: true }
      objects:
        - { apiVersion: v1, kind: ServiceAccount, metadata: { name: default, namespace: caches } }
        - { apiVersion: v1, kind: Secret, metadata: { name: jackdaw-members, namespace: caches } }
    documentSelector: *deployment
    asserts:
      - notContains: { path: *env, content: *keys }
      - contains: { path: *env, content: *password }
      - matchRegex: { path: 'spec.template.spec.initContainers[0].env[?(@.name=="METADATA")].value', pattern: '"meta.helm.sh/release-name":"jackdaw"' }
  - it: is left out if nothing is missing
    template: templates/secret-generator.yaml
    set: { auth.enabled: false }
    kubernetesProvider: *withKey
    asserts:
      - hasDocuments: { count: 0 }
  - it: is left out if values name both secrets
    template: templates/secret-generator.yaml
    set: { members.existingSecret: flock, auth.existingSecret: login }
    asserts:
      - hasDocuments: { count: 0 }
  - it: is left out without a Role
    template: templates/secret-generator.yaml
    set: { rbac.create: false }
    asserts:
      - hasDocuments: { count: 0 }
  - it: names the command for a missing secret if it has no Role
    template: templates/statefulset.yaml
    set: { rbac.create: false }
    kubernetesProvider: *withKey
    asserts:
      - failedTemplate: { errorPattern: "first: kubectl create secret generic jackdaw-auth --namespace caches --from-literal=password=" }
