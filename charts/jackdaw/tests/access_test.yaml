suite: permissions and network policies
templates:
  - templates/role.yaml
  - templates/rolebinding.yaml
  - templates/serviceaccount.yaml
  - templates/networkpolicy.yaml
release:
  name: jackdaw
  namespace: caches
kubernetesProvider:
  scheme:
    "v1/ServiceAccount": { gvr: { version: v1, resource: serviceaccounts }, namespaced: true }
  objects:
    - { apiVersion: v1, kind: ServiceAccount, metadata: { name: default, namespace: caches } }
tests:
  - it: can read pods and StatefulSets, and write nothing
    template: templates/role.yaml
    asserts:
      - equal:
          path: rules
          value:
            - { apiGroups: [""], resources: [pods], verbs: [get, list, watch] }
            - { apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch] }
  - it: can list the claims if the pods have volumes
    template: templates/role.yaml
    set:
      profile: store
    asserts:
      - contains:
          path: rules
          content: { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, watch] }
  - it: can patch only its own pods with service.removeDeadPods
    template: templates/role.yaml
    set:
      service.removeDeadPods: true
    asserts:
      - equal: { path: "rules[2].verbs", value: [patch] }
      - equal: { path: "rules[2].resourceNames[99]", value: jackdaw-99 }
      - lengthEqual: { path: "rules[2].resourceNames", count: 100 }
  - it: binds the given service account
    template: templates/rolebinding.yaml
    set:
      serviceAccount.name: other
    asserts:
      - equal: { path: "subjects[0].name", value: other }
  - it: creates no Role with rbac.create=false
    set:
      rbac.create: false
    asserts:
      - hasDocuments: { count: 0 }
        template: templates/role.yaml
      - hasDocuments: { count: 0 }
        template: templates/rolebinding.yaml
  - it: creates no Role for discovery by DNS
    set:
      discovery: dns
    asserts:
      - hasDocuments: { count: 0 }
        template: templates/role.yaml
      - hasDocuments: { count: 0 }
        template: templates/rolebinding.yaml
  - it: does not mount the token by default
    template: templates/serviceaccount.yaml
    set:
      serviceAccount.annotations: { note: ours }
    asserts:
      - equal: { path: automountServiceAccountToken, value: false }
      - equal: { path: metadata.annotations.note, value: ours }
  - it: creates no network policy by default
    template: templates/networkpolicy.yaml
    asserts:
      - hasDocuments: { count: 0 }
  - it: allows gossip and streams only between members, and all other ports for everybody
    template: templates/networkpolicy.yaml
    set:
      networkPolicy.enabled: true
    asserts:
      - equal: { path: spec.policyTypes, value: [Ingress] }
      - equal:
          path: spec.ingress[1]
          value:
            ports: [{ port: 7946 }, { port: 7946, protocol: UDP }, { port: 7947 }]
            from: [{ podSelector: { matchLabels: { app.kubernetes.io/name: jackdaw, app.kubernetes.io/instance: jackdaw } } }]
      - equal: { path: "spec.ingress[0].ports", value: [{ port: 8080 }, { port: 6379 }, { port: 6380 }, { port: 31337 }, { port: 50051 }] }
      - notExists: { path: "spec.ingress[0].from" }
      - equal: { path: "spec.ingress[2]", value: { ports: [{ port: 9090 }] } }
  - it: allows the given clients and monitoring, and the pod of helm test
    template: templates/networkpolicy.yaml
    set:
      networkPolicy.enabled: true
      networkPolicy.clients: [{ podSelector: { matchLabels: { cache-client: "true" } } }]
      networkPolicy.monitoring: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
      networkPolicy.extraIngress: [{ ports: [{ port: 8080 }] }]
    asserts:
      - equal: { path: "spec.ingress[0].from[0].podSelector.matchLabels.cache-client", value: "true" }
      - equal: { path: 'spec.ingress[0].from[1].podSelector.matchLabels["app.kubernetes.io/name"]', value: jackdaw-test }
      - equal: { path: 'spec.ingress[2].from[0].namespaceSelector.matchLabels["kubernetes.io/metadata.name"]', value: monitoring }
      - equal: { path: 'spec.ingress[2].from[1].podSelector.matchLabels["app.kubernetes.io/name"]', value: jackdaw-test }
      - equal: { path: "spec.ingress[3].ports[0].port", value: 8080 }
  - it: allows outgoing connections to members, DNS and the API server only
    template: templates/networkpolicy.yaml
    set:
      networkPolicy.enabled: true
      networkPolicy.egress.enabled: true
      networkPolicy.egress.apiServer: [{ ipBlock: { cidr: 10.0.0.1/32 } }]
      networkPolicy.egress.extra: [{ ports: [{ port: 4317 }] }]
    asserts:
      - equal: { path: spec.policyTypes, value: [Ingress, Egress] }
      - equal: { path: "spec.egress[1].ports", value: [{ port: 53 }, { port: 53, protocol: UDP }] }
      - equal: { path: "spec.egress[2]", value: { ports: [{ port: 443 }, { port: 6443 }], to: [{ ipBlock: { cidr: 10.0.0.1/32 } }] } }
      - equal: { path: "spec.egress[3].ports[0].port", value: 4317 }
  - it: allows no connection to the API server for discovery by DNS
    template: templates/networkpolicy.yaml
    set:
      discovery: dns
      networkPolicy.enabled: true
      networkPolicy.egress.enabled: true
    asserts:
      - lengthEqual: { path: spec.egress, count: 2 }
