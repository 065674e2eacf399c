# Three members on one machine, for development: `docker compose up --build`.
# The first one has the usual ports. The cache has no password, so only this machine reaches them.
x-member: &member
  build: .
  mem_limit: 768m
  # Above `stopTimeoutMs`, so that a member can transfer its slots.
  stop_grace_period: 40s
  environment:
    JACKDAW_SEEDS: jackdaw-0=jackdaw-0:7946,jackdaw-1=jackdaw-1:7946,jackdaw-2=jackdaw-2:7946

services:
  jackdaw-0:
    <<: *member
    hostname: jackdaw-0
    ports: ['127.0.0.1:8080:8080', '127.0.0.1:6379:6379']
    volumes: ['data-0:/data']
  jackdaw-1:
    <<: *member
    hostname: jackdaw-1
    ports: ['127.0.0.1:8081:8080', '127.0.0.1:6381:6379']
    volumes: ['data-1:/data']
  jackdaw-2:
    <<: *member
    hostname: jackdaw-2
    ports: ['127.0.0.1:8082:8080', '127.0.0.1:6382:6379']
    volumes: ['data-2:/data']

volumes:
  data-0:
  data-1:
  data-2:
