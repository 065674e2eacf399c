suite: notes after the installation
templates:
  - templates/NOTES.txt
release:
  name: jackdaw
  namespace: caches
tests:
  - it: has no warnings and no Ingress by default
    asserts:
      - notMatchRegexRaw: { pattern: WARNING|Ingress }
  - it: warns about an Ingress without a password, and mentions that it accepts all host names
    set:
      ingress.enabled: true
      auth.enabled: false
    asserts:
      - matchRegexRaw: { pattern: 'WARNING: The cache is exposed \(ingress.enabled\) and has no password' }
      - matchRegexRaw: { pattern: 'HTTP   all host names, because ingress.host is empty\. A second release' }
  - it: warns about a load balancer without a password
    set:
      service.type: LoadBalancer
      auth.enabled: false
    asserts:
      - matchRegexRaw: { pattern: 'WARNING: The cache is exposed \(service.type\)' }
  - it: shows the hosts of the Ingress, and how to read the password
    set:
      ingress: { enabled: true, host: cache.example.com, grpcHost: grpc.example.com }
    asserts:
      - matchRegexRaw: { pattern: "HTTP   cache.example.com\n  gRPC   grpc.example.com" }
      - matchRegexRaw: { pattern: "get secret jackdaw-auth" }
      - notMatchRegexRaw: { pattern: WARNING }
  - it: counts a copy for each pod with the values for a cache that is mostly read
    values: [../ci/read-heavy-values.yaml]
    set:
      replicaCount: 7
    asserts:
      - matchRegexRaw: { pattern: ': 7 pods, 7 copies of each entry\.' }
      - notMatchRegexRaw: { pattern: WARNING }
  - it: says that an autoscaler does not help requests that are forwarded
    set:
      autoscaling.enabled: true
    asserts:
      - matchRegexRaw: { pattern: 'more pods add little throughput' }
      - notMatchRegexRaw: { pattern: 'adds pods above' }
  - it: does not say so if every pod answers all reads
    values: [../ci/read-heavy-values.yaml]
    set:
      autoscaling.enabled: true
    asserts:
      - notMatchRegexRaw: { pattern: WARNING }
  - it: warns about an autoscaler for databases that are not sharded, and about a low target
    set:
      autoscaling: { enabled: true, targetCPU: 175m }
      options.unshardedDatabases: all
    asserts:
      - matchRegexRaw: { pattern: 'More pods will not add throughput' }
      - matchRegexRaw: { pattern: 'adds pods above 175m of CPU' }
  - it: warns if there are fewer pods than copies
    set:
      replicaCount: 1
    asserts:
      - matchRegexRaw: { pattern: ': 1 pod, 1 copy of each entry\.' }
      - matchRegexRaw: { pattern: 'WARNING: There are fewer pods than copies\. Each entry has 1 instead of 2' }
      - matchRegexRaw: { pattern: 'WARNING: With a single pod, each update interrupts the service' }
  - it: warns if the disruption budget allows the loss of all copies
    set:
      podDisruptionBudget.maxUnavailable: 2
    asserts:
      - matchRegexRaw: { pattern: 'maxUnavailable is 2, but copies is only 2' }
  - it: warns if the disruption budget in percent allows the loss of all copies
    set:
      podDisruptionBudget.maxUnavailable: 34%
    asserts:
      - matchRegexRaw: { pattern: 'maxUnavailable is 34%, 2 of 3 pods, but copies is only 2' }
  - it: does not warn if the percentage allows one pod
    set:
      podDisruptionBudget.maxUnavailable: 33%
    asserts:
      - notMatchRegexRaw: { pattern: WARNING }
  - it: warns if the memory limit is too low for the default store
    set:
      resources.limits.memory: 256Mi
    asserts:
      - matchRegexRaw: { pattern: 'resources.limits.memory is 256Mi, and the entries use up to 67108864 bytes of it\. That leaves less than 200 MiB' }
  - it: warns if maxMemoryBytes is too close to the memory limit
    set:
      maxMemoryBytes: 600MiB
    asserts:
      - matchRegexRaw: { pattern: 'the entries use up to 629145600 bytes of it\. That leaves less than 200 MiB' }
  - it: warns if there is no memory limit
    set:
      resources.limits.memory: null
    asserts:
      - matchRegexRaw: { pattern: 'resources.limits.memory is not set\. The entries use up to 1073741824 bytes \(set maxMemoryBytes' }
  - it: warns if the runbook links are not URLs
    set:
      metrics.prometheusRule.enabled: true
    asserts:
      - matchRegexRaw: { pattern: 'runbookBaseUrl is docs/operating/runbooks, which is not a URL' }
  - it: lists the permissions to grant with rbac.create=false
    set:
      rbac.create: false
      serviceAccount.name: ours
    asserts:
      - matchRegexRaw: { pattern: 'the service account ours permission to get, list and watch' }
  - it: warns while members without a key are accepted
    set: { members.verify: "off" }
    asserts:
      - matchRegexRaw: { pattern: 'accept members without a key.*\n  helm --namespace caches upgrade jackdaw CHART .*--set members.verify=on' }
