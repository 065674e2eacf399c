# The alerts of templates/prometheusrule.yaml. The template replaces `<selector>` by the labels of
# this release's pods, and `<wanted>` by the expected number of pods. `runbook_url` is relative to
# docs/operating/runbooks. `npm run tables` writes the list in docs/operating/monitoring.md.
- alert: JackdawAbsent
  expr: absent(jackdaw_build_info{<selector>})
  for: 5m
  labels: { severity: critical }
  annotations:
    summary: Prometheus has no metrics from any member.
    runbook_url: cluster.md#jackdawabsent
    description: Either no pod is running, or Prometheus cannot reach the pods on port 9090.
# In a long rolling update, every scrape may find some member absent. So the start of a pod resets
# this alert and the next one.
- alert: JackdawMemberMissing
  expr: >-
    min(jackdaw_members{state="alive",<selector>}) < <wanted>
    unless time() - max(process_start_time_seconds{<selector>}) < 120
  for: 5m
  labels: { severity: warning }
  annotations:
    summary: Fewer members are alive than expected.
    runbook_url: cluster.md#jackdawmembermissing
    description: "A member sees {{ $value }} of <wanted> members alive. The others serve all keys, but if another one fails, entries can be lost."
# If a partition has two sides of the same size, both see the same number of members. But both serve
# all slots, so the sum is above 16384. During a transfer, a slot can count twice for a scrape or
# two.
- alert: JackdawMembershipDisagreement
  expr: >-
    max(jackdaw_members{state="alive",<selector>}) != min(jackdaw_members{state="alive",<selector>})
    unless time() - max(process_start_time_seconds{<selector>}) < 120
    or sum(jackdaw_slots{role="primary",<selector>}) > 16384
  for: 5m
  labels: { severity: critical }
  annotations:
    summary: Members disagree about which members are alive.
    runbook_url: cluster.md#jackdawmembershipdisagreement
    description: "Members see different numbers of live members, or some slots have two primaries. The network is probably partitioned. With partition=serve, both sides serve and accept writes."
- alert: JackdawSlotsUnserved
  expr: sum(jackdaw_slots{role="primary",<selector>}) < 16384
  for: 2m
  labels: { severity: critical }
  annotations:
    summary: Some slots have no primary.
    runbook_url: cluster.md#jackdawslotsunserved
    description: "Only {{ $value }} of 16384 slots have a primary. Requests for keys in the other slots wait and then fail."
- alert: JackdawTakeoverNeeded
  expr: max(jackdaw_slots_needing_takeover{<selector>}) > 0
  for: 1m
  labels: { severity: critical }
  annotations:
    summary: A store waits for an operator, because its remaining copies may be outdated.
    runbook_url: cluster.md#jackdawtakeoverneeded
    description: "A volume with the latest writes is new, old or has a gap. Requests fail until that volume returns, or you accept the loss with CLUSTER FAILOVER TAKEOVER."
# `increase` misses what a process has counted before its first scrape. So this alert and
# JackdawDiskFailing also read the plain counters of the processes that started within their range.
- alert: JackdawSlotsLost
  expr: >-
    sum(increase(jackdaw_slots_lost_total{<selector>}[15m])) - sum(increase(jackdaw_slots_recovered_total{<selector>}[15m])) > 0
    or sum(jackdaw_slots_lost_total{<selector>} - jackdaw_slots_recovered_total{<selector>} and time() - process_start_time_seconds{<selector>} < 900) > 0
  for: 1m
  labels: { severity: warning }
  annotations:
    summary: Slots were lost, because no complete copy of them was left.
    runbook_url: cluster.md#jackdawslotslost
    description: "About {{ $value | humanize }} slots got a new primary that found no complete copy of them. Their entries are lost, unless the winning side of a partition still has them."
# New members do not know that earlier members had data. So the alert fires if members that started
# within the last 15 minutes took over all slots by failover, and none has loaded anything from a
# volume. In a rolling update, slots are transferred instead. To exclude a first installation,
# members must have existed 20 minutes ago, or with volumes at any time in the day before that.
- alert: JackdawCacheEmptied
  expr: >-
    (sum(jackdaw_slots_failed_over_total{<selector>} and (time() - process_start_time_seconds{<selector>} < 900)) >= 16384)
    and (count(jackdaw_build_info{<selector>} offset 20m) > 0 or max(max_over_time(jackdaw_disk_free_bytes{<selector>}[1d] offset 20m)) > 0)
    unless max(jackdaw_disk_loaded_records{<selector>}) > 0
  for: 1m
  labels: { severity: critical }
  annotations:
    summary: All members restarted at the same time, and the cache is empty.
    runbook_url: cluster.md#jackdawcacheemptied
    description: "The members that started within the last 15 minutes found no data, neither at another member nor on a volume. All earlier entries are lost."
- alert: JackdawCopiesIncomplete
  expr: sum(jackdaw_replica_slots_out_of_sync{<selector>}) > 0
  for: 15m
  labels: { severity: warning }
  annotations:
    summary: Replicas have been out of sync for 15 minutes.
    runbook_url: cluster.md#jackdawcopiesincomplete
    description: "{{ $value }} replicas of slots are not in sync. If their primary crashes now, entries are lost. A rolling update waits for them."
- alert: JackdawReplicationLagging
  expr: max by (pod) (jackdaw_replication_lag_seconds{<selector>}) > 5
  for: 2m
  labels: { severity: warning }
  annotations:
    summary: A replica is not keeping up with writes.
    runbook_url: cluster.md#jackdawreplicationlagging
    description: "The slowest replica of {{ $labels.pod }} has acknowledged nothing for {{ $value | humanizeDuration }}. If {{ $labels.pod }} crashes now, the writes since then are lost."
# A full cache declines the copies of an absent member on purpose, also in a rolling update.
- alert: JackdawReplicaRefusals
  expr: >-
    sum by (pod) (rate(jackdaw_replica_entries_rejected_total{<selector>}[5m])) > 0
    unless on () min(min_over_time(jackdaw_members{state="alive",<selector>}[5m])) < <wanted>
  for: 5m
  labels: { severity: warning }
  annotations:
    summary: A full member cannot store replicas.
    runbook_url: storage.md#jackdawreplicarefusals
    description: "{{ $labels.pod }} refuses {{ $value | humanize }} copies of slots a second. It is full, and may not evict entries for them."
- alert: JackdawRequestsTimingOut
  expr: sum by (pod) (rate(jackdaw_forwarded_request_timeouts_total{<selector>}[5m])) > 0
  for: 5m
  labels: { severity: critical }
  annotations:
    summary: Requests time out, because no member answers them.
    runbook_url: requests.md#jackdawrequeststimingout
    description: "{{ $value | humanize }} requests a second at {{ $labels.pod }} got no response from any member in time."
- alert: JackdawErrorRateHigh
  expr: >-
    sum(rate(jackdaw_http_requests_total{status="5xx",route!~"/ready|/v1/readiness",<selector>}[5m]))
    / sum(rate(jackdaw_http_requests_total{route!~"/ready|/v1/readiness",<selector>}[5m])) > 0.01
    or sum(rate(jackdaw_grpc_errors_total{status=~"UNKNOWN|DEADLINE_EXCEEDED|INTERNAL|UNAVAILABLE",<selector>}[5m]))
    / sum(rate(jackdaw_grpc_calls_total{<selector>}[5m])) > 0.01
    or sum(rate(jackdaw_errors_total{fault="server",protocol="resp",<selector>}[5m]))
    / sum(rate(jackdaw_resp_commands_total{<selector>}[5m])) > 0.01
    or sum(rate(jackdaw_errors_total{fault="server",protocol="text",<selector>}[5m]))
    / sum(rate(jackdaw_text_commands_total{<selector>}[5m])) > 0.01
  for: 5m
  labels: { severity: critical }
  annotations:
    summary: More than 1 % of the requests of one protocol fail.
    runbook_url: requests.md#jackdawerrorratehigh
    description: "{{ $value | humanizePercentage }} of the requests of one protocol fail with a server error."
- alert: JackdawOverloaded
  expr: max by (pod) (avg_over_time(jackdaw_overloaded{<selector>}[5m])) > 0.5
  for: 5m
  labels: { severity: warning }
  annotations:
    summary: A member is overloaded.
    runbook_url: requests.md#jackdawoverloaded
    description: "{{ $labels.pod }} delays or refuses requests with many keys or commands {{ $value | humanizePercentage }} of the time."
- alert: JackdawCommandsRefused
  expr: >-
    sum(rate(jackdaw_errors_total{fault="client",protocol="resp",<selector>}[5m]))
    > 0.05 * (sum(rate(jackdaw_resp_commands_total{<selector>}[5m])) or vector(0))
  for: 15m
  labels: { severity: warning }
  annotations:
    summary: More than 5 % of the Redis commands are refused.
    runbook_url: requests.md#jackdawcommandsrefused
    description: "{{ $value | humanize }} Redis commands a second are unknown, invalid or not permitted."
- alert: JackdawConnectionsRefused
  expr: sum by (pod, protocol) (rate(jackdaw_connections_refused_total{<selector>}[5m])) > 0
  for: 5m
  labels: { severity: warning }
  annotations:
    summary: A member is refusing connections.
    runbook_url: requests.md#jackdawconnectionsrefused
    description: "{{ $labels.pod }} has as many {{ $labels.protocol }} connections as maxClients or its memory allows. It refuses {{ $value | humanize }} connections a second."
- alert: JackdawCollectionNearLimit
  expr: sum by (pod) (rate(jackdaw_collection_near_limit_writes_total{<selector>}[15m])) > 0
  for: 1m
  labels: { severity: warning }
  annotations:
    summary: A collection is above 80 % of its size limit.
    runbook_url: storage.md#jackdawcollectionnearlimit
    description: "Clients write to a list, set, hash, sorted set or stream at {{ $labels.pod }} that is near the limit of 48 MiB. At the limit, additions are refused."
- alert: JackdawMemoryNearLimit
  expr: max by (pod) (process_resident_memory_bytes{<selector>} + jackdaw_container_socket_bytes{<selector>}) > 0.92 * max by (pod) (jackdaw_container_memory_limit_bytes{<selector>})
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: A pod is close to its memory limit.
    runbook_url: storage.md#jackdawmemorynearlimit
    description: "{{ $labels.pod }} uses {{ $value | humanize1024 }}B, including socket buffers. At the limit, the kernel kills the process. Writes that are not replicated yet are then lost."
- alert: JackdawCannotShrink
  expr: max by (pod) (jackdaw_memory_limit_bytes{<selector>} - jackdaw_memory_target_bytes{<selector>}) > 0
  for: 5m
  labels: { severity: warning }
  annotations:
    summary: A member cannot shrink to the lower memory limit of its pod.
    runbook_url: storage.md#jackdawcannotshrink
    description: "The entries of {{ $labels.pod }} take {{ $value | humanize1024 }}B too much, and cannot be evicted. Writes are refused."
- alert: JackdawEvictionStorm
  expr: >-
    sum by (pod) (rate(jackdaw_evictions_total{<selector>}[10m])) * 3600
    > sum by (pod) (jackdaw_entries{<selector>})
    * sum by (pod) (jackdaw_slots{role="primary",<selector>})
    / sum by (pod) (jackdaw_slots{role="in_sync",<selector>})
  for: 15m
  labels: { severity: info }
  annotations:
    summary: A member evicts all its entries within an hour.
    runbook_url: storage.md#jackdawevictionstorm
    description: "{{ $labels.pod }} evicts more entries in an hour than it is primary of. The cache is too small for what is written to it."
# Misses are normal in a store, which is not sharded and evicts nothing: clients poll for jobs.
- alert: JackdawHitRatioLow
  expr: >-
    sum(rate(jackdaw_hits_total{<selector>}[15m])) / sum(rate(jackdaw_gets_total{<selector>}[15m])) < 0.5
    and sum(rate(jackdaw_gets_total{<selector>}[15m])) > 1
    unless on () (jackdaw_role{<selector>} unless on () jackdaw_evictions_total{<selector>} > 0)
  for: 30m
  labels: { severity: info }
  annotations:
    summary: Less than half of the reads find a value.
    runbook_url: requests.md#jackdawhitratiolow
    description: "Only {{ $value | humanizePercentage }} of the reads in the last 15 minutes found a value."
- alert: JackdawEventLoopSlow
  expr: max by (pod) (nodejs_eventloop_lag_p99_seconds{<selector>}) > 0.35
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: A member's event loop is often blocked.
    runbook_url: requests.md#jackdaweventloopslow
    description: "The p99 event loop delay of {{ $labels.pod }} is {{ $value | humanizeDuration }}. Normal is 0.1 s. A member that is blocked for a second stops serving its slots."
# `max by (pod)`, because a replaced pod has a new address, and so a new time series.
- alert: JackdawRestartLoop
  expr: changes(max by (pod) (process_start_time_seconds{<selector>})[30m:30s]) > 2
  for: 1m
  labels: { severity: warning }
  annotations:
    summary: A pod keeps restarting.
    runbook_url: cluster.md#jackdawrestartloop
    description: "{{ $labels.pod }} has started {{ $value }} times in 30 minutes."
- alert: JackdawClockOff
  expr: max by (pod) (abs(jackdaw_clock_offset_seconds{<selector>})) > 0.5
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: A node's clock is wrong.
    runbook_url: cluster.md#jackdawclockoff
    description: "The clock on the node running {{ $labels.pod }} is off by {{ $value | humanizeDuration }}. The member uses the other members' time."
- alert: JackdawGossipForged
  expr: sum by (pod) (rate(jackdaw_gossip_packets_unsigned_total{<selector>}[5m])) > 0
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: A member receives gossip without a valid signature.
    runbook_url: cluster.md#jackdawgossipforged
    description: "{{ $labels.pod }} drops {{ $value | humanize }} packets a second. Another member has different keys, or an unknown host is sending packets."
- alert: JackdawCertificateExpiring
  expr: min(jackdaw_certificate_expiry_seconds{<selector>}) < 7 * 86400
  for: 10m
  labels: { severity: warning }
  annotations:
    summary: The server certificate expires in less than 7 days.
    runbook_url: requests.md#jackdawcertificateexpiring
    description: "The certificate expires in {{ $value | humanizeDuration }}. Afterwards, clients refuse to connect."
- alert: JackdawDiskFailing
  expr: >-
    max by (pod) (jackdaw_disk_failing{<selector>}) > 0
    or max by (pod) (jackdaw_disk_behind_seconds{<selector>}) > 30
    or sum by (pod) (increase(jackdaw_disk_failures_total{<selector>}[10m])) > 0
    or sum by (pod) (jackdaw_disk_failures_total{<selector>} and time() - process_start_time_seconds{<selector>} < 600) > 0
  for: 1m
  labels: { severity: warning }
  annotations:
    summary: Changes are not reaching the disk.
    runbook_url: storage.md#jackdawdiskfailing
    description: "The volume of {{ $labels.pod }} is full, failing, or too slow. A store refuses writes if no member with a healthy volume can take over. A cache serves from memory."
- alert: JackdawDiskFillingUp
  expr: >-
    max by (pod) (jackdaw_disk_free_bytes{<selector>}) < 0.2 * max by (pod) (jackdaw_disk_capacity_bytes{<selector>})
    or max by (pod) (jackdaw_disk_free_bytes{<selector>}) < max by (pod) (jackdaw_disk_snapshot_bytes{<selector>})
  for: 5m
  labels: { severity: warning }
  annotations:
    summary: A volume is 80 % full, or has no space for the next snapshot.
    runbook_url: storage.md#jackdawdiskfillingup
    description: "The volume of {{ $labels.pod }} has only {{ $value | humanize1024 }}B free. Expand it."
- alert: JackdawMemoryFillingUp
  expr: max by (pod) (jackdaw_memory_protected_ratio{<selector>}) >= 0.8
  for: 2m
  labels: { severity: warning }
  annotations:
    summary: Non-evictable keys fill 80 % of the memory.
    runbook_url: storage.md#jackdawmemoryfillingup
    description: "The memory of {{ $labels.pod }} is {{ $value | humanizePercentage }} full. At 100 %, writes are refused. Raise the memory limit, or delete keys."
# A failover can refuse writes for a moment. So a lack of members must last for minutes.
- alert: JackdawWritesRefused
  expr: >-
    sum by (cause) (rate(jackdaw_refused_writes_total{cause!="members",<selector>}[5m])) > 0
    or sum by (cause) (rate(jackdaw_refused_writes_total{<selector>}[2m])) > 0
    and sum by (cause) (rate(jackdaw_refused_writes_total{<selector>}[2m] offset 2m)) > 0
  for: 1m
  labels: { severity: critical }
  annotations:
    summary: Writes are refused.
    runbook_url: storage.md#jackdawwritesrefused
    description: '{{ $value | humanize }} writes a second are refused. {{ if eq $labels.cause "memory" }}The memory is full: raise its limit, or delete keys.{{ else if eq $labels.cause "volume" }}A volume is full or failing: expand or repair it.{{ else }}Too few members are reachable: start the absent ones, or repair the network.{{ end }}'
- alert: JackdawNodeLossRisk
  expr: max by (node_name, effect) (jackdaw_node_loss_risk{<selector>}) > 0
  for: 15m
  labels: { severity: warning }
  annotations:
    summary: The loss of one node would lose keys or stop writes.
    runbook_url: cluster.md#jackdawnodelossrisk
    description: 'The loss of node {{ $labels.node_name }} would {{ if eq $labels.effect "keys" }}lose keys{{ else }}stop writes{{ end }}. Uncordon or add a node. If pods share a node, then delete one of them, and set topologySpread.whenUnsatisfiable=DoNotSchedule.'
# From kube-state-metrics. Only with `backup.enabled`.
- alert: JackdawBackupFailing
  expr: kube_cronjob_status_last_schedule_time{<backup>} unless on (namespace, cronjob) (kube_cronjob_status_last_successful_time{<backup>} >= on (namespace, cronjob) kube_cronjob_status_last_schedule_time{<backup>})
  for: 3h
  labels: { severity: warning }
  annotations:
    summary: The last backup did not complete.
    runbook_url: storage.md#jackdawbackupfailing
    description: "The CronJob {{ $labels.cronjob }} began the last backup more than 3 hours ago. It has failed or is still running."
