suite: disruption budget and autoscaling
templates:
  - templates/pdb.yaml
  - templates/hpa.yaml
tests:
  - it: allows one eviction at a time, and always for pods that are not ready
    template: templates/pdb.yaml
    asserts:
      - equal: { path: spec.maxUnavailable, value: 1 }
      - equal: { path: spec.unhealthyPodEvictionPolicy, value: AlwaysAllow }
  - it: creates no autoscaler by default
    template: templates/hpa.yaml
    asserts:
      - hasDocuments: { count: 0 }
  - it: scales within the limits, by one pod at a time
    template: templates/hpa.yaml
    set:
      autoscaling: { enabled: true, minReplicas: 4, maxReplicas: 6, scaleDownSeconds: 120, metrics: [{ type: External }] }
    asserts:
      - equal: { path: spec.scaleTargetRef, value: { apiVersion: apps/v1, kind: StatefulSet, name: RELEASE-NAME-jackdaw } }
      - equal: { path: spec.minReplicas, value: 4 }
      - equal: { path: spec.maxReplicas, value: 6 }
      - equal: { path: "spec.metrics[0].containerResource", value: { name: cpu, container: jackdaw, target: { type: AverageValue, averageValue: 700m } } }
      - equal: { path: "spec.behavior.scaleUp", value: { stabilizationWindowSeconds: 180, policies: [{ type: Pods, value: 1, periodSeconds: 180 }] } }
      - equal: { path: "spec.metrics[1].type", value: External }
      - equal: { path: "spec.behavior.scaleDown", value: { stabilizationWindowSeconds: 120, policies: [{ type: Pods, value: 1, periodSeconds: 120 }] } }
  - it: takes a target in cores, which needs no CPU request
    template: templates/hpa.yaml
    set:
      autoscaling: { enabled: true, targetCPU: 0.85 }
      resources.requests.cpu: null
    asserts:
      - equal: { path: "spec.metrics[0].containerResource.target.averageValue", value: 850m }
