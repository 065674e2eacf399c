profile: read-heavy
zoneLabel: topology.kubernetes.io/zone
service:
  trafficDistribution: PreferClose
