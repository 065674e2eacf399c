# For a cache that is mostly read and fits into one pod: every pod has all entries and answers reads
# with data that is at most one second old. Clients stay in their zone.
copies: all
options:
  maxStaleMs: 1000
zoneLabel: topology.kubernetes.io/zone
service:
  trafficDistribution: PreferClose
