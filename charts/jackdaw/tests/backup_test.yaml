suite: backups
templates:
  - templates/statefulset.yaml
  - templates/backup.yaml
  - templates/networkpolicy.yaml
  - templates/prometheusrule.yaml
release:
  name: jackdaw
  namespace: caches
set:
  members.existingSecret: keys
tests:
  - it: writes no backups by default
    template: templates/backup.yaml
    asserts:
      - hasDocuments: { count: 0 }
  - it: writes backups to a volume that is kept
    template: templates/backup.yaml
    set:
      backup: { enabled: true, schedule: "@hourly", keep: 24, size: 2Gi, storageClass: slow }
    asserts:
      - equal: { path: 'metadata.annotations["helm.sh/resource-policy"]', value: keep }
        documentIndex: 0
      - equal:
          path: spec
          value: { accessModes: [ReadWriteOnce], storageClassName: slow, resources: { requests: { storage: 2Gi } } }
        documentIndex: 0
      - equal: { path: spec.schedule, value: "@hourly" }
        documentIndex: 1
      - equal: { path: "spec.jobTemplate.spec.template.spec.containers[0].args", value: [backup, /backups, --keep=24, --timeout=60s] }
        documentIndex: 1
      - equal:
          path: spec.jobTemplate.spec.template.spec.containers[0].env
          value:
            - { name: JACKDAW_ADDRESSES, value: "jackdaw.caches.svc:6379" }
            - { name: JACKDAW_PASSWORD, valueFrom: { secretKeyRef: { name: jackdaw-auth, key: password } } }
        documentIndex: 1
      - equal: { path: "spec.jobTemplate.spec.template.spec.volumes[0].persistentVolumeClaim.claimName", value: jackdaw-backup }
        documentIndex: 1
      - equal: { path: spec.jobTemplate.spec.template.spec.securityContext.fsGroup, value: 65532 }
        documentIndex: 1
      - equal: { path: "spec.jobTemplate.spec.template.spec.containers[0].securityContext.readOnlyRootFilesystem", value: true }
        documentIndex: 1
  - it: binds the new claim with a job
    template: templates/backup.yaml
    documentIndex: 2
    set:
      backup.enabled: true
    asserts:
      - isKind: { of: Job }
      - matchRegex: { path: metadata.name, pattern: "^jackdaw-backup-bind-[0-9a-f]{5}$" }
      - equal: { path: "spec.template.spec.volumes[0].persistentVolumeClaim.claimName", value: jackdaw-backup }
  - it: gives its pods the labels and annotations of the other pods
    template: templates/backup.yaml
    documentIndex: 1
    set:
      backup.enabled: true
      podLabels: { team: shop }
      podAnnotations: { linkerd.io/inject: disabled }
    asserts:
      - isSubset: { path: spec.jobTemplate.spec.template.metadata.labels, content: { team: shop, app.kubernetes.io/name: jackdaw-backup } }
      - equal: { path: spec.jobTemplate.spec.template.metadata.annotations, value: { linkerd.io/inject: disabled } }
  - it: can use an existing claim
    template: templates/backup.yaml
    set:
      backup: { enabled: true, existingClaim: backups }
    asserts:
      - hasDocuments: { count: 1 }
      - isKind: { of: CronJob }
      - equal: { path: "spec.jobTemplate.spec.template.spec.volumes[0].persistentVolumeClaim.claimName", value: backups }
  - it: logs in and uses TLS if the pods require it
    template: templates/backup.yaml
    set:
      auth.usersSecret: users
      tls: { existingSecret: certificate, clients: require }
      backup: { enabled: true, existingClaim: backups, user: saver, passwordSecret: saver, certificateSecret: saver-tls }
    asserts:
      - equal:
          path: spec.jobTemplate.spec.template.spec.containers[0].env
          value:
            - { name: JACKDAW_ADDRESSES, value: "rediss://jackdaw.caches.svc:6379" }
            - { name: JACKDAW_TLS_CERT_FILE, value: /etc/jackdaw/tls/tls.crt }
            - { name: JACKDAW_USER, value: saver }
            - { name: JACKDAW_PASSWORD, valueFrom: { secretKeyRef: { name: saver, key: password } } }
      - contains: { path: "spec.jobTemplate.spec.template.spec.containers[0].args", content: --cert=/etc/jackdaw/client/tls.crt }
      - equal: { path: "spec.jobTemplate.spec.template.spec.volumes[1].secret.items", value: [{ key: tls.crt, path: tls.crt }, { key: ca.crt, path: ca.crt }] }
      - equal: { path: "spec.jobTemplate.spec.template.spec.volumes[1].secret.optional", value: true }
  - it: rejects a backup that could not log in
    template: templates/statefulset.yaml
    set:
      auth.usersSecret: users
      backup.enabled: true
    asserts:
      - failedTemplate: { errorPattern: backup.passwordSecret is empty }
  - it: rejects a backup without a certificate where one is required
    template: templates/statefulset.yaml
    set:
      tls: { existingSecret: certificate, clients: require }
      backup.enabled: true
    asserts:
      - failedTemplate: { errorPattern: backup.certificateSecret is empty }
  - it: has a name that is short enough for a CronJob
    template: templates/backup.yaml
    set:
      fullnameOverride: a-very-long-name-of-more-than-forty-five-letters
      backup: { enabled: true, existingClaim: backups }
    asserts:
      - matchRegex: { path: metadata.name, pattern: "^.{1,45}-backup$" }
  - it: may connect to members that accept only some clients
    template: templates/networkpolicy.yaml
    set:
      networkPolicy: { enabled: true, clients: [{ podSelector: {} }] }
      backup.enabled: true
    asserts:
      - contains:
          path: spec.ingress[0].from
          content: { podSelector: { matchLabels: { app.kubernetes.io/name: jackdaw-backup, app.kubernetes.io/instance: jackdaw } } }
  - it: has an alert for failed backups, if there are any
    template: templates/prometheusrule.yaml
    set:
      metrics.prometheusRule.enabled: true
      backup.enabled: true
    asserts:
      - lengthEqual: { path: "spec.groups[0].rules", count: 31 }
      - matchRegex: { path: "spec.groups[0].rules[30].expr", pattern: 'last_schedule_time\{namespace="caches",cronjob="jackdaw-backup"\}' }
