suite: monitoring
templates:
  - templates/servicemonitor.yaml
  - templates/podmonitor.yaml
  - templates/prometheusrule.yaml
  - templates/dashboard.yaml
release:
  name: jackdaw
  namespace: caches
tests:
  - it: creates no objects of the Prometheus Operator by default
    asserts:
      - hasDocuments: { count: 0 }
  - it: scrapes each member once, through the headless Service
    template: templates/servicemonitor.yaml
    set:
      metrics.serviceMonitor: { enabled: true, interval: 15s, labels: { release: prometheus } }
    asserts:
      - equal: { path: 'spec.selector.matchLabels["app.kubernetes.io/component"]', value: members }
      - equal: { path: spec.endpoints, value: [{ port: admin, path: /metrics, interval: 15s }] }
      - equal: { path: metadata.labels.release, value: prometheus }
  - it: can scrape pods instead
    template: templates/podmonitor.yaml
    set:
      metrics.podMonitor.enabled: true
    asserts:
      - equal: { path: spec.podMetricsEndpoints, value: [{ port: admin, path: /metrics, interval: 30s }] }
  - it: inserts the selector, the number of pods and the link to the runbook into each alert
    template: templates/prometheusrule.yaml
    set:
      replicaCount: 5
      metrics.prometheusRule: { enabled: true, runbookBaseUrl: https://example.com/runbooks/, dashboardUrl: https://example.com/d/jackdaw }
    asserts:
      - contains:
          path: spec.groups[0].rules
          content:
            alert: JackdawMemberMissing
            expr: >-
              min(jackdaw_members{state="alive",namespace="caches",pod=~"jackdaw-[0-9]+"}) < 5
              unless time() - max(process_start_time_seconds{namespace="caches",pod=~"jackdaw-[0-9]+"}) < 120
            for: 5m
            labels: { severity: warning }
            annotations:
              summary: Fewer members are alive than expected.
              description: A member sees {{ $value }} of 5 members alive. The others serve all keys, but if another one fails, entries can be lost.
              runbook_url: https://example.com/runbooks/cluster.md#jackdawmembermissing
              dashboard_url: https://example.com/d/jackdaw
      - matchRegex: { path: "spec.groups[0].rules[16].expr", pattern: "0.92 \\* .*jackdaw_container_memory_limit_bytes" }
      - lengthEqual: { path: "spec.groups[0].rules", count: 30 }
  - it: has alerts for a partition into equal halves, an emptied cache and restarting pods
    template: templates/prometheusrule.yaml
    set:
      metrics.prometheusRule.enabled: true
    asserts:
      - equal:
          path: "spec.groups[0].rules[2].expr"
          value: >-
            max(jackdaw_members{state="alive",namespace="caches",pod=~"jackdaw-[0-9]+"}) != min(jackdaw_members{state="alive",namespace="caches",pod=~"jackdaw-[0-9]+"})
            unless time() - max(process_start_time_seconds{namespace="caches",pod=~"jackdaw-[0-9]+"}) < 120
            or sum(jackdaw_slots{role="primary",namespace="caches",pod=~"jackdaw-[0-9]+"}) > 16384
      - equal:
          path: "spec.groups[0].rules[6].expr"
          value: >-
            (sum(jackdaw_slots_failed_over_total{namespace="caches",pod=~"jackdaw-[0-9]+"} and (time() - process_start_time_seconds{namespace="caches",pod=~"jackdaw-[0-9]+"} < 900)) >= 16384)
            and (count(jackdaw_build_info{namespace="caches",pod=~"jackdaw-[0-9]+"} offset 20m) > 0 or max(max_over_time(jackdaw_disk_free_bytes{namespace="caches",pod=~"jackdaw-[0-9]+"}[1d] offset 20m)) > 0)
            unless max(jackdaw_disk_loaded_records{namespace="caches",pod=~"jackdaw-[0-9]+"}) > 0
      - equal:
          path: "spec.groups[0].rules[21].expr"
          value: changes(max by (pod) (process_start_time_seconds{namespace="caches",pod=~"jackdaw-[0-9]+"})[30m:30s]) > 2
  - it: expects at least minReplicas members with an autoscaler
    template: templates/prometheusrule.yaml
    set:
      autoscaling: { enabled: true, minReplicas: 4 }
      metrics.prometheusRule.enabled: true
    asserts:
      - matchRegex: { path: "spec.groups[0].rules[1].expr", pattern: "< 4 unless" }
  - it: omits disabled alerts
    template: templates/prometheusrule.yaml
    set:
      metrics.prometheusRule: { enabled: true, disabled: [JackdawHitRatioLow] }
    asserts:
      - lengthEqual: { path: "spec.groups[0].rules", count: 29 }
  - it: creates a ConfigMap for the sidecar of Grafana
    template: templates/dashboard.yaml
    set:
      metrics.dashboard: { enabled: true, annotations: { grafana_folder: Caches } }
    asserts:
      - equal: { path: metadata.labels.grafana_dashboard, value: "1" }
      - equal: { path: metadata.annotations.grafana_folder, value: Caches }
      - matchRegex: { path: 'data["jackdaw.json"]', pattern: '"title": "Jackdaw"' }
